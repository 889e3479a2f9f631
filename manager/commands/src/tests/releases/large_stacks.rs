//! What the releases of large stacks cost, and that their batches follow the rules of single steps.

use crate::tests::releases::stack::{plain, request, service};
use crate::tests::world::World;
use crate::tests::world::leader::Fault;
use weft_core::fixture;
use weft_proto::command::Change;
use weft_proto::convert::encode_changes;
use weft_proto::object::Object;
use weft_proto::spec::{Mode, ServiceSpec};
use weft_proto::wire;

/// Services `web0`, `web1` and so on, without replicas.
fn idle(
    count: usize,
    command: &str,
    change: impl Fn(&mut ServiceSpec),
) -> Vec<wire::SubmittedService> {
    let one = |number| {
        service(&format!("web{number}"), command, |spec| {
            spec.mode = Mode::Replicated { replicas: 0 };
            change(spec);
        })
    };
    (0..count).map(one).collect()
}

fn add_route(spec: &mut ServiceSpec) {
    spec.labels.insert("weft.http.host".to_owned(), format!("{}.test", spec.name));
    spec.labels.insert("weft.http.port".to_owned(), "80".to_owned());
}

fn written_services(changes: &[Change]) -> Vec<&str> {
    let mut names = Vec::new();
    for change in changes {
        if let Change::Put { object: Object::Service(service), .. } = change {
            names.push(service.spec.name.as_str());
        }
    }
    names
}

impl World {
    /// Returns what each round of the releases proposes during `work`.
    fn proposals(&mut self, work: impl FnOnce(&mut World)) -> Vec<Vec<Change>> {
        self.leader.proposed = Some(Vec::new());
        work(self);
        self.leader.proposed.take().unwrap()
    }
}

#[derive(Debug)]
struct Cost {
    rounds: usize,
    transactions: usize,
    bytes: usize,
}

/// Returns the costs of creating services with a route each, and of changing them all.
fn costs(count: usize) -> [Cost; 2] {
    let mut world = World::with_node(Vec::new());
    ["v1", "v2"].map(|command| {
        let services = idle(count, command, add_route);
        let rounds = world.proposals(|world| assert_eq!(world.deploy(services), "succeeded"));
        assert_eq!(written_services(&rounds.concat()).len(), count, "each step is taken once");
        Cost {
            rounds: rounds.len(),
            transactions: rounds.iter().filter(|changes| !changes.is_empty()).count(),
            bytes: rounds.iter().map(|changes| encode_changes(changes).len()).sum(),
        }
    })
}

#[test]
fn ten_times_the_services_cost_ten_times_the_bytes_and_about_as_many_rounds() {
    for (small, large) in costs(20).iter().zip(&costs(200)) {
        assert!(large.rounds <= 2 * small.rounds, "{small:?} {large:?}");
        assert!(large.transactions <= 2 * small.transactions, "{small:?} {large:?}");
        assert!(large.bytes <= 12 * small.bytes, "{small:?} {large:?}");
    }
}

#[test]
fn a_stack_that_is_larger_than_a_log_entry_rolls_a_bad_release_back() {
    let stack = |command, worker| {
        let mut services =
            idle(24, command, |spec| spec.task.env = vec![format!("A={}", "a".repeat(30_000))]);
        services.push(plain("worker", worker));
        services
    };
    let mut world = World::with(stack("v1", "v1"));
    let rounds =
        world.proposals(|world| assert_eq!(world.deploy(stack("v2", "v2 3 1")), "rolled-back"));
    assert_eq!(world.running(), "worker:v1");
    assert!(world.view().services().all(|it| it.spec.task.command == ["v1"]));
    let large = rounds.iter().filter(|changes| encode_changes(changes).len() > 1 << 20);
    assert!(large.count() <= 2, "only its start and that of its rollback may write all steps");
}

#[test]
fn a_batch_leaves_out_the_steps_that_wait_for_one_of_its_own() {
    let stack = |command| {
        let member = |name| {
            service(name, command, |spec| {
                spec.labels.insert("weft.quorum".to_owned(), "etcd".to_owned());
            })
        };
        let after =
            vec![wire::StepDependency { service: "db".to_owned(), waits: true, required: true }];
        let app = wire::SubmittedService { after, ..plain("app", command) };
        let first = vec![member("etcd1"), member("etcd2"), plain("db", command), app];
        [first, idle(40, command, |_| {})].concat()
    };
    let mut world = World::with(stack("v1"));
    world.submit(request(stack("v2"))).unwrap();
    let rounds = world.proposals(|world| assert!(world.plan()));
    assert_eq!(written_services(&rounds[0]), ["etcd1", "db", "web0"]);
}

#[test]
fn a_batch_that_is_not_committed_is_halved_and_grows_again() {
    let mut world = World::with_node(Vec::new());
    world.submit(request(idle(80, "v1", |_| {}))).unwrap();
    let rounds = world.proposals(|world| {
        for is_lost in [true, true, true, false, false, false, false] {
            world.leader.fault = is_lost.then_some(("releases", Fault::LostWrites));
            world.plan();
        }
    });
    let sizes = rounds.iter().map(|changes| written_services(changes).len());
    assert_eq!(Vec::from_iter(sizes), [4, 2, 1, 1, 2, 4, 4]);
}

#[test]
fn renamed_services_get_their_routes_in_the_transactions_that_remove_the_old_ones() {
    let mut world = World::with(idle(24, "v1", add_route));
    let renamed = idle(24, "v2", |spec| {
        add_route(spec);
        spec.name = fixture::name(&format!("new-{}", spec.name));
    });
    let number =
        world.submit(wire::SubmitReleaseRequest { prune: true, ..request(renamed) }).unwrap();
    for _ in 0..10 {
        while world.plan() {
            assert_eq!(world.view().routed_services().count(), 24);
        }
        world.sleep(1);
    }
    assert_eq!(world.outcome(number), "succeeded");
    assert!(world.view().services().all(|it| it.spec.name.as_str().starts_with("new-")));
}
