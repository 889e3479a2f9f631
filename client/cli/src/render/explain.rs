//! Formats the diagnosis of a connection.

use crate::render::finding::lines;
use crate::render::table;
use serde::Serialize;
use weft_proto::finding::{Finding, Findings, Grade};
use weft_proto::wire;

/// Diagnosed connection. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Explained {
    /// Source task; `outside` for external clients.
    pub(crate) task: String,
    /// Destination, as given by the user.
    pub(crate) to: String,
    /// `about` of the broken finding; null if there is none.
    pub(crate) broken: Option<String>,
    /// Findings, in the order of the path.
    pub(crate) findings: Findings,
    /// Tasks behind the destination.
    pub(crate) backends: Vec<BackendRow>,
}

/// Task behind the destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct BackendRow {
    pub(crate) id: String,
    pub(crate) name: String,
    /// Empty if it is not assigned yet.
    pub(crate) node: String,
    /// Address on a shared network; empty if there is none.
    pub(crate) address: String,
    /// Accepts new connections.
    pub(crate) takes: bool,
    /// Reason why it does not.
    pub(crate) why: String,
    /// Path to the task; empty if unknown.
    pub(crate) way: String,
}

/// Converts a manager's response. Findings that a newer version added are omitted.
pub(crate) fn explained(response: wire::ExplainResponse, to: String) -> Explained {
    let findings = Findings(
        response.findings.into_iter().filter_map(|found| Finding::try_from(found).ok()).collect(),
    );
    let row = |backend: wire::explain_response::Backend| BackendRow {
        id: backend.task_id,
        name: backend.task,
        node: backend.hostname,
        address: backend.addr,
        takes: backend.takes,
        why: backend.why,
        way: backend.way,
    };
    Explained {
        task: response.task,
        to,
        broken: findings.broken().map(|found| found.about.clone()),
        findings,
        backends: response.backends.into_iter().map(row).collect(),
    }
}

/// Formats the findings hop by hop, then the tasks, then the verdict.
pub(crate) fn text(of: &Explained) -> String {
    let mut text = format!("From {} to {}:\n\n{}", of.task, of.to, lines(&of.findings.0));
    if !of.backends.is_empty() {
        let row = |backend: &BackendRow| {
            let takes = if backend.takes { "yes" } else { "no" };
            let reason = if backend.takes { &backend.way } else { &backend.why };
            let (name, node) = (backend.name.clone(), backend.node.clone());
            [name, node, backend.address.clone(), takes.to_owned(), reason.clone()]
        };
        let header = ["BACKEND", "NODE", "ADDRESS", "READY", "DETAILS"];
        let rows = table::table(header, of.backends.iter().map(row));
        text.push_str(&format!("\n{rows}\n"));
    }
    let warning = of.findings.0.iter().find(|found| found.grade == Grade::Warning);
    let verdict = match (of.findings.broken(), warning) {
        (Some(found), _) => format!("Broken: {}. {}", found.about, found.says),
        (None, Some(found)) => {
            format!("No problems found, but a warning: {}. {}", found.about, found.says)
        }
        (None, None) => "No problems found.".to_owned(),
    };
    text + "\n" + &table::one_line(&verdict)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "\
From ask.1 to web:80:

ok        name   web is 10.0.1.8, of service web
PROBLEM   way    nothing comes back from web.2

BACKEND   NODE   ADDRESS     READY   DETAILS
web.1     n1     10.0.1.10   yes     on the same node
web.2     n2     10.0.1.11   no      its node n2 is down

Broken: way. nothing comes back from web.2";

    #[test]
    fn it_ends_with_the_hop_that_is_broken() {
        let backend = |n: u8, takes, reason: &str, way: &str| wire::explain_response::Backend {
            task_id: format!("t{n}"),
            task: format!("web.{n}"),
            hostname: format!("n{n}"),
            addr: format!("10.0.1.{}", 9 + n),
            takes,
            why: reason.to_owned(),
            way: way.to_owned(),
        };
        let findings = [
            Finding::ok("name", "web is 10.0.1.8, of service web"),
            Finding::problem("way", "nothing comes back from web.2", ""),
        ];
        let response = wire::ExplainResponse {
            task: "ask.1".to_owned(),
            findings: findings.iter().map(Into::into).collect(),
            backends: vec![
                backend(1, true, "", "on the same node"),
                backend(2, false, "its node n2 is down", ""),
            ],
        };
        let mut of = explained(response, "web:80".to_owned());
        assert_eq!(text(&of), TEXT);
        let json = serde_json::to_value(&of).unwrap();
        assert_eq!(json["broken"], "way");
        assert_eq!(json["findings"][0]["grade"], "ok");
        of.findings.0.truncate(1);
        assert!(text(&of).ends_with("No problems found."));
        of.findings.0.push(Finding::warning("way", "web.1 is relayed", ""));
        assert!(text(&of).ends_with("but a warning: way. web.1 is relayed"));
    }
}
