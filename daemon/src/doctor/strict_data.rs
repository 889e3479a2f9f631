//! Checks the setting that keeps tasks with all of their data, which is off in upgraded clusters.

use weft_client::{Client, STALE};
use weft_proto::finding::Finding;
use weft_proto::wire;

/// Reports the setting only where it is off.
pub(super) fn evaluate(strict: bool) -> Option<Finding> {
    (!strict).then(|| {
        Finding::warning(
            "data",
            "strict data is off: a task may move to another node without the data in its bind \
             mounts, or in the volumes that its image declares",
            "weft cluster update --strict-data=true",
        )
    })
}

/// Queries the local manager; `None` if no manager responds on the socket.
pub(super) async fn observe(client: &Client) -> Option<bool> {
    let request = wire::GetClusterRequest { read: STALE };
    let cluster = client.control().get_cluster(request).await.ok()?.into_inner();
    Some(cluster.settings?.strict_data)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_is_reported_with_its_command_only_where_it_is_off() {
        assert_eq!(evaluate(true), None);
        assert!(evaluate(false).unwrap().remedy.contains("--strict-data=true"));
    }
}
