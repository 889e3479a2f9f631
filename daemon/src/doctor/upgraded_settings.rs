//! Names settings that are on in new clusters, and that an upgrade leaves off.

use weft_client::{Client, STALE};
use weft_proto::finding::Finding;
use weft_proto::{Behavior, Generation, wire};

/// Reports the settings only where they are off.
pub(super) fn evaluate(settings: &wire::ClusterSettings) -> Vec<Finding> {
    let data = (!settings.strict_data).then(|| {
        Finding::warning(
            "data",
            "strict data is off: a task may move to another node without the data in its bind \
             mounts, or in the volumes that its image declares",
            "weft cluster update --strict-data=true",
        )
    });
    let grace = (settings.certificate_grace_ms == 0).then(|| {
        Finding::warning(
            "certificate",
            "certificates have no grace period: a worker that is off until its certificate expires \
             needs a join token to return",
            "weft cluster update --cert-grace-period 90d",
        )
    });
    let deploys = (!settings.safe_deploys).then(|| {
        Finding::warning(
            "deploys",
            "safe deploys are off: a service with one replica drops requests in every update, and a \
             failed release stays until somebody rolls it back",
            "weft cluster update --safe-deploys=true",
        )
    });
    let generation = Generation::from_wire(settings.defaults);
    let defaults = (!generation.has(Behavior::ComposeHostnames)).then(|| {
        Finding::warning(
            "defaults",
            "new services and networks get generation 1 of the defaults: many programs reject host \
             names such as web.1, and names that lead to IPv6",
            "weft cluster update --defaults 2",
        )
    });
    data.into_iter().chain(grace).chain(deploys).chain(defaults).collect()
}

/// Queries the local manager; `None` if no manager responds on the socket.
pub(super) async fn observe(client: &Client) -> Option<wire::ClusterSettings> {
    let request = wire::GetClusterRequest { read: STALE };
    client.control().get_cluster(request).await.ok()?.into_inner().settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_reported_with_its_command_only_where_it_is_off() {
        let upgraded = wire::ClusterSettings::default();
        let found = evaluate(&upgraded);
        assert!(found[0].remedy.contains("--strict-data=true"));
        assert!(found[1].remedy.contains("--cert-grace-period"));
        assert!(found[2].remedy.contains("--safe-deploys=true"));
        assert!(found[3].remedy.contains("--defaults 2"));
        let new = wire::ClusterSettings {
            defaults: Generation::LATEST.to_wire(),
            safe_deploys: true,
            strict_data: true,
            certificate_grace_ms: 1,
            ..upgraded
        };
        assert_eq!(evaluate(&new), []);
    }
}
