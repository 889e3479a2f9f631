//! Tests encrypted networks: confidentiality, packet injection, and continuity of traffic.

mod attacker;
pub(crate) mod flow;
mod injection;
mod life;
mod record;
mod wire;

use crate::traffic::serve;
use crate::world::{World, placed};
use weft_proto::object::WireguardKind;

/// `ask.1` on node 1 and `web.1` on node 2, on an encrypted network; `lone.1` of node 1 on another
/// one that node 2 is no member of.
pub(super) async fn encrypted(underlay: &'static str) -> World {
    let mut world = unmade(underlay).await.encrypting();
    world.reconcile().await;
    serve(&world.netns("web.1"), "web.1");
    world
}

/// The same with userspace WireGuard on both nodes, regardless of kernel support.
pub(super) async fn in_userspace() -> World {
    let mut world = unmade("192.168.50.").await.encrypting();
    world.encrypt_with(Ok(WireguardKind::Userspace)).await;
    world.reconcile().await;
    serve(&world.netns("web.1"), "web.1");
    world
}

/// The same before the first reconcile.
pub(super) async fn unmade(underlay: &'static str) -> World {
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
    let mut world = unmade("192.168.50.").await;
    world.reconcile().await;
    serve(&world.netns("web.1"), "web.1");
    world
}
