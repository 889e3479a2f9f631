//! Builds objects for tests.

use crate::task::NodeFacts;
use std::sync::Arc;
use weft_desired::Desired;
use weft_desired::fixture::node_id;
use weft_proto::assignment::{HttpRouterRecord, HttpServiceRecord};
use weft_proto::fixture::TaskFixture;
use weft_proto::key::TunnelKey;
use weft_proto::object::{Task, TaskStatus};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, TaskId, fixture};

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
