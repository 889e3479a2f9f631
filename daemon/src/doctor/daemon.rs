//! Checks the daemon and reports the node's role.

use weft_proto::finding::Finding;
use weft_proto::wire;

/// Grades the daemon's status. `member` is true if the state directory belongs to a cluster.
pub(super) fn evaluate(info: &Result<wire::InfoResponse, String>, member: bool) -> Finding {
    let info = match (info, member) {
        (Ok(info), _) => info,
        (Err(reason), true) => {
            let says = format!(
                "{reason}. This node is part of a cluster: its tasks keep running, but are not managed"
            );
            let remedy = "systemctl start weft; if it exits again, see journalctl -u weft";
            return Finding::problem("daemon", says, remedy);
        }
        (Err(reason), false) => {
            let says = format!(
                "{reason}. This machine is not part of a cluster; the following checks show whether \
                 it could join one"
            );
            return Finding::warning("daemon", says, "");
        }
    };
    let (state, host) = (info.state.as_str(), &info.hostname);
    if state == "locked" {
        let says = format!("{host} is locked after a restart: {}", info.note);
        return Finding::problem("daemon", says, "weft cluster unlock");
    }
    if !info.note.is_empty() {
        return Finding::problem("daemon", format!("{host} reports: {}", info.note), "");
    }
    let says = match state {
        "none" => format!(
            "running on {host}, which is not part of a cluster: create one with \"weft cluster \
             init\", or join one with \"weft cluster join\""
        ),
        "joining" => format!("running; {host} is joining a cluster"),
        role => format!("running; {host} is a {role}"),
    };
    Finding::ok("daemon", says)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::finding::Grade;

    fn info(state: &str, note: &str) -> Result<wire::InfoResponse, String> {
        Ok(wire::InfoResponse {
            state: state.to_owned(),
            hostname: "n1".to_owned(),
            note: note.to_owned(),
            ..wire::InfoResponse::default()
        })
    }

    #[test]
    fn a_stopped_daemon_is_a_problem_only_on_a_cluster_member() {
        let down = Err("cannot reach the daemon".to_owned());
        assert_eq!(evaluate(&down, true).grade, Grade::Problem);
        assert_eq!(evaluate(&down, false).grade, Grade::Warning);
        let alone = evaluate(&info("none", ""), false);
        assert!(alone.grade == Grade::Ok && alone.says.contains("not part of a cluster"));
        assert_eq!(evaluate(&info("manager", ""), true).grade, Grade::Ok);
    }

    #[test]
    fn a_locked_node_and_a_node_with_a_note_are_problems() {
        let locked = evaluate(&info("locked", "no key"), true);
        assert!(locked.grade == Grade::Problem && locked.remedy.contains("unlock"));
        let noted = evaluate(&info("worker", "its certificate has expired"), true);
        assert!(noted.grade == Grade::Problem && noted.says.contains("expired"));
    }
}
