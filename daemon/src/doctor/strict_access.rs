//! Checks the setting that keeps stacks from the nodes, which is off in upgraded clusters.

use weft_client::{Client, STALE};
use weft_proto::finding::Finding;
use weft_proto::wire;

/// Reports the setting only where it is off.
pub(super) fn evaluate(strict: bool) -> Option<Finding> {
    (!strict).then(|| {
        Finding::warning(
            "access",
            "strict access is off: users of one stack can read the nodes' files and use the \
             cluster's registry logins, operators can mount Weft's own state, and anybody can read \
             the names in the metrics",
            "weft cluster update --strict-access=true, with --metrics-client-add ADDRESS if \
             Prometheus does not run on a node",
        )
    })
}

/// Queries the local manager; `None` if no manager responds on the socket.
pub(super) async fn observe(client: &Client) -> Option<bool> {
    let request = wire::GetClusterRequest { read: STALE };
    let cluster = client.control().get_cluster(request).await.ok()?.into_inner();
    Some(cluster.settings?.strict_access)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_is_reported_with_its_command_only_where_it_is_off() {
        assert_eq!(evaluate(true), None);
        assert!(evaluate(false).unwrap().remedy.contains("--strict-access=true"));
    }
}
