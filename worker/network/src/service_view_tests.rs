//! Tests what tasks see of services whose tasks are not all ready.

use crate::dns::Outcome;
use crate::fixture::{Cluster, data_addr, ip, network, node};
use crate::node_networks::{LocalNode, ServiceView, node_networks};
use crate::peers::prefer_near;
use crate::service_view::ViewCache;
use hickory_proto::op::Query;
use hickory_proto::rr::{Name, RecordType};
use proptest::prelude::*;
use proptest::sample::select;
use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::TaskId;
use weft_proto::assignment::{EndpointRecord, Preference};
use weft_proto::spec::HealthCheck;

const VIP: &str = "10.5.1.100";

/// A client, and three replicas with the alias `db` at .11, .12 and .13; the last on another node.
fn cluster(vip: Option<&str>, starting: &[&str]) -> Cluster {
    let mut cluster = Cluster::of(&[
        ("ask.1", 1, &[(1, "10.5.1.2")]),
        ("web.1", 1, &[(1, "10.5.1.11")]),
        ("web.2", 1, &[(1, "10.5.1.12")]),
        ("web.3", 2, &[(1, "10.5.1.13")]),
    ]);
    cluster.serve("web", 1, vip);
    cluster.alias("web", 1, "db");
    starting.iter().for_each(|name| cluster.start(name));
    cluster
}

fn view(cluster: &Cluster, task: &str) -> ServiceView {
    cached_view(cluster, task, &mut ViewCache::default())
}

fn cached_view(cluster: &Cluster, task: &str, cache: &mut ViewCache) -> ServiceView {
    let tunnel = Err("no tunnels in this test".to_owned());
    // So that the underlay changes with the cluster.
    let mtu = 1450 - u32::from(cluster.desired.endpoints.values().all(|it| it.ready));
    let here = LocalNode { node: node(1), data_addr: data_addr(1), mtu, port: 4789, tunnel };
    let desired = &cluster.desired;
    let wanted = node_networks(&here, &desired.tasks, &desired.networks, desired, cache);
    let anew = &mut ViewCache::default();
    assert_eq!(wanted, node_networks(&here, &desired.tasks, &desired.networks, desired, anew));
    wanted.tasks[&cluster.task(task)].clone().unwrap().services
}

fn host(addr: IpAddr) -> u8 {
    addr.to_string().rsplit('.').next().unwrap().parse().unwrap()
}

fn backends(cluster: &Cluster, task: &str) -> Vec<u8> {
    view(cluster, task).vips.get(&ip(VIP)).unwrap().backends.iter().copied().map(host).collect()
}

fn lookup(cluster: &Cluster, task: &str, name: &str) -> Vec<u8> {
    let query = Query::query(Name::from_ascii(format!("{name}.")).unwrap(), RecordType::A);
    let Outcome::Answer(answer) = view(cluster, task).names.resolve(&query, 0) else {
        return Vec::new();
    };
    answer.records.iter().filter_map(|record| record.data.ip_addr()).map(host).collect()
}

#[test]
fn a_virtual_ip_leads_to_near_tasks_while_one_is_ready_and_names_list_all() {
    let preferring = |vip: Option<&str>, starting: &[&str]| {
        let mut all = cluster(vip, starting);
        all.with_ipv6(&[]);
        all.desired.services.values_mut().for_each(|web| web.prefer = Some(Preference::default()));
        Cluster { desired: prefer_near(Cow::Owned(all.desired), node(1)).into_owned() }
    };
    let near = preferring(Some(VIP), &[]);
    assert_eq!(backends(&near, "ask.1"), [11, 12]);
    assert_eq!(lookup(&near, "ask.1", "tasks.web").len(), 3);
    assert_eq!(lookup(&preferring(None, &[]), "ask.1", "web").len(), 3);
    assert_eq!(backends(&preferring(Some(VIP), &["web.1", "web.2"]), "ask.1"), [13]);
}

#[test]
fn clients_reach_starting_tasks_only_while_none_is_ready_and_stopping_ones_never() {
    let mut all = cluster(Some(VIP), &["web.1", "web.2", "web.3"]);
    all.endpoint("web.3").starting = false;
    let some = cluster(Some(VIP), &["web.1", "web.2"]);
    for (cluster, expected) in [(all, vec![11, 12]), (some, vec![13])] {
        assert_eq!(backends(&cluster, "ask.1"), expected);
        for name in ["tasks.web", "tasks.db"] {
            assert_eq!(lookup(&cluster, "ask.1", name), expected, "{name}");
        }
    }
}

#[test]
fn a_starting_task_is_its_own_only_backend_although_others_are_ready() {
    let cluster = cluster(Some(VIP), &["web.2"]);
    assert_eq!(backends(&cluster, "web.2"), [12]);
    assert_eq!(backends(&cluster, "web.1"), [11, 13]);
}

#[test]
fn a_ready_task_stays_its_own_backend_if_its_check_calls_the_service() {
    for (url, expected) in [("http://web/", vec![12]), ("http://localhost/web", vec![11, 12, 13])] {
        let mut cluster = cluster(Some(VIP), &[]);
        let id = cluster.task("web.2");
        cluster.desired.tasks.get_mut(&id).unwrap().spec.health = Some(HealthCheck {
            command: vec!["wget".to_owned(), url.to_owned()],
            interval: Duration::from_secs(1),
            timeout: Duration::from_secs(1),
            retries: 3.try_into().unwrap(),
            start_period: Duration::ZERO,
            start_interval: None,
        });
        assert_eq!(backends(&cluster, "web.2"), expected, "{url}");
    }
}

#[test]
fn replicas_see_each_other_before_they_are_ready_and_each_itself_first() {
    let cluster = cluster(None, &["web.2", "web.3"]);
    for name in ["web", "db", "tasks.web", "tasks.db", "db.net1"] {
        assert_eq!(lookup(&cluster, "web.2", name), [12, 11, 13], "{name}");
        assert_eq!(lookup(&cluster, "web.1", name), [11, 12, 13], "{name}");
        assert_eq!(lookup(&cluster, "ask.1", name), [11], "{name}");
    }
}

#[test]
fn a_shared_alias_leads_others_to_ready_services_and_a_starting_task_to_itself_first() {
    let mut cluster = cluster(Some(VIP), &["web.1", "web.2", "web.3"]);
    cluster.serve("ask", 1, Some("10.5.1.101"));
    cluster.alias("ask", 1, "db");
    cluster.alias("web", 1, "ask");
    assert_eq!(lookup(&cluster, "ask.1", "db"), [2], "an only replica gets its own address");
    assert_eq!(lookup(&cluster, "web.1", "db"), [100, 101]);
    assert_eq!(lookup(&cluster, "web.1", "ask"), [101], "a service's name wins");
}

/// Two clients on a network each, one on both, and a service with two replicas on each network.
fn two_networks() -> Cluster {
    let mut cluster = Cluster::of(&[
        ("ask.1", 1, &[(1, "10.5.1.2")]),
        ("both.1", 1, &[(2, "10.5.2.3"), (1, "10.5.1.3")]),
        ("other.1", 1, &[(2, "10.5.2.2")]),
        ("other.2", 2, &[(2, "10.5.2.4")]),
        ("web.1", 1, &[(1, "10.5.1.11")]),
        ("web.2", 2, &[(1, "10.5.1.12")]),
    ]);
    cluster.serve("web", 1, Some(VIP));
    cluster.serve("other", 2, Some("10.5.2.100"));
    cluster
}

#[test]
fn a_view_stays_the_same_object_unless_it_changes() {
    let (mut cluster, mut cache) = (two_networks(), ViewCache::default());
    let tasks = ["ask.1", "both.1", "other.1"];
    let mut before = tasks.map(|task| cached_view(&cluster, task, &mut cache));
    let mut kept = |cluster: &Cluster| {
        let now = tasks.map(|task| cached_view(cluster, task, &mut cache));
        let before = std::mem::replace(&mut before, now.clone());
        [0, 1, 2].map(|n| {
            let vips = Arc::ptr_eq(&before[n].vips.shared, &now[n].vips.shared);
            (vips, Arc::ptr_eq(&before[n].names, &now[n].names))
        })
    };
    cluster.endpoint("web.2").node_data_addr = data_addr(3);
    assert_eq!(kept(&cluster), [(true, true); 3]);
    cluster.alias("web", 1, "db");
    assert_eq!(kept(&cluster), [(true, false), (true, false), (true, true)]);
    cluster.endpoint("web.2").ready = false;
    assert_eq!(kept(&cluster), [(false, false), (false, false), (true, true)]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn views_from_the_cache_are_those_computed_anew(
        steps in prop::collection::vec((0..7_u8, any::<bool>()), 1..12),
    ) {
        let (mut cluster, mut cache) = (two_networks(), ViewCache::default());
        for (step, on) in steps {
            let replica = if on { "web.1" } else { "web.2" };
            match step {
                0 => cluster.start(replica),
                1 => cluster.endpoint(replica).ready ^= true,
                2 => cluster.serve("web", 1, on.then_some(VIP)),
                3 => cluster.alias("other", 2, if on { "web" } else { "db" }),
                4 => cluster.with_ipv6(if on { &[1, 2] } else { &[1] }),
                5 => cluster.endpoint(replica).hostname = Some("host".to_owned()),
                _ => {
                    let record = cluster.desired.networks.get_mut(&network(1)).unwrap();
                    record.subnet6 = on.then(|| "fd05:1::/64".parse().unwrap());
                }
            }
            for task in ["ask.1", "both.1", "web.1"] {
                prop_assert_eq!(cached_view(&cluster, task, &mut cache), view(&cluster, task));
            }
        }
    }
}

/// Spellings of the names of tasks, of a service and of its alias, and one that is invalid.
const COLLIDING: &[&str] =
    &["web.1", "Web.1", "web.9", "web", "DB", "tasks.db", "tasks.ask", "host", "host.", "a..b"];

proptest! {
    #[test]
    fn records_follow_endpoints_whose_names_and_addresses_collide(
        has_vip: bool,
        steps in prop::collection::vec(
            (0..5_u128, select(COLLIDING), prop::option::of(select(COLLIDING)), 10..16_u8, 0..8_u8),
            1..16,
        ),
    ) {
        let (mut cluster, mut cache) = (cluster(has_vip.then_some(VIP), &[]), ViewCache::default());
        cluster.with_ipv6(&[1, 2]);
        cluster.desired.networks.get_mut(&network(1)).unwrap().subnet6 = "fd05:1::/64".parse().ok();
        cluster.serve("ask", 1, Some("10.5.1.15"));
cluster.alias("ask", 1, "db");
cluster.alias("ask", 1, "host");
let models = ["web.3", "ask.1"].map(|name| cluster.endpoint(name).clone());
        for (number, name, hostname, host, kind) in steps {
            let task = TaskId::from_entropy(1_000 + number);
            let new = EndpointRecord {
                task,
                name: name.to_owned(),
                hostname: hostname.map(str::to_owned),
                addr: [10, 5, 1, host].into(),
                node: if kind % 2 == 0 { node(2) } else { node(3) },
                ..models[usize::from(number > 2)].clone()
            };
            let old = cluster.desired.endpoints.remove(&(network(1), task));
            if kind < 7 {
                let kept = old.as_deref().filter(|_| kind < 3).cloned().unwrap_or(new);
                let next = EndpointRecord { ready: kind % 3 == 0, starting: kind % 3 == 1, ..kept };
                cluster.desired.endpoints.insert((network(1), task), next.into());
            }
            // It compares the view with one that is computed anew. A round may see several changes.
            if host != 10 {
                cached_view(&cluster, "ask.1", &mut cache);
            }
        }
    }
}

#[test]
fn a_name_that_two_stacks_use_on_a_network_leads_to_the_tasks_own_stack() {
    let mut cluster = Cluster::of(&[
        ("ask.1", 1, &[(1, "10.5.1.2")]),
        ("shop_db.1", 2, &[(1, "10.5.1.11")]),
        ("blog_db.1", 2, &[(1, "10.5.1.12")]),
    ]);
    for (name, vip) in [("shop_db", "10.5.1.101"), ("blog_db", "10.5.1.102")] {
        cluster.serve(name, 1, Some(vip));
        cluster.alias(name, 1, "db");
    }
    for (stack, vips, tasks) in [
        ("shop", &[101][..], &[11][..]),
        ("blog", &[102], &[12]),
        ("other", &[101, 102], &[11, 12]),
    ] {
        for task in cluster.desired.tasks.values_mut() {
            task.stack = Some(Box::new(stack.parse().unwrap()));
        }
        for (name, expected) in [("db", vips), ("tasks.db", tasks)] {
            let mut found = lookup(&cluster, "ask.1", name);
            found.sort_unstable();
            assert_eq!(found, expected, "{name} in {stack}");
        }
    }
}
