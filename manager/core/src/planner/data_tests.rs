//! Tests that no task starts on missing or outdated data, and that nothing else ties it to a node.

use super::volume_tests::{cluster_of, with_volume};
use crate::fixture::*;
use crate::planner::tests::Rig;
use proptest::prelude::*;
use std::collections::BTreeMap;
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::TaskState;

const DIR: &str = "/srv/db";

/// Services with this variable write nothing.
pub(super) const IDLE: &str = "IDLE=1";

impl Rig {
    /// Returns what the nodes would report, and apply of users' choices: every running task has
    /// written to its data, and its image declares `/data`.
    pub(super) fn data_reports(&self) -> Vec<Change> {
        let view = self.store.view();
        let report = |known: &Node| {
            let mut node = known.clone();
            let copies = &mut node.description.data.copies;
            let binds = view.data_sources().iter().filter(|s| matches!(s, DataSource::Bind(_)));
            for source in binds {
                copies.entry(source.clone()).or_default();
            }
            for (source, choice) in std::mem::take(&mut node.data_choices) {
                let copy = copies.entry(source).or_default();
                copy.content = if copy.content.is_lost() { Content::Empty } else { copy.content };
                copy.replicas.extend(choice.replicas);
                copy.choice = choice.id;
            }
            let writes = |task: &Task| {
                task.is_wanted()
                    && task.status.state == TaskState::Running
                    && !task.spec.env.iter().any(|v| v == IDLE)
            };
            for task in view.tasks_of_node(node.id).filter(|task| writes(task)) {
                let mounts = task.data_mounts(Some((known.id, &known.description.hostname)));
                let mounted = mounts.into_iter().map(|mount| mount.source);
                let declared = task.spec.image.as_ref().map(|_| task.slot_volume("/data"));
                for source in mounted.chain(declared.map(DataSource::Volume)) {
                    if let DataSource::Volume(name) = &source {
                        node.description.volumes.insert(name.clone());
                    }
                    let copy = copies.entry(source).or_default();
                    if copy.content != Content::Shared {
                        copy.content = Content::Data;
                        copy.replicas.extend(task.data_epoch.map(|epoch| (task.replica(), epoch)));
                    }
                }
            }
            let reports = known.status.state == NodeState::Ready && node != *known;
            reports.then(|| Change::update(node))
        };
        view.nodes().filter_map(|node| report(node)).collect()
    }

    fn put(&mut self, node: u16, source: &str, content: Content) {
        self.change_node(node_id(node.into()), |node| {
            let copies = &mut node.description.data.copies;
            copies.entry(source.parse().unwrap()).or_default().content = content;
        });
    }

    fn choose(&mut self, source: &str, node: u16) {
        let view = self.store.view();
        let copies = view.nodes().flat_map(|node| node.description.data.copies.values());
        let epoch = copies.flat_map(|copy| copy.replicas.values()).max().copied();
        let replicas = [(self.wanted(1).replica(), epoch.unwrap_or_default().next())].into();
        let choice = DataChoice { id: view.revision(), replicas };
        if let Some(change) = crate::volumes::end_wait(&view, &[source], |_| true) {
            self.write(vec![change]);
        }
        self.change_node(node_id(node.into()), |node| {
            node.data_choices.insert(source.parse().unwrap(), choice);
        });
    }

    fn add(&mut self, service: Service) {
        self.write(vec![Change::create(service)]);
        self.settle();
    }

    fn remove_services(&mut self) {
        let view = self.store.view();
        self.write(view.services().map(|old| Change::remove(Service::clone(old))).collect());
        self.settle();
    }

    fn power(&mut self, node: NodeId, state: NodeState) {
        self.change_node(node, |node| node.status.state = state);
    }

    /// Returns the node on which the first replica runs, or why it waits.
    fn place(&self) -> Result<NodeId, String> {
        let task = self.wanted(1);
        task.node.filter(|_| task.status.state == TaskState::Running).ok_or(task.status.message)
    }
}

fn db() -> Service {
    with_volume(1, 1, Some("db"))
}

fn with_bind(n: u8) -> Service {
    let mut service = service(n, 1);
    let source = MountSource::Bind(BindSource { path: DIR.to_owned(), ..BindSource::default() });
    service.spec.task.mounts = vec![Mount { target: "/d".to_owned(), read_only: false, source }];
    service
}

fn with_image() -> Service {
    let mut service = service(1, 1);
    service.spec.task = TaskSpec::of_image(Image::of("redis".parse().unwrap())).into();
    service
}

fn pinned(mut service: Service, node: u16) -> Service {
    service.spec.task.constraints = vec![format!("node.hostname==n{node}").parse().unwrap()];
    service
}

fn with_engines() -> Rig {
    let mut rig = cluster_of(3, &[]);
    for n in 1..=3 {
        rig.change_node(node_id(n), |node| node.description.runtimes.push(Runtime::Container));
    }
    rig
}

#[test]
fn a_service_that_is_created_again_finds_its_copy_among_others() {
    let mut rig = cluster_of(3, &[pinned(db(), 3)]);
    rig.put(1, "db", Content::Empty);
    rig.put(2, "db", Content::Data);
    rig.remove_services();
    rig.add(Service { id: service_id(9), ..db() });
    assert_eq!(rig.place(), Ok(node_id(3)));
}

#[test]
fn of_several_unknown_copies_the_one_with_data_is_taken_or_the_user_is_asked() {
    let mut rig = cluster_of(3, &[]);
    rig.put(1, "db", Content::Empty);
    rig.put(3, "db", Content::Data);
    rig.put(2, "db", Content::Data);
    rig.add(db());
    assert_eq!(
        rig.place().unwrap_err(),
        "waiting for its data: several nodes have data in volume db; copies: n2 (has data), n3 \
         (has data); `weft volume use db NODE` chooses one, and with `--empty` starts without the \
         data"
    );
    rig.put(2, "db", Content::Empty);
    assert_eq!(rig.place(), Ok(node_id(3)));
}

#[test]
fn lost_data_is_waited_for_also_by_a_renamed_service() {
    for content in [Content::Missing, Content::Emptied, Content::Replaced] {
        let mut rig = cluster_of(3, &[pinned(db(), 2)]);
        rig.remove_services();
        rig.put(2, "db", content);
        // It must not pass for the lost data.
        rig.put(1, "db", Content::Data);
        rig.add(with_volume(5, 1, Some("db")));
        let reason = rig.place().unwrap_err();
        assert!(reason.contains("node n2") && reason.contains("weft volume use db"), "{reason}");
        rig.choose("db", 3);
        assert_eq!(rig.place(), Ok(node_id(3)));
    }
}

#[test]
fn a_service_that_gets_its_old_name_back_does_not_return_to_its_old_copy() {
    let mut rig = cluster_of(2, &[db()]);
    rig.power(node_id(1), NodeState::Down);
    rig.remove_services();
    rig.add(with_volume(2, 1, Some("db")));
    rig.choose("db", 2);
    rig.power(node_id(1), NodeState::Ready);
    rig.remove_services();
    rig.add(Service { id: service_id(9), ..db() });
    assert!(rig.place().unwrap_err().contains("several nodes have data"));
    rig.choose("db", 1);
    assert_eq!(rig.place(), Ok(node_id(1)));
}

#[test]
fn a_volume_that_never_had_data_ties_nothing() {
    let mut idle = db();
    idle.spec.task.env = vec![IDLE.to_owned()];
    let mut rig = cluster_of(2, &[idle]);
    let first = rig.place().unwrap();
    rig.power(first, NodeState::Down);
    let second = rig.place().unwrap();
    assert_eq!(rig.volume("db").copies.into_keys().collect::<Vec<_>>(), [second]);

    // Unless a task was running on it, which may have written since the node's last report.
    let task = rig.wanted(1);
    rig.change_node(second, |node| {
        let replicas = [(task.replica(), task.data_epoch.unwrap())].into();
        let copy = DataCopy { in_use: true, replicas, ..DataCopy::default() };
        node.description.data.copies.insert("db".parse().unwrap(), copy);
    });
    rig.power(first, NodeState::Ready);
    rig.power(second, NodeState::Down);
    assert!(rig.place().unwrap_err().contains("which has volume db and is down"));
}

#[test]
fn services_that_are_pinned_apart_each_get_the_volume_of_their_node() {
    let mut rig = cluster_of(3, &[pinned(db(), 1)]);
    rig.add(pinned(with_volume(2, 1, Some("db")), 2));
    let nodes: Vec<_> = rig.tasks().iter().map(|task| (task.status.state, task.node)).collect();
    assert_eq!(nodes, [1, 2].map(|n| (TaskState::Running, Some(node_id(n)))));
}

#[test]
fn a_written_volume_of_an_image_is_waited_for_and_an_outdated_one_is_never_used() {
    let mut rig = with_engines();
    rig.add(with_image());
    let first = rig.place().unwrap();
    let name = rig.wanted(1).slot_volume("/data");
    rig.power(first, NodeState::Down);
    assert!(rig.place().unwrap_err().contains(&format!("`weft volume use {name} NODE --empty`")));
    rig.choose(&name, 3);
    assert_eq!(rig.place(), Ok(node_id(3)));
    rig.power(first, NodeState::Ready);
    rig.power(node_id(3), NodeState::Down);
    assert!(rig.place().unwrap_err().contains("n1 (outdated), n3 (used by svc1.1)"));

    // Nor once the node with the current one is gone.
    let view = rig.store.view();
    let loss = crate::volumes::without_node(&view, node_id(3));
    assert_eq!(loss.missed, [format!("volume {name}")]);
    let gone = Change::remove(Node::clone(view.node(node_id(3)).unwrap()));
    rig.write([vec![gone], loss.changes].concat());
    rig.forget_progress();
    rig.settle();
    assert!(rig.place().is_err());
}

#[test]
fn tasks_wait_for_the_data_of_a_removed_node_until_a_user_gives_it_up() {
    for (service, source) in [(db(), "db"), (with_bind(1), DIR)] {
        let mut rig = cluster_of(3, &[service]);
        let first = rig.place().unwrap();
        let view = rig.store.view();
        let loss = crate::volumes::without_node(&view, first);
        assert!(loss.warnings()[0].contains(&format!("`weft volume use {source} NODE --empty`")));
        let gone = Change::remove(Node::clone(view.node(first).unwrap()));
        rig.write([vec![gone], loss.changes].concat());
        rig.settle();
        assert!(rig.place().unwrap_err().contains("was on node n1, which was removed"));
        rig.choose(source, 3);
        assert_eq!(rig.place(), Ok(node_id(3)));
    }
}

#[test]
fn after_a_recovery_tasks_wait_for_the_data_of_the_nodes_that_it_has_removed() {
    for (service, source) in [(db(), "db"), (with_bind(1), DIR)] {
        let mut rig = cluster_of(3, &[service]);
        let first = rig.place().unwrap();
        let view = rig.store.view();
        let (lost, mut changes) = crate::volumes::lost_with(&view, &[first]);
        changes.push(Change::remove(Node::clone(view.node(first).unwrap())));
        changes.extend(crate::volumes::set_lost(&view, lost));
        rig.write(changes);
        rig.forget_progress();
        rig.settle();
        let message = rig.place().unwrap_err();
        assert!(
            message.contains(&format!("{source} was on node n1, which was removed")),
            "{message}"
        );
        rig.choose(source, 3);
        assert_eq!(rig.place(), Ok(node_id(3)));
    }
}

#[test]
fn data_that_was_restored_on_an_excluded_node_is_not_left_behind() {
    let mut rig = cluster_of(2, &[]);
    rig.put(1, "db", Content::Data);
    rig.change_node(node_id(1), |node| {
        node.description.data.copies.values_mut().for_each(|it| it.choice = 7)
    });
    rig.add(pinned(db(), 2));
    assert!(rig.place().unwrap_err().contains("node n1, which has volume db"));
}

#[test]
fn a_task_moves_only_to_a_node_where_its_bind_mount_has_content() {
    for content in [Content::Data, Content::Shared] {
        let mut rig = cluster_of(3, &[with_bind(1)]);
        let first = rig.place().unwrap();
        rig.power(first, NodeState::Down);
        assert!(rig.place().unwrap_err().contains("which has bind mount /srv/db and is down"));
        rig.put(3, DIR, content);
        assert_eq!(rig.place(), Ok(node_id(3)));
    }
}

#[test]
fn a_directory_on_a_network_file_system_gets_no_second_writer() {
    let mut rig = cluster_of(2, &[]);
    rig.put(1, DIR, Content::Shared);
    rig.put(2, DIR, Content::Shared);
    rig.add(with_bind(1));
    rig.power(rig.place().unwrap(), NodeState::Down);
    assert!(rig.place().unwrap_err().contains("may still write to bind mount /srv/db"));
}

#[test]
fn a_read_only_source_is_not_created_while_another_node_has_it() {
    let mut rig = cluster_of(3, &[]);
    rig.put(3, DIR, Content::Data);
    let mut reader = with_bind(1);
    let bind = BindSource { path: DIR.to_owned(), create: true, ..BindSource::default() };
    reader.spec.task.env = vec![IDLE.to_owned()];
    reader.spec.task.mounts =
        vec![Mount { target: "/d".to_owned(), read_only: true, source: MountSource::Bind(bind) }];
    rig.add(reader);
    assert_eq!(rig.place(), Ok(node_id(3)));
}

#[test]
fn a_volume_with_only_deployed_files_does_not_wait_for_a_node_that_is_down() {
    for has_files in [false, true] {
        let mut web = db();
        web.spec.task.env = vec![IDLE.to_owned()];
        let MountSource::Volume(volume) = &mut web.spec.task.mounts[0].source else { panic!() };
        volume.labels.extend(has_files.then(|| (BIND_FILES_LABEL.to_owned(), "true".to_owned())));
        let mut rig = cluster_of(2, &[web]);
        let first = rig.place().unwrap();
        let replicas = [(rig.wanted(1).replica(), DataEpoch(1))].into();
        rig.change_node(first, |node| {
            let copy = DataCopy { in_use: true, replicas, ..DataCopy::default() };
            node.description.data.copies.insert("db".parse().unwrap(), copy);
        });
        rig.power(first, NodeState::Down);
        assert_eq!(rig.place().is_ok(), has_files);

        // Nor does its removal change that.
        let view = rig.store.view();
        let loss = crate::volumes::without_node(&view, first);
        let gone = Change::remove(Node::clone(view.node(first).unwrap()));
        rig.write([vec![gone], loss.changes].concat());
        rig.settle();
        assert_eq!(rig.place().is_ok(), has_files);
    }
}

#[test]
fn services_that_share_an_empty_volume_leave_a_drained_node_together() {
    let sharing = [1, 2].map(|n| {
        let mut service = with_volume(n, 1, Some("db"));
        service.spec.task.env = vec![IDLE.to_owned()];
        service
    });
    let mut rig = cluster_of(3, &sharing);
    let nodes = |rig: &Rig| {
        let view = rig.store.view();
        let mut nodes: Vec<_> =
            view.tasks().filter(|it| it.is_wanted()).map(|it| it.node).collect();
        nodes.dedup();
        nodes
    };
    let [Some(first)] = nodes(&rig)[..] else { panic!("{:?}", nodes(&rig)) };
    rig.change_node(first, |node| node.spec.availability = Availability::Drain);
    assert!(matches!(nodes(&rig)[..], [Some(next)] if next != first), "{:?}", nodes(&rig));
}

#[test]
fn a_task_does_not_return_to_a_bind_mount_that_it_has_left_behind() {
    let mut rig = cluster_of(2, &[with_bind(1)]);
    rig.put(2, DIR, Content::Data);
    rig.power(node_id(1), NodeState::Down);
    rig.power(node_id(1), NodeState::Ready);
    rig.power(node_id(2), NodeState::Down);
    assert!(rig.place().unwrap_err().contains("n1 (outdated)"));
}

#[test]
fn a_renamed_service_finds_the_bind_mount_that_it_has_written() {
    let mut rig = cluster_of(3, &[pinned(with_bind(1), 3)]);
    rig.remove_services();
    rig.put(1, DIR, Content::Data);
    rig.add(with_bind(2));
    assert_eq!(rig.place(), Ok(node_id(3)));
}

#[test]
fn services_with_one_bind_mount_run_on_one_node() {
    let mut rig = cluster_of(3, &[with_bind(1), with_bind(2)]);
    let tasks = rig.tasks();
    assert!(tasks[0].node.is_some() && tasks[0].node == tasks[1].node, "{tasks:?}");
    rig.remove_services();
    rig.add(Service { id: service_id(9), ..with_bind(1) });
    assert_eq!(rig.place().ok(), tasks[0].node);
}

fn replicas_with_bind(replicas: u32) -> Service {
    let mut site = with_bind(1);
    site.spec.mode = Mode::Replicated { replicas };
    site
}

fn running_replicas(rig: &Rig) -> usize {
    rig.tasks().iter().filter(|task| task.is_wanted() && task.is_running()).count()
}

#[test]
fn further_replicas_do_not_start_on_empty_directories_of_other_nodes() {
    let mut rig = cluster_of(3, &[]);
    for node in 1..=3 {
        rig.put(node, DIR, Content::Empty);
    }
    rig.add(replicas_with_bind(3));
    assert_eq!(running_replicas(&rig), 1);
    let message = rig.wanted(3).status.message;
    assert!(message.contains("other files on each node in bind mount /srv/db"), "{message}");

    for node in 1..=3 {
        rig.put(node, DIR, Content::Shared);
    }
    assert_eq!(running_replicas(&rig), 3);
}

#[test]
fn replicas_with_a_bind_mount_start_if_it_is_clear_what_they_get() {
    let answers: [fn(&mut Service); 4] = [
        |site| *site = pinned(site.clone(), 2),
        |site| site.spec.task.max_per_node = std::num::NonZero::new(1),
        |site| site.spec.task.mounts[0].read_only = true,
        |site| {
            site.spec.task.options.labels.insert(IGNORE_DATA_LABEL.to_owned(), "/d".to_owned());
        },
    ];
    for (number, answer) in answers.into_iter().enumerate() {
        let mut site = replicas_with_bind(3);
        answer(&mut site);
        assert_eq!(running_replicas(&cluster_of(3, &[site])), 3, "answer {number}");
    }
    for content in [Content::Data, Content::Shared, Content::Special] {
        let mut rig = cluster_of(3, &[]);
        for node in 1..=3 {
            rig.put(node, DIR, content);
        }
        rig.add(replicas_with_bind(3));
        assert_eq!(running_replicas(&rig), 3, "{content:?}");
    }
}

#[test]
fn replicas_that_have_run_apart_with_a_bind_mount_are_still_replaced() {
    let mut site = replicas_with_bind(3);
    site.spec.task.env = vec![IDLE.to_owned()];
    site.spec.task.max_per_node = std::num::NonZero::new(1);
    let mut rig = cluster_of(3, &[site]);
    let mut site = Service::clone(rig.store.view().service(service_id(1)).unwrap());
    site.spec.task.max_per_node = None;
    rig.write(vec![Change::update(site)]);
    rig.change_node(node_id(3), |node| node.spec.availability = Availability::Drain);
    assert_eq!(running_replicas(&rig), 3);
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Down(u16),
    Back(u16),
    Drain(u16),
    Activate(u16),
    Recreate,
    Rename,
    /// Puts files on a node that has none.
    Leftover(u16),
    Prune(u16),
    Choose(u16),
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let node = || 1..=3_u16;
    let event = prop_oneof![
        node().prop_map(Event::Down),
        node().prop_map(Event::Back),
        node().prop_map(Event::Drain),
        node().prop_map(Event::Activate),
        Just(Event::Recreate),
        Just(Event::Rename),
        node().prop_map(Event::Leftover),
        node().prop_map(Event::Prune),
        node().prop_map(Event::Choose),
    ];
    proptest::collection::vec(event, 1..14)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn a_task_runs_only_on_the_newest_data_or_the_copy_that_a_user_chose(events in events()) {
        let mut rig = cluster_of(3, &[db()]);
        let source: DataSource = "db".parse().unwrap();
        // The node with the newest data; `None` once that is deleted.
        let mut newest = rig.place().ok();
        let mut named = db();
        for (step, event) in (10..).zip(events) {
            let id = |n: u16| node_id(n.into());
            let view = rig.store.view();
            let content: BTreeMap<NodeId, Content> = view
                .nodes()
                .filter_map(|node| Some((node.id, node.description.data.copies.get(&source)?.content)))
                .collect();
            let is_ready = |n| view.node(id(n)).is_some_and(|node| node.status.state == NodeState::Ready);
            match event {
                Event::Down(n) => rig.power(id(n), NodeState::Down),
                Event::Back(n) => rig.power(id(n), NodeState::Ready),
                Event::Drain(n) => rig.change_node(id(n), |node| node.spec.availability = Availability::Drain),
                Event::Activate(n) => rig.change_node(id(n), |node| node.spec.availability = Availability::Active),
                Event::Recreate | Event::Rename => {
                    rig.remove_services();
                    if matches!(event, Event::Rename) {
                        named = with_volume(step, 1, Some("db"));
                    }
                    rig.add(Service { id: service_id(step.into()), ..named.clone() });
                }
                Event::Leftover(n) if !content.contains_key(&id(n)) && newest != Some(id(n)) => {
                    rig.put(n, "db", Content::Data);
                }
                Event::Prune(n) if content.get(&id(n)) == Some(&Content::Data) && rig.place() != Ok(id(n)) => {
                    newest = newest.filter(|node| *node != id(n));
                    rig.put(n, "db", Content::Missing);
                }
                // The API rejects a choice of the data on a node that is down.
                Event::Choose(n) if rig.place().is_err() && is_ready(n) => {
                    newest = Some(id(n));
                    rig.choose("db", n);
                    // A choice of no data leaves the node open.
                    if content.get(&id(n)) != Some(&Content::Data) {
                        return Ok(());
                    }
                }
                Event::Leftover(_) | Event::Prune(_) | Event::Choose(_) => {}
            }
            if let Ok(node) = rig.place() {
                prop_assert_eq!(Some(node), newest, "after {:?}", event);
            }
        }
    }
}
