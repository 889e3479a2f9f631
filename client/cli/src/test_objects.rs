//! A service and its tasks, for tests.

use std::collections::BTreeMap;
use weft_proto::fixture::TaskFixture;
use weft_proto::object::{Meta, Service, Task};
use weft_proto::spec::{Constraint, NetworkRef, Port, Protocol, ServiceSpec, TaskSpec};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{NetworkId, ServiceId, fixture};

/// Time of the service's last change.
pub(crate) const UPDATED: Timestamp = Timestamp::from_millis(1_795_187_045_000);

/// ID of the service's network.
pub(crate) fn network() -> NetworkId {
    NetworkId::from_entropy(5)
}

/// Builds service `web`, with most fields set.
pub(crate) fn service(replicas: u32) -> Service {
    let port = Port { protocol: Protocol::Tcp, target: 80, published: Some(8080), address: None };
    let base = fixture::service(1, replicas);
    Service {
        meta: Meta { version: 7, created_at: UPDATED, updated_at: UPDATED },
        id: ServiceId::from_entropy(u128::MAX / 3),
        vips: BTreeMap::from([(network(), [10, 0, 0, 2].into())]),
        ports: vec![port],
        spec: ServiceSpec {
            name: "web".parse().unwrap(),
            labels: BTreeMap::from([("tier".to_owned(), "front".to_owned())]),
            ports: vec![port],
            task: TaskSpec {
                env: vec!["A=1".to_owned()],
                constraints: vec!["node.role==worker".parse::<Constraint>().unwrap()],
                networks: vec![NetworkRef { id: network(), aliases: Vec::new(), address: None }],
                ..TaskSpec::of(["nginx", "-g", "daemon off;"])
            }
            .into(),
            ..base.spec
        },
        ..base
    }
}

/// Builds a task of `service`; a greater `number` is newer.
pub(crate) fn task(service: &Service, slot: u32, number: u32, state: TaskState) -> Task {
    let created = Timestamp::from_millis(UPDATED.as_millis() + i64::from(number));
    let id = u128::MAX / 5 + u128::from(number) * (u128::MAX / 1000);
    Task {
        meta: Meta { version: 8, created_at: created, updated_at: created },
        ..fixture::task(id, service).slot(slot).state(state).at(created.as_millis())
    }
}
