use crate::fixture::*;
use crate::scheduler::plan;
use std::collections::BTreeMap;
use weft_proto::command::Change;
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

fn placed(objects: Vec<Object>) -> Vec<Task> {
    let state = state([vec![cluster().into()], objects].concat());
    let changes = plan(&state, Timestamp::from_millis(10));
    changes
        .into_iter()
        .map(|change| match change {
            Change::Put { object: Object::Task(task), .. } => task,
            other @ (Change::Put { .. }
            | Change::Delete { .. }
            | Change::Guard { .. }
            | Change::UpdateRelease(_)) => {
                panic!("{other:?}")
            }
        })
        .collect()
}

fn pending(service: &Service, count: u32) -> Vec<Object> {
    (1..=count)
        .map(|slot| {
            task(u128::from(slot) + 100, service).slot(slot).state(TaskState::Pending).into()
        })
        .collect()
}

#[test]
fn a_node_with_a_nearly_full_disk_gets_only_what_no_other_takes() {
    let mut full = node(1);
    full.description.disk_nearly_full = true;
    let web = service(1, 2);
    let nodes = |nodes: Vec<Object>| {
        let tasks = placed([nodes, vec![web.clone().into()], pending(&web, 2)].concat());
        tasks.iter().map(|task| task.node.unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(nodes(vec![full.clone().into(), node(2).into()]), [node(2).id; 2]);
    assert_eq!(nodes(vec![full.clone().into()]), [full.id; 2]);
}

#[test]
fn replicas_spread_over_nodes() {
    let web = service(1, 5);
    let nodes: Vec<Object> = vec![node(1).into(), node(2).into(), node(3).into()];
    let tasks = placed([nodes, vec![web.clone().into()], pending(&web, 5)].concat());
    let mut per_node: BTreeMap<_, usize> = BTreeMap::new();
    for task in &tasks {
        assert_eq!(task.status.state, TaskState::Assigned);
        *per_node.entry(task.node.unwrap()).or_default() += 1;
    }
    assert_eq!(per_node.into_values().collect::<Vec<_>>(), [2, 2, 1]);
}

#[test]
fn each_task_gets_its_own_ingress_address_in_the_nodes_slice() {
    let web = service(1, 2);
    let tasks = placed([vec![node(7).into(), web.clone().into()], pending(&web, 2)].concat());
    let addrs: Vec<String> = tasks.iter().map(|t| t.ingress_addr.unwrap().to_string()).collect();
    assert_eq!(addrs, ["10.255.7.10", "10.255.7.11"]);
}

#[test]
fn unschedulable_task_has_a_reason() {
    let mut web = service(1, 1);
    web.spec.task.constraints = vec!["node.labels.disk==ssd".parse().unwrap()];
    let (mut down, mut drained) = (node(1), node(2));
    down.status.state = NodeState::Down;
    drained.spec.availability = Availability::Drain;
    let objects = vec![down.into(), drained.into(), node(3).into(), web.clone().into()];
    let tasks = placed([objects, pending(&web, 1)].concat());
    assert_eq!(
        tasks[0].status.message,
        "no suitable node: 1 down, 1 drained, 1 without label disk=ssd"
    );
    assert_eq!(tasks[0].status.state, TaskState::Pending);
}

#[test]
fn image_is_placed_on_a_supported_architecture() {
    let mut web = service(1, 1);
    let mut image = Image::of("a:1".parse().unwrap());
    image.processors = vec!["arm64".to_owned()];
    web.spec.task = TaskSpec::of_image(image).into();
    let runs_images = |n| {
        let mut node = node(n);
        node.description.runtimes.push(Runtime::Container);
        node
    };
    let mut arm = runs_images(2);
    let objects = |node: &Node| {
        let others = vec![runs_images(1).into(), node.clone().into()];
        placed([others, vec![web.clone().into()], pending(&web, 1)].concat())
    };
    assert_eq!(
        objects(&arm)[0].status.message,
        "no suitable node: 2 not arm64, which the image is built for"
    );
    arm.description.arch = "aarch64".to_owned();
    assert_eq!(objects(&arm)[0].node, Some(node_id(2)));
}

#[test]
fn one_failure_excludes_all_nodes_of_that_architecture() {
    let mut web = service(1, 1);
    web.spec.task = TaskSpec::of_image(Image::of("a:1".parse().unwrap())).into();
    let runs_images = |n| {
        let mut node = node(n);
        node.description.runtimes.push(Runtime::Container);
        node
    };
    let mut failed = task(9, &web);
    failed.node = Some(node_id(1));
    failed.status.state = TaskState::Failed;
    failed.status.reason = Some(weft_proto::reason::TaskReason::WrongArchitecture);
    let place = |web: &Service, arm: &Node| {
        let nodes = vec![runs_images(1).into(), runs_images(2).into(), arm.clone().into()];
        let tasks = [vec![failed.clone().into()], pending(web, 1)].concat();
        placed([nodes, vec![web.clone().into()], tasks].concat())
    };
    let mut arm = runs_images(3);
    assert_eq!(
        place(&web, &arm)[0].status.message,
        "no suitable node: 3 with an architecture that the image does not support"
    );
    arm.description.arch = "aarch64".to_owned();
    assert_eq!(place(&web, &arm)[0].node, Some(node_id(3)));
    // Another image may be there by now.
    let mut again = web.clone();
    again.spec.task.force_update += 1;
    assert_eq!(place(&again, &arm)[0].node, Some(node_id(1)));
}

#[test]
fn reservations_are_counted_also_within_one_plan() {
    let mut big = service(1, 2);
    big.spec.task.reservations = Resources { nano_cpus: 3_000_000_000, memory_bytes: 0 };
    let tasks = placed([vec![node(1).into(), big.clone().into()], pending(&big, 2)].concat());
    assert_eq!(tasks[0].node, Some(node_id(1)));
    assert_eq!(tasks[1].status.message, "no suitable node: 1 lacks 3 CPU (most free: 1 on n1)");
}

#[test]
fn constraints_compare_labels_roles_and_names() {
    let mut ssd = node(2);
    ssd.spec.labels.insert("disk".to_owned(), "SSD".to_owned());
    for (constraint, expected) in [
        ("node.labels.disk==ssd", 2),
        ("node.labels.disk!=ssd", 1),
        ("node.hostname==n1", 1),
        ("node.hostname!=n1", 2),
    ] {
        let mut web = service(1, 1);
        web.spec.task.constraints = vec![constraint.parse().unwrap()];
        let objects = vec![node(1).into(), ssd.clone().into(), web.clone().into()];
        let tasks = placed([objects, pending(&web, 1)].concat());
        assert_eq!(tasks[0].node, Some(node_id(expected)), "{constraint}");
    }
}

#[test]
fn after_a_failed_pull_nodes_that_have_run_the_image_are_preferred() {
    for spread in [vec![], vec![SpreadPreference { key: "node.hostname".to_owned() }]] {
        let mut web = service(1, 2);
        web.spec.task = TaskSpec::of_image(Image::of("web:1".parse().unwrap())).into();
        web.spec.task.preferences = spread;
        let mut nodes = [1, 2, 3].map(node);
        nodes.iter_mut().for_each(|node| node.description.runtimes.push(Runtime::Container));
        let runs = task(1, &web).slot(2).on(&nodes[2]).state(TaskState::Running);
        let failed = task(2, &web).on(&nodes[0]).state(TaskState::Failed);
        let mut objects: Vec<Object> = nodes.into_iter().map(Object::from).collect();
        objects.extend([runs.into(), web.clone().into()]);
        objects.extend(pending(&web, 1));
        assert_eq!(placed(objects.clone())[0].node, Some(node_id(1)));
        objects.push(failed.into());
        assert_eq!(placed(objects)[0].node, Some(node_id(3)));
    }
}
