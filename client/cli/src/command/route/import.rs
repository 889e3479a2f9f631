//! `weft route import`: checks the routes in stack files.

use crate::cli_context::CliContext;
use crate::command::route::planned::{Member, Planned};
use crate::command::stack::files;
use crate::command::stack::files::FileArgs;
use crate::output;
use crate::output::Format;
use crate::render::table;
use anyhow::{Context as _, bail};
use clap::Args;
use serde::Serialize;
use std::path::PathBuf;
use std::time::Duration;
use weft_proto::wire;
use weft_routes::{PLACEHOLDER_PORT, Reading, Route};

/// How long to wait for a cluster before the files are checked without it.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(10);

/// Options of `weft route import`.
#[derive(Debug, Args)]
#[command(
    after_help = "Exits with status 1 if a label is unsupported, or if two services have the same route."
)]
pub(crate) struct ImportArgs {
    /// Stack files; each is checked as a separate stack
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Ignore the entry points, middlewares and services of the cluster, as if none were reachable
    #[arg(long)]
    offline: bool,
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
pub(super) async fn run(context: &CliContext, args: &ImportArgs) -> anyhow::Result<()> {
    let services = read(&args.files)?;
    let cluster = if args.offline { Ok(Planned::default()) } else { cluster(context).await };
    let missed = cluster.as_ref().err().map(|error| format!("{error:#}"));
    let (rows, known) = check(&services, cluster.unwrap_or_default());
    if let Some(why) = missed.filter(|_| rows.iter().any(|row| row.problem.is_some())) {
        eprintln!("weft: checked without the entry points and middlewares of a cluster: {why}");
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

async fn cluster(context: &CliContext) -> anyhow::Result<Planned> {
    let fetch = async { Planned::in_cluster(&context.connect().await?).await };
    tokio::time::timeout(CLUSTER_TIMEOUT, fetch).await.context("it did not respond")?
}

/// Returns the services in files, each with the name of its file.
fn read(paths: &[PathBuf]) -> anyhow::Result<Vec<(String, weft_stack::Service)>> {
    let mut services = Vec::new();
    for path in paths {
        let file = path.display().to_string();
        let project = FileArgs::of(path).read(false)?;
        let every = ["*".to_owned()];
        let mut stack = project
            .stack(files::ANY_STACK, &every, files::SOURCES)
            .with_context(|| format!("{file} cannot be deployed"))?;
        // As a deployment to a new cluster does.
        files::print_hints(&stack.copy_route_labels(|_| true)?);
        services.extend(stack.services.into_iter().map(|service| (file.clone(), service)));
    }
    Ok(services)
}

/// Checks services as if all of them were added to a cluster.
fn check(
    services: &[(String, weft_stack::Service)],
    mut planned: Planned,
) -> (Vec<CheckedRoute>, Vec<ServiceRoutes>) {
    planned.in_files = services
        .iter()
        .map(|(file, service)| Member::in_file(file, service, published_targets(&service.spec)))
        .collect();
    let (mut rows, mut known) = (Vec::new(), Vec::new());
    for ((file, service), member) in services.iter().zip(&planned.in_files) {
        check_service(file, service, planned.read(member), &mut rows, &mut known);
    }
    (rows, known)
}

/// Checks one service. `known` collects all services checked so far.
fn check_service(
    file: &str,
    service: &weft_stack::Service,
    reading: Reading,
    rows: &mut Vec<CheckedRoute>,
    known: &mut Vec<ServiceRoutes>,
) {
    let name = &service.name;
    let (unknown, exposed) = (format!("{name}:{PLACEHOLDER_PORT}"), format!("{name}:EXPOSE"));
    let row = |route: Option<&Route>, problem| CheckedRoute {
        file: file.to_owned(),
        service: name.clone(),
        route: route.map(|route| route.line(name).replace(&unknown, &exposed)),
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
        && service.options().is_none_or(|options| options.network_owner.is_none())
        && let Some(label) = service.container_route_labels().first().map(|label| &label.key)
    {
        let message = format!("label {label} is on the containers only: move it to deploy.labels");
        rows.push(row(None, Some(message)));
    }
    known.push((service.name.clone(), reading.routes));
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
        check(&read(&[path]).unwrap(), Planned::default()).0
    }

    #[test]
    fn the_services_of_a_file_see_each_other_and_the_port_may_come_from_the_image() {
        let rows = checked(
            "services:
  a:
    image: a
    container_name: login
  b:
    image: b
    networks: {default: {aliases: [login]}}
  web:
    image: nginx
    deploy:
      labels:
        traefik.enable: true
        traefik.http.routers.open.rule: Host(`a.test`)
        traefik.http.routers.r.rule: Host(`b.test`)
        traefik.http.routers.r.middlewares: sso
        traefik.http.middlewares.sso.forwardauth.address: http://login/
",
        );
        let text = text(&rows);
        assert!(text.contains("http://a.test -> web:EXPOSE"), "{text}");
        assert!(text.contains("stack.yml_b have the name login"), "{text}");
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
