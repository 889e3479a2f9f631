//! Checks how many more managers may fail before the quorum is lost.

use weft_cli::render::node::QuorumRow;
use weft_client::Client;
use weft_proto::finding::Finding;
use weft_proto::quorum::Margin;
use weft_proto::wire;

/// Quorum as one manager sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct QuorumFacts {
    pub(super) margin: Margin,
    /// Whether there is a leader. Without one, a manager does not know which others are reachable.
    pub(super) has_leader: bool,
}

pub(super) fn evaluate(QuorumFacts { margin, has_leader }: QuorumFacts) -> Finding {
    let says = if has_leader {
        QuorumRow::from(margin).to_string()
    } else {
        format!(
            "no quorum: at least {} of {} managers must reach each other",
            margin.needed(),
            margin.voters
        )
    };
    let about = "quorum";
    match (margin.spare().filter(|_| has_leader), margin.voters) {
        (None, _) => Finding::problem(
            about,
            format!("{says}. Until then nothing can be changed, and failed tasks are not replaced"),
            "start the daemons of unreachable managers; if they are permanently lost, run \"weft \
             cluster init --force-new-cluster\" on a remaining one",
        ),
        (Some(0), 1) => Finding::warning(about, says, "promote two more nodes: weft node promote"),
        (Some(0), _) => Finding::warning(
            about,
            says,
            "restore unreachable managers, or promote another node: weft node promote",
        ),
        (Some(_), _) => Finding::ok(about, says),
    }
}

/// Queries the local manager; `None` if no manager responds on the socket.
pub(super) async fn observe(client: &Client) -> Option<QuorumFacts> {
    let read = Some(wire::ReadOptions { stale: true, min_revision: 0 });
    let request = wire::GetClusterRequest { read };
    let cluster = client.control().get_cluster(request).await.ok()?.into_inner();
    Some(QuorumFacts {
        margin: Margin::of(&cluster.members),
        has_leader: !cluster.leader_node_id.is_empty(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::finding::Grade;

    #[test]
    fn the_grade_depends_on_the_remaining_fault_tolerance() {
        for (voters, answering, has_leader, grade) in [
            (3, 3, true, Grade::Ok),
            (3, 2, true, Grade::Warning),
            (3, 1, true, Grade::Problem),
            (3, 3, false, Grade::Problem),
            (1, 1, true, Grade::Warning),
            (5, 4, true, Grade::Ok),
        ] {
            let margin = Margin { voters, answering };
            let found = evaluate(QuorumFacts { margin, has_leader });
            assert_eq!(found.grade, grade, "{found:?}");
        }
    }
}
