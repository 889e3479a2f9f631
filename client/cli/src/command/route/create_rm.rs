//! `weft route create` and `weft route rm`. Routes are service labels, so no task is restarted.

use crate::cli_context::CliContext;
use crate::conflict_retry::retry_on_conflict;
use crate::convergence::wait;
use crate::convergence::wait::WaitArgs;
use crate::value::label::Label;
use crate::{fetch, output};
use anyhow::anyhow;
use clap::Args;
use weft_client::convergence::Intent;
use weft_client::{Client, Control};
use weft_proto::object::Service;
use weft_proto::spec::Labels;
use weft_proto::wire;
use weft_routes::{Dialect, Reading};

/// Options of `weft route create`.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  weft route create web --host shop.example.com --path /api --port 8080 --opt \
                  sticky=true"
)]
pub(crate) struct CreateArgs {
    /// Service name, ID or unique ID prefix
    #[arg(value_name = "SERVICE")]
    service: String,
    /// Route name, for services with multiple routes
    #[arg(long, value_name = "NAME", value_parser = route_name)]
    name: Option<String>,
    /// Hostname to match, e.g. shop.example.com or *.example.com (repeatable)
    #[arg(long, value_name = "HOST", required_unless_present = "opt")]
    host: Vec<String>,
    /// Path prefix to match (repeatable) [default: all paths]
    #[arg(long, value_name = "PATH")]
    path: Vec<String>,
    /// Target port of the tasks [default: the service's only published port]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// Secret that contains the certificate chain and private key, or auto to obtain a certificate
    /// with ACME
    #[arg(long, value_name = "SECRET|auto")]
    tls: Option<String>,
    /// Set a route option: a weft.http.KEY label without its prefix, e.g. sticky=true (repeatable)
    #[arg(short, long, value_name = "KEY=VALUE")]
    opt: Vec<Label>,
    #[command(flatten)]
    wait: WaitArgs,
}

/// Options of `weft route rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Service name, ID or unique ID prefix
    #[arg(value_name = "SERVICE")]
    service: String,
    /// Route name, for services with multiple routes
    #[arg(value_name = "NAME", value_parser = route_name)]
    name: Option<String>,
    #[command(flatten)]
    wait: WaitArgs,
}

fn route_name(text: &str) -> Result<String, String> {
    let matches = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if !text.is_empty() && text.chars().all(matches) {
        Ok(text.to_owned())
    } else {
        Err("expected letters, digits, '-' and '_'".to_owned())
    }
}

/// Returns the label prefix of a route.
fn prefix(name: Option<&str>) -> String {
    let prefix = Dialect::Weft.prefix();
    match name {
        Some(name) => format!("{prefix}{name}."),
        None => prefix.to_owned(),
    }
}

/// Converts the options to route labels.
fn route_labels(args: &CreateArgs) -> Labels {
    let listed = |texts: &[String]| (!texts.is_empty()).then(|| texts.join(","));
    let settings = [
        ("host", listed(&args.host)),
        ("path", listed(&args.path)),
        ("port", args.port.map(|port| port.to_string())),
        ("tls", args.tls.clone()),
    ];
    let settings = settings.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
    let others = args.opt.iter().map(|label| (label.key.clone(), label.value.clone()));
    let prefix = prefix(args.name.as_deref());
    settings.chain(others).map(|(key, value)| (format!("{prefix}{key}"), value)).collect()
}

/// Reports whether a label belongs to the route `name`. `names` lists the service's named routes.
fn belongs(key: &str, name: Option<&str>, names: &[String]) -> bool {
    let named = |name: &String| key.starts_with(&prefix(Some(name)));
    key.starts_with(&prefix(name)) && (name.is_some() || !names.iter().any(named))
}

/// Adds a route to the labels of a service.
fn added(labels: &Labels, args: &CreateArgs, names: &[String]) -> Result<Labels, String> {
    let name = args.name.as_deref();
    if labels.keys().any(|key| belongs(key, name, names)) {
        return Err(match &args.name {
            Some(name) => format!(
                "it already has a route {name}: choose another --name, or remove that route first"
            ),
            None => "it already has a route: give this one a --name, or remove the existing route \
                 first"
                .to_owned(),
        });
    }
    let mut labels = labels.clone();
    labels.extend(route_labels(args));
    Ok(labels)
}

/// Removes a route from the labels of a service.
fn removed(labels: &Labels, name: Option<&str>, names: &[String]) -> Result<Labels, String> {
    let mut left = labels.clone();
    left.retain(|key, _| !belongs(key, name, names));
    if left.len() < labels.len() {
        return Ok(left);
    }
    let foreign = labels.keys().any(|key| weft_routes::is_route_label(key));
    Err(match (name, foreign) {
        (None, _) if !names.is_empty() => {
            format!("its routes are named; specify one of: {}", names.join(", "))
        }
        (Some(name), _) if !names.is_empty() => {
            format!("it has no route {name}, only {}", names.join(", "))
        }
        (_, true) => {
            "its routes are defined by labels for other proxies: remove them with \"weft service \
             update --label-rm KEY\""
                .to_owned()
        }
        (_, false) => "it has no such route".to_owned(),
    })
}

/// Returns the names of the routes defined by the service's `weft.http` labels.
fn names(reading: Reading) -> Vec<String> {
    let mut names: Vec<String> = reading
        .routes
        .into_iter()
        .filter(|route| route.dialect == Dialect::Weft && !route.name.is_empty())
        .map(|route| route.name)
        .collect();
    names.dedup();
    names
}

pub(super) async fn create(context: &CliContext, args: &CreateArgs) -> anyhow::Result<()> {
    let change = |labels: &Labels, names: &[String]| added(labels, args, names);
    let (service, reading) = relabel(context, &args.service, &args.wait, change).await?;
    let prefix = prefix(args.name.as_deref());
    let routes = reading.routes.into_iter();
    let name = args.name.as_deref().unwrap_or_default();
    let lines: Vec<String> = routes
        .filter(|route| route.dialect == Dialect::Weft && route.name == name)
        .map(|route| route.line(service.spec.name.as_str()))
        .collect();
    if lines.is_empty() {
        output::text(&format!("{}: {prefix}* was set", service.spec.name))
    } else {
        output::text(&lines.join("\n"))
    }
}

pub(super) async fn remove(context: &CliContext, args: &RmArgs) -> anyhow::Result<()> {
    let change = |labels: &Labels, names: &[String]| removed(labels, args.name.as_deref(), names);
    let (service, _) = relabel(context, &args.service, &args.wait, change).await?;
    output::text(service.spec.name.as_str())
}

/// Changes the labels of a service, and waits until the routing nodes have applied them. `change`
/// also gets the names of its routes.
async fn relabel(
    context: &CliContext,
    target: &str,
    wait: &WaitArgs,
    change: impl Fn(&Labels, &[String]) -> Result<Labels, String>,
) -> anyhow::Result<(Service, Reading)> {
    let client = context.connect().await?;
    let (old, response) = retry_on_conflict(async || {
        let (old, reading) = with_routes(&client, target).await?;
        let labels = change(&old.spec.labels, &names(reading))
            .map_err(|reason| anyhow!("service {}: {reason}", old.spec.name))?;
        let label = |(key, value): (String, String)| wire::Label { key, value };
        let spec = wire::ServiceSpec {
            labels: labels.into_iter().map(label).collect(),
            ..wire::ServiceSpec::from(&old.spec)
        };
        let request = wire::UpdateServiceRequest {
            target: old.id.to_string(),
            version: old.meta.version,
            spec: Some(spec),
            request_id: context.request_id(),
            ..wire::UpdateServiceRequest::default()
        };
        Ok((old, client.send(&request, Control::update_service).await?))
    })
    .await?;
    output::warnings(&response.warnings);
    let service = Service::try_from(response.service.unwrap_or_default())?;
    wait::converge(context, &client, wait, &service, &Intent::update(old)).await?;
    with_routes(&client, service.id.as_str()).await
}

async fn with_routes(client: &Client, target: &str) -> anyhow::Result<(Service, Reading)> {
    let (services, contexts) = fetch::services_and_routes(client, target).await?;
    let (service, _) = services.into_iter().next().ok_or_else(|| {
        anyhow!("there is no service {target:?}: list them with \"weft service ls\"")
    })?;
    let reading = contexts.read(&service);
    Ok((service, reading))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Command;
    use crate::command::route::RouteCommand;
    use crate::test_cli::Cli;
    use clap::Parser;

    fn parsed(options: &[&str]) -> CreateArgs {
        let words = ["weft", "route", "create", "web"].iter().chain(options);
        let Command::Route(command) = Cli::try_parse_from(words).unwrap().command else {
            panic!("another command");
        };
        let RouteCommand::Create(args) = *command else {
            panic!("another command");
        };
        args
    }

    fn labels(pairs: &[(&str, &str)]) -> Labels {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_route_is_added_to_the_existing_labels() {
        let tier = labels(&[("tier", "front")]);
        let only = parsed(&["--host", "a.example", "--host", "b.example", "--port", "80"]);
        let one = added(&tier, &only, &[]).unwrap();
        let expected = [
            ("tier", "front"),
            ("weft.http.host", "a.example,b.example"),
            ("weft.http.port", "80"),
        ];
        assert_eq!(one, labels(&expected));
        let again = added(&one, &only, &[]).unwrap_err();
        assert!(again.contains("--name"), "{again}");
        let options = ["--name", "api", "--host", "a.example", "--opt", "sticky=true"];
        let named = parsed(&options);
        let two = added(&tier, &named, &[]).unwrap();
        let names = ["api".to_owned()];
        assert_eq!(two["weft.http.api.sticky"], "true");
        let again = added(&two, &named, &names).unwrap_err();
        assert!(again.contains("route api"), "{again}");
        let both = added(&two, &only, &names).unwrap();
        assert_eq!(removed(&both, None, &names), Ok(two.clone()));

        assert_eq!(removed(&one, None, &[]), Ok(tier.clone()));
        assert_eq!(removed(&two, Some("api"), &names), Ok(tier.clone()));
        assert!(removed(&two, None, &names).unwrap_err().contains("api"));
        assert!(removed(&two, Some("x"), &names).unwrap_err().contains("api"));
        assert!(removed(&tier, None, &[]).is_err());
        let foreign = labels(&[("com.docker.lb.hosts", "a.example")]);
        let error = removed(&foreign, None, &[]).unwrap_err();
        assert!(error.contains("--label-rm"), "{error}");
    }

    #[test]
    fn a_route_needs_a_host_unless_an_option_replaces_it() {
        let words = ["weft", "route", "create", "web"];
        assert!(Cli::try_parse_from(words).is_err());
        assert!(
            Cli::try_parse_from([&words[..], &["--host", "a", "--name", "a.b"]].concat()).is_err()
        );
        let default = route_labels(&parsed(&["--opt", "default=true"]));
        assert_eq!(default, labels(&[("weft.http.default", "true")]));
    }
}
