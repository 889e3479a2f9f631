//! Reports problems that prevent the router from serving routes: once in the log, and to `weft
//! doctor` and the managers while they last.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};
use tokio::sync::watch;
use tracing::{info, warn};
use weft_desired::Desired;
use weft_proto::finding::Finding;
use weft_proto::spec::Protocol;
use weft_proto::wire;
use weft_worker_network::router_ports;
use weft_worker_network::router_ports::dir_below;

/// File in the router's directory that has the current problems with their remedies, as JSON.
const FILE: &str = "problems";

/// The problems that were reported and still exist.
#[derive(Debug)]
pub(super) struct Problems {
    dir: PathBuf,
    report: watch::Sender<wire::RouterReport>,
    known: BTreeMap<String, &'static str>,
    /// The open ports, as last recorded.
    open: Option<BTreeSet<u16>>,
}

impl Problems {
    pub(super) fn new(dir: &Path, report: watch::Sender<wire::RouterReport>) -> Self {
        Self { dir: dir.to_owned(), report, known: BTreeMap::new(), open: None }
    }

    /// Updates the problems from a router report.
    pub(super) fn update(&mut self, report: &wire::RouterReport, desired: &Desired) {
        self.report.send_replace(report.clone());
        let open = report.ports.iter().filter(|state| state.error.is_empty());
        self.record_open(open.filter_map(|state| state.port.try_into().ok()).collect());
        let now = problems(report, desired);
        if now == self.known {
            return;
        }
        for problem in now.keys().filter(|problem| !self.known.contains_key(*problem)) {
            warn!("{problem}");
        }
        for problem in self.known.keys().filter(|problem| !now.contains_key(*problem)) {
            info!("resolved: {problem}");
        }
        self.known = now;
        if let Err(error) =
            fs::write(self.dir.join(FILE), serde_json::json!(self.known).to_string())
        {
            warn!(%error, "cannot save HTTP route problems for weft doctor");
        }
    }

    fn record_open(&mut self, ports: BTreeSet<u16>) {
        if self.open.as_ref() != Some(&ports) {
            match router_ports::write(&self.dir, &ports) {
                Ok(()) => self.open = Some(ports),
                Err(error) => warn!(%error, "cannot record the ports of the HTTP router"),
            }
        }
    }

    /// Clears all problems after the router has exited.
    pub(super) fn forget(mut self) {
        self.record_open(BTreeSet::new());
        match fs::remove_file(self.dir.join(FILE)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                warn!(%error, "weft doctor will report old problems with HTTP routes");
            }
            Ok(()) | Err(_) => {}
        }
    }
}

const PORT_REMEDY: &str =
    "free the port, or choose others with weft cluster update --http-port and --https-port";
const ROUTE_REMEDY: &str = "see \"weft route ls\" and \"weft route certificates\"";

/// Lists the problems that prevent routes from being served on this node, with their remedies.
fn problems(report: &wire::RouterReport, desired: &Desired) -> BTreeMap<String, &'static str> {
    let ports = report.ports.iter().filter_map(|state| {
        let port = u16::try_from(state.port).ok()?;
        if let Some(published) = desired.published.get(&(Protocol::Tcp, port)) {
            let service = &published.service_name;
            return Some(format!(
                "HTTP routes are not served on port {port}: service {service} publishes it"
            ));
        }
        let error = Some(&state.error).filter(|error| !error.is_empty())?;
        Some(format!("HTTP routes are not all served here: {error}"))
    });
    let routes = report.problems.iter().map(|problem| {
        let id = &problem.service_id;
        let service = id.parse().ok().and_then(|id| desired.http_services.get(&id));
        let service = service.map_or(id.as_str(), |service| service.name.as_str());
        (format!("HTTP routes of service {service}: {}", problem.message), ROUTE_REMEDY)
    });
    ports.map(|problem| (problem, PORT_REMEDY)).chain(routes).collect()
}

/// Returns a finding for each reason why this node cannot serve all HTTP routes.
pub fn findings(run_dir: &Path) -> Vec<Finding> {
    let known = fs::read_to_string(dir_below(run_dir).join(FILE)).unwrap_or_default();
    let problems: BTreeMap<String, String> = serde_json::from_str(&known).unwrap_or_default();
    problems
        .into_iter()
        .map(|(problem, remedy)| Finding::problem("http", problem, remedy))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::desired;
    use weft_proto::assignment::PublishedRecord;

    fn report(port: u32, error: &str) -> wire::RouterReport {
        wire::RouterReport {
            ports: vec![wire::RouterPort { port, error: error.to_owned() }],
            ..wire::RouterReport::default()
        }
    }

    #[test]
    fn doctor_reports_a_problem_while_it_lasts() {
        let run_dir = tempfile::tempdir().unwrap();
        let dir = dir_below(run_dir.path());
        fs::create_dir(&dir).unwrap();
        let mut problems = Problems::new(&dir, watch::Sender::default());
        let desired = desired(1, []);
        problems.update(&report(80, "port 80 is in use"), &desired);
        let found = findings(run_dir.path()).remove(0);
        assert_eq!(found.says, "HTTP routes are not all served here: port 80 is in use");
        assert_eq!(router_ports::read(run_dir.path()), [].into());
        problems.update(&report(80, ""), &desired);
        assert_eq!(router_ports::read(run_dir.path()), [80].into());
        assert_eq!(findings(run_dir.path()), []);
        problems.update(&report(80, "again"), &desired);
        problems.forget();
        assert_eq!(findings(run_dir.path()), []);
    }

    #[test]
    fn a_published_port_takes_precedence_over_the_router() {
        let mut desired = desired(1, []);
        let published = PublishedRecord {
            protocol: Protocol::Tcp,
            port: 80,
            service_name: "traefik".parse().unwrap(),
            target: Some(80),
            address: None,
            more_addresses: Vec::new(),
            backends: vec![],
            prefer: None,
            yields: false,
        };
        desired.published.insert((Protocol::Tcp, 80), published);
        let stderr = problems(&report(80, ""), &desired);
        let stderr: Vec<_> = stderr.keys().map(String::as_str).collect();
        let expected = "HTTP routes are not served on port 80: service traefik publishes it";
        assert_eq!(stderr, [expected]);
    }
}
