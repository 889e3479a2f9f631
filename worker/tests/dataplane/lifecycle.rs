//! Tests what survives a daemon restart, and that cleanup leaves nothing behind.

use crate::traffic::{ask, connect, run_tool, serve};
use crate::world::{World, ip, placed};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::{Duration, Instant};
use weft_kernel::netns::Netns;
use weft_worker_network::dataplane::{Network, ReconcileOutcome};

async fn world() -> World {
    let tasks = vec![
        placed("ask.1", 1, &[(1, "10.5.1.2"), (2, "10.5.2.2")]),
        placed("web.1", 2, &[(1, "10.5.1.3")]),
        placed("web.2", 1, &[(1, "10.5.1.4")]),
    ];
    let services = vec![("web", 1, Some("10.5.1.101"))];
    let mut world = World::new(tasks, services).await;
    world.reconcile().await;
    for name in ["web.1", "web.2"] {
        serve(&world.netns(name), name);
    }
    world
}

/// Dumps the kernel state of a node's networks, without counters.
fn dump_state(world: &World) -> String {
    let mut all = String::new();
    let spaces = [
        world.host(1),
        world.network_netns(1, 1),
        world.network_netns(1, 2),
        world.netns("ask.1"),
        world.netns("web.2"),
    ];
    for netns in &spaces {
        all += &run_tool(netns, "bridge", &["-d", "link"]);
        all += &run_tool(netns, "ip", &["addr"]);
        all += &run_tool(netns, "ip", &["route"]);
        all += &run_tool(netns, "bridge", &["fdb"]);
        let neighbours = run_tool(netns, "ip", &["neigh", "show", "nud", "permanent"]);
        all += &neighbours;
        // Handles reveal anything that was recreated.
        all += &run_tool(netns, "nft", &["-a", "list", "ruleset"]);
    }
    // The kernel notices a moment late that a bridge has a port.
    all.replace("NO-CARRIER,", "")
        .replace("state DOWN", "state UP")
        .replace("state UNKNOWN", "state UP")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_daemon_adopts_the_state_and_connections_survive() {
    let mut world = world().await;
    let from = world.netns("ask.1");
    let mut open: Vec<_> = (0..8).map(|_| connect(&from, ip("10.5.1.101")).unwrap()).collect();
    let before: Vec<_> = open.iter_mut().map(ask).collect();
    let state_before = dump_state(&world);

    let old = world.planes.remove(0);
    drop(old);
    let plane = world.open(1).await;
    world.planes.insert(0, plane);
    // The old resolvers' sockets close when their tasks have ended.
    let end = Instant::now() + Duration::from_secs(10);
    while !works(&reconcile(&mut world).await) {
        assert!(Instant::now() < end);
        tokio::task::yield_now().await;
    }
    let state_after = dump_state(&world);
    let lines = |text: &str| text.lines().count();
    assert_eq!(lines(&state_before), lines(&state_after));
    let changed: Vec<_> = state_before
        .lines()
        .zip(state_after.lines())
        .filter(|(before, after)| before != after)
        .collect();
    assert_eq!(changed, []);
    let after: Vec<_> = open.iter_mut().map(ask).collect();
    assert_eq!(before, after);
    assert_eq!(crate::traffic::dig(&from, &["web"]), ["10.5.1.101"]);
}

/// A refused query fails immediately, but resolvers retry a lost one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dns_queries_are_dropped_instead_of_refused_while_no_daemon_runs() {
    let mut world = world().await;
    let from = world.netns("ask.1");
    drop(world.planes.remove(0));
    let resolver = SocketAddr::from(([127, 0, 0, 11], 53));
    let end = Instant::now() + Duration::from_secs(10);
    while from.run_in(|| TcpStream::connect(resolver)).unwrap().is_ok() {
        assert!(Instant::now() < end, "the resolver continues");
        tokio::task::yield_now().await;
    }
    let question = from.run_in(|| {
        let socket = UdpSocket::bind(("127.0.0.1", 0))?;
        socket.connect(resolver)?;
        socket.set_read_timeout(Some(Duration::from_millis(100)))?;
        socket.send(b"?")?;
        socket.recv(&mut [0; 8])
    });
    let error = question.unwrap().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::WouldBlock, "{error}");
}

async fn reconcile(world: &mut World) -> ReconcileOutcome {
    let (desired, active) = (world.desired(1), world.active(1));
    world.planes[0].reconcile(&desired, &active).await
}

fn works(round: &ReconcileOutcome) -> bool {
    round.problems.is_empty() && round.tasks.values().all(Result::is_ok)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_that_ended_leaves_nothing_and_its_last_network_goes_with_it() {
    let mut world = world().await;
    let (gone, stays) = (world.placed("ask.1").id(), world.placed("web.2").id());
    world.tasks.remove(0);
    world.reconcile().await;
    let left = Netns::list(world.run_dir(1).join("netns")).unwrap();
    let names: Vec<_> =
        left.iter().map(|path| path.file_name().unwrap().to_str().unwrap().to_owned()).collect();
    let network = crate::world::network_id(1);
    assert_eq!(names, [format!("net-{network}"), format!("task-{stays}")]);
    let inside = world.network_netns(1, 1);
    let links = run_tool(&inside, "ip", &["link"]);
    assert!(!links.contains(&gone.to_string()), "{links}");
    let rules = run_tool(&inside, "nft", &["list", "ruleset"]);
    assert!(!rules.contains("10.5.1.2"), "{rules}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_that_is_deleted_while_it_stops_keeps_its_network() {
    let mut world = world().await;
    let mut open = connect(&world.netns("web.2"), ip("10.5.1.3")).unwrap();
    let mut desired = world.desired(1);
    let active = world.active(1);
    // One task is deleted entirely; another one keeps the network assigned.
    desired.tasks.remove(&world.placed("web.2").id());
    desired.endpoints.retain(|_, endpoint| endpoint.name != "web.2");
    let round = world.planes[0].reconcile(&desired, &active).await;
    assert!(works(&round), "{round:?}");
    assert_eq!(ask(&mut open), "web.1 10.5.1.4");

    // This also holds after a daemon restart.
    for (nth, forgotten) in [false, true].into_iter().enumerate() {
        if forgotten {
            desired = weft_desired::Desired::default();
        }
        let plane = world.open(1).await;
        drop(std::mem::replace(&mut world.planes[0], plane));
        let end = Instant::now() + Duration::from_secs(10);
        while !works(&world.planes[0].reconcile(&desired, &active).await) {
            assert!(Instant::now() < end);
            tokio::task::yield_now().await;
        }
        assert_eq!(ask(&mut open), "web.1 10.5.1.4", "{nth}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clearing_leaves_no_namespace_and_no_link() {
    let mut world = world().await;
    let host = world.host(1);
    assert_eq!(world.planes[0].clear().await, Vec::<String>::new());
    assert!(Netns::list(world.run_dir(1).join("netns")).unwrap().is_empty());
    let links = run_tool(&host, "ip", &["-br", "link"]);
    assert_eq!(links.lines().count(), 2, "only lo and the cable: {links}");
    assert_eq!(run_tool(&host, "nft", &["list", "ruleset"]), "");
    assert!(!run_tool(&host, "ss", &["-Hunl"]).contains(":4789"));
    // The VNIs can be reused immediately.
    world.reconcile().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_error_of_one_task_does_not_affect_others() {
    let mut world = world().await;
    let mut desired = world.desired(1);
    let ask = world.placed("ask.1").id();
    let other = world.placed("web.2").id();
    let mut lost = desired.tasks[&ask].clone();
    lost.id = weft_proto::TaskId::from_entropy(99);
    lost.addresses.clear();
    desired.tasks.insert(lost.id, lost.clone());
    let active = BTreeSet::from([ask, other, lost.id]);
    let round = world.planes[0].reconcile(&desired, &active).await;
    let problem = round.tasks[&lost.id].clone().unwrap_err();
    assert!(problem.contains("has no address on network"), "{problem}");
    assert!(round.tasks[&ask].is_ok() && round.tasks[&other].is_ok());
}
