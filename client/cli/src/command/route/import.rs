//! `weft route import`: checks the routes in stack files.

use crate::command::stack::files;
use crate::command::stack::files::FileArgs;
use crate::output;
use crate::output::Format;
use crate::render::table;
use anyhow::{Context as _, bail};
use clap::Args;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use weft_proto::wire;
use weft_routes::Route;

/// Options of `weft route import`.
#[derive(Debug, Args)]
#[command(
    after_help = "Exits with status 1 if a label is unsupported, or if two services have the same route."
)]
pub(crate) struct ImportArgs {
    /// Stack files; each is checked as a separate stack
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// A route or a problem found in a service's labels. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct CheckedRoute {
    file: String,
    service: String,
    route: Option<String>,
    problem: Option<String>,
}

/// Name of a service with its routes.
type ServiceRoutes = (String, Vec<Route>);

/// Prints a row for each route and each problem.
///
/// # Errors
/// There are problems.
pub(super) fn run(args: &ImportArgs) -> anyhow::Result<()> {
    let (mut rows, mut known) = (Vec::new(), Vec::new());
    for path in &args.files {
        check(path, &mut rows, &mut known)?;
    }
    output::warnings(&crate::render::host_certificate::warnings(&known));
    match args.format {
        Format::Json => output::json(&rows)?,
        Format::Table => output::text(&text(&rows))?,
    }
    match rows.iter().filter(|row| row.problem.is_some()).count() {
        0 => Ok(()),
        1 => bail!("1 problem: routes that need that label are not served"),
        many => bail!("{many} problems: routes that need those labels are not served"),
    }
}

/// Checks one file. `known` collects the services of all files checked so far.
fn check(
    path: &Path,
    rows: &mut Vec<CheckedRoute>,
    known: &mut Vec<ServiceRoutes>,
) -> anyhow::Result<()> {
    let file = path.display().to_string();
    let project = FileArgs::of(path).read(false)?;
    let every = ["*".to_owned()];
    let stack = project
        .stack(files::ANY_STACK, &every, files::SOURCES)
        .with_context(|| format!("{file} cannot be deployed"))?;
    for service in &stack.services {
        let labels = service
            .spec
            .labels
            .iter()
            .map(|label| (label.key.clone(), label.value.clone()))
            .collect::<BTreeMap<_, _>>();
        let context = weft_routes::Context::with_ports(&published_targets(&service.spec));
        let reading = weft_routes::read(&labels, &context);
        let row = |route: Option<&Route>, problem| CheckedRoute {
            file: file.clone(),
            service: service.name.clone(),
            route: route.map(|route| route.line(&service.name)),
            problem,
        };
        // The problems below stand for the refusals.
        for route in reading.routes.iter().filter(|route| !route.refuses()) {
            let others = known.iter().map(|(name, routes)| (name.as_str(), routes.as_slice()));
            let conflict = weft_routes::conflict(std::slice::from_ref(route), others);
            rows.push(row(Some(route), conflict.map(|conflict| conflict.to_string())));
        }
        let problems = reading.problems.iter();
        rows.extend(problems.map(|problem| row(None, Some(problem.to_string()))));
        if reading.routes.is_empty()
            && reading.problems.is_empty()
            && let Some(label) = misplaced_label(&service.spec)
        {
            let message =
                format!("label {label} is on the containers only: move it to deploy.labels");
            rows.push(row(None, Some(message)));
        }
        known.push((service.name.clone(), reading.routes));
    }
    Ok(())
}

/// Returns a routing label that is set on the containers instead of the service. That is where
/// Traefik reads it outside Swarm mode.
fn misplaced_label(spec: &wire::ServiceSpec) -> Option<&str> {
    let options = spec.task.iter().filter_map(|task| task.options.as_ref());
    options
        .flat_map(|options| &options.labels)
        .map(|label| label.key.as_str())
        .find(|key| weft_routes::is_route_label(key))
}

/// Like [`weft_proto::spec::ServiceSpec::published_targets`], for a spec whose networks have no IDs
/// yet.
fn published_targets(spec: &wire::ServiceSpec) -> Vec<u16> {
    let mesh = spec.ports.iter().map(|port| (port.protocol(), port.target));
    let hosts = spec
        .task
        .iter()
        .flat_map(|task| &task.host_ports)
        .map(|port| (port.protocol(), port.target));
    let mut targets = Vec::new();
    for (protocol, target) in mesh.chain(hosts) {
        if let Ok(target) = u16::try_from(target)
            && protocol == wire::Protocol::Tcp
            && !targets.contains(&target)
        {
            targets.push(target);
        }
    }
    targets
}

fn text(rows: &[CheckedRoute]) -> String {
    if rows.is_empty() {
        return "No service in these files has HTTP routes.".to_owned();
    }
    let or_none = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
    let line = |row: &CheckedRoute| {
        [row.file.clone(), row.service.clone(), or_none(&row.route), or_none(&row.problem)]
    };
    let header = ["FILE", "SERVICE", "ROUTE", "PROBLEM"];
    table::table(header, rows.iter().map(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(text: &str) -> Vec<CheckedRoute> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("stack.yml");
        std::fs::write(&path, text).unwrap();
        let mut rows = Vec::new();
        check(&path, &mut rows, &mut Vec::new()).unwrap();
        rows
    }

    #[test]
    fn routes_of_a_file_are_shown_as_they_would_be_served() {
        let rows = checked(
            "services:
  web:
    image: nginx
    ports: ['8080:80']
    deploy:
      labels:
        weft.http.host: shop.example.com
  api:
    image: api
    deploy:
      labels:
        com.docker.lb.hosts: api.example.com
        com.docker.lb.port: 9000
  old:
    image: old
    deploy:
      labels:
        weft.http.host: shop.example.com
        weft.http.port: 81
  mislaid:
    image: old
    labels: [traefik.http.routers.a.rule=Path(`/a`)]
  wrong:
    image: old
    deploy:
      labels:
        weft.http.hots: a.example.com
",
        );
        let of = |service: &str| rows.iter().find(|row| row.service == service).unwrap();
        let route = of("web").route.as_deref();
        assert_eq!(route, Some("http://shop.example.com -> web:80"));
        let route = of("api").route.as_deref();
        assert_eq!(route, Some("http://api.example.com -> api:9000"));
        let clash = [of("web"), of("old")]
            .map(|row| row.problem.clone())
            .into_iter()
            .flatten()
            .collect::<String>();
        assert!(clash.contains("shop.example.com belongs to service"), "{clash}");
        let problem = of("mislaid").problem.as_deref().unwrap();
        assert!(problem.contains("move it to deploy.labels"), "{problem}");
        let problem = of("wrong").problem.as_deref().unwrap();
        assert!(problem.contains("weft.http.hots"), "{problem}");
        assert!(text(&rows).starts_with("FILE"));
    }
}
