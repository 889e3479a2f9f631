//! A service and its tasks, for tests.

use std::collections::BTreeMap;
use weft_proto::object::{Meta, Service, Task, TaskStatus};
use weft_proto::spec::{
    Constraint, EndpointMode, Mode, NetworkRef, Port, Protocol, ServiceSpec, TaskSpec,
};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::{NetworkId, ServiceId, TaskId, defaults};

/// Time of the service's last change.
pub(crate) const UPDATED: Timestamp = Timestamp::from_millis(1_795_187_045_000);

/// ID of the service's network.
pub(crate) fn network() -> NetworkId {
    NetworkId::from_entropy(5)
}

/// Builds service `web`, with most fields set.
pub(crate) fn service(replicas: u32) -> Service {
    let port = Port { protocol: Protocol::Tcp, target: 80, published: Some(8080), address: None };
    Service {
        meta: Meta { version: 7, created_at: UPDATED, updated_at: UPDATED },
        id: ServiceId::from_entropy(u128::MAX / 3),
        vips: BTreeMap::from([(network(), [10, 0, 0, 2].into())]),
        ports: vec![port],
        previous: None,
        update: None,
        run: None,
        routes: None,
        stopped: false,
        spec: ServiceSpec {
            name: "web".parse().unwrap(),
            labels: BTreeMap::from([("tier".to_owned(), "front".to_owned())]),
            mode: Mode::Replicated { replicas },
            update: defaults::UPDATE,
            rollback: defaults::ROLLBACK,
            schedule: None,
            endpoint_mode: EndpointMode::Vip,
            vip_scheduler: weft_proto::spec::VipScheduler::Rr,
            ports: vec![port],
            task: TaskSpec {
                env: vec!["A=1".to_owned()],
                constraints: vec!["node.role==worker".parse::<Constraint>().unwrap()],
                networks: vec![NetworkRef { id: network(), aliases: Vec::new(), address: None }],
                ..TaskSpec::of(["nginx", "-g", "daemon off;"])
            }
            .into(),
        },
    }
}

/// Builds a task of `service`; a greater `number` is newer.
pub(crate) fn task(service: &Service, slot: u32, number: u32, state: TaskState) -> Task {
    let made = Timestamp::from_millis(UPDATED.as_millis() + i64::from(number));
    Task {
        meta: Meta { version: 8, created_at: made, updated_at: made },
        id: TaskId::from_entropy(u128::MAX / 5 + u128::from(number) * (u128::MAX / 1000)),
        service: service.id,
        service_name: service.spec.name.clone(),
        slot,
        iteration: 0,
        node: None,
        spec: service.spec.task.clone(),
        status: TaskStatus {
            state,
            at: made,
            message: String::new(),
            error: String::new(),
            exit_code: None,
        },
        desired: DesiredState::Running,
        addresses: BTreeMap::new(),
        ingress_addr: None,
        released: false,
        moving: false,
    }
}
