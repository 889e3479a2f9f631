//! Reads what a container needs of overlay networks out of the engine's description of it. Pure.

use crate::engine::engine_api::{items, text};
use serde_json::Value;
use std::collections::BTreeSet;
use weft_proto::Name;
use weft_proto::attachment::{AttachmentSpec, StandaloneContainer};

/// A container that is on at least one stand-in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Container {
    pub(super) spec: AttachmentSpec,
    /// Its first process, while it runs.
    pub(super) pid: Option<u32>,
    /// The network that it was created on, if that is an overlay network.
    pub(super) primary: Option<Name>,
}

impl Container {
    /// Returns `None` if the container is on none of these stand-ins.
    pub(super) fn of(inspected: &Value, stand_ins: &BTreeSet<Name>) -> Option<Container> {
        let container = StandaloneContainer {
            id: text(&inspected["Id"]).to_owned(),
            name: text(&inspected["Name"]).trim_start_matches('/').to_owned(),
        };
        // The short ID resolves anyway, and Docker adds it to the aliases only at the first start.
        let name_of = |value: &Value| {
            Some(text(value)).filter(|name| *name != container.short_id())?.parse().ok()
        };
        let networks = stand_ins.iter().filter_map(|name| {
            let endpoint = inspected["NetworkSettings"]["Networks"].get(name.as_str())?;
            Some((name.clone(), items(&endpoint["Aliases"]).filter_map(name_of).collect()))
        });
        let (networks, hostname) = (networks.collect(), name_of(&inspected["Config"]["Hostname"]));
        let spec = AttachmentSpec { container, hostname, networks };
        // A container that waits for its restart counts as running, but has no process.
        let pid = inspected["State"]["Pid"].as_u64().and_then(|pid| pid.try_into().ok());
        let primary = text(&inspected["HostConfig"]["NetworkMode"]).parse().ok();
        (!spec.networks.is_empty()).then(|| Container {
            pid: pid.filter(|pid| *pid > 0),
            primary: primary.filter(|name| spec.networks.contains_key(name)),
            spec,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use weft_proto::fixture::{attachment_spec, name};

    #[test]
    fn only_stand_ins_are_overlay_networks_and_the_short_id_is_no_alias() {
        let spec = attachment_spec(1, &["net1"]);
        let short = spec.container.short_id();
        let inspected = json!({
            "Id": spec.container.id, "Name": "/c1", "State": { "Running": true, "Pid": 0 },
            "Config": { "Hostname": short }, "HostConfig": { "NetworkMode": "project" },
            "NetworkSettings": { "Networks": {
                "net1": { "Aliases": ["tool", short] }, "project": { "Aliases": ["web"] },
            } },
        });
        let found = Container::of(&inspected, &[name("net1"), name("net2")].into());
        assert_eq!(found, Some(Container { spec, pid: None, primary: None }));
        assert_eq!(Container::of(&inspected, &[name("net2")].into()), None);
    }
}
