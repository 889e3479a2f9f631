//! Builds objects for tests.

pub(crate) use weft_desired::fixture::*;

use crate::task::NodeFacts;

pub(crate) fn node_facts() -> NodeFacts {
    NodeFacts {
        id: node_id(),
        hostname: "host".to_owned(),
        console_dir: "/run/weft/console".into(),
        hidden_dirs: vec!["/var/lib/weft".into(), "/run/weft".into()],
        volumes_dir: "/var/lib/weft/volumes".into(),
        program: None,
    }
}
