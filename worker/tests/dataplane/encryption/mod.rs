//! Tests encrypted networks: confidentiality, packet injection, and continuity of traffic.

mod attacker;
mod capture;
pub(crate) mod flow;
mod injection;
mod lifecycle;
mod wire;

use crate::traffic::serve;
use crate::world::{World, placed};
use weft_proto::object::WireguardKind;

/// `ask.1` on node 1 and `web.1` on node 2 share an encrypted network. `lone.1` on node 1 is on
/// another one, of which node 2 is not a member.
pub(super) async fn encrypted(underlay: &'static str) -> World {
    let mut world = unreconciled(underlay).await.encrypting();
    world.reconcile().await;
    serve(&world.netns("web.1"), "web.1");
    world
}

/// The same with userspace WireGuard on both nodes, regardless of kernel support.
pub(super) async fn in_userspace() -> World {
    let mut world = unreconciled("192.168.50.").await.encrypting();
    world.encrypt_with(Ok(WireguardKind::Userspace)).await;
    world.reconcile().await;
    serve(&world.netns("web.1"), "web.1");
    world
}

/// The same before the first reconcile.
pub(super) async fn unreconciled(underlay: &'static str) -> World {
    let tasks = vec![
        placed("ask.1", 1, &[(1, "10.5.1.2")]),
        placed("lone.1", 1, &[(2, "10.5.2.2")]),
        placed("web.1", 2, &[(1, "10.5.1.3")]),
    ];
    let services = vec![("web", 1, Some("10.5.1.101"))];
    World::over(underlay, tasks, services).await
}

/// The same in clear text, as the control for negative tests.
pub(super) async fn clear() -> World {
    let mut world = unreconciled("192.168.50.").await;
    world.reconcile().await;
    serve(&world.netns("web.1"), "web.1");
    world
}
