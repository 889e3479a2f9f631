//! Tests which problems are found, when they are reported, and how they are written.

use super::delay_and_outbox::MAX_WAITING;
use super::problems::Problem;
use super::*;
use crate::fixture::{self, TaskFixture};
use http::Request;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use weft_proto::ClusterId;
use weft_proto::object::{
    MessageFormat, Node, NodeState, Notification, NotificationStatus, Object, PeerPath, Receiver,
    Service, UpdateState, UpdateStatus,
};
use weft_proto::spec::{Availability, STACK_LABEL, TaskSpec};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

/// Long after the nodes of fixtures became ready.
const NOW_MS: i64 = 3_600_000;

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_millis(NOW_MS + seconds * 1_000)
}

fn ops() -> Receiver {
    Receiver {
        name: fixture::name("ops"),
        format: MessageFormat::Json,
        stack: None,
        heartbeat: None,
        delay: DELAY,
        open: BTreeMap::new(),
        outbox: Vec::new(),
        failure: None,
    }
}

/// Returns the problems that a receiver of this stack, or of the cluster, would hear of.
fn reported(objects: Vec<Object>, stack: Option<&str>) -> Vec<Problem> {
    let stack = stack.map(fixture::name);
    let mut found = problems(&fixture::state(objects), at(0));
    found.retain(|problem| !problem.inhibited && problem.concerns(stack.as_ref()));
    found
}

fn titles(objects: Vec<Object>, stack: Option<&str>) -> Vec<String> {
    reported(objects, stack).into_iter().map(|problem| problem.title).collect()
}

fn node_in(state: NodeState, since: Timestamp) -> Node {
    let mut node = fixture::node(1);
    (node.status.state, node.status.since) = (state, since);
    node
}

/// A node with 30 services of stack `shop`, whose tasks nothing has replaced.
fn with_lost_services(node: &Node) -> Vec<Object> {
    let mut objects: Vec<Object> = vec![node.clone().into()];
    for n in 1..=30_u8 {
        let mut service = fixture::service(n, 1);
        service.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
        let task = fixture::task(n.into(), &service).on(node).state(TaskState::Running);
        objects.push(service.into());
        objects.push(task.desired(DesiredState::Shutdown).into());
    }
    objects
}

/// Three failed tasks of the first replica, and one that runs for the moment.
fn crash_loop(service: &Service, node: &Node) -> Vec<Object> {
    let running = fixture::task(9, service).on(node).state(TaskState::Running);
    let mut objects: Vec<Object> =
        vec![node.clone().into(), service.clone().into(), running.into()];
    for n in 1..=3 {
        let mut task = fixture::task(n, service).on(node).state(TaskState::Failed).at(NOW_MS);
        task.status.error = "exit code 1\nResolved: nothing".to_owned();
        objects.push(task.desired(DesiredState::Shutdown).into());
    }
    objects
}

#[test]
fn a_dead_node_and_its_services_are_one_problem() {
    let objects = with_lost_services(&node_in(NodeState::Down, at(0)));
    let found = reported(objects.clone(), None);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0].title, "Node n1 is down");
    assert!(found[0].text.contains("30 services lack tasks"), "{found:?}");
    let of_shop = titles(objects.clone(), Some("shop"));
    assert_eq!(of_shop, ["Stack shop lacks tasks because node n1 is down"]);
    assert!(titles(objects, Some("bank")).is_empty());
}

#[test]
fn services_get_time_to_start_on_a_node_that_is_back() {
    let back_for = |seconds: i64| {
        titles(with_lost_services(&node_in(NodeState::Ready, at(-seconds))), None).len()
    };
    assert_eq!((back_for(120), back_for(600)), (0, 30));
}

#[test]
fn a_drained_worker_may_be_down_unless_services_wait_for_it() {
    let mut node = node_in(NodeState::Down, at(0));
    node.spec.availability = Availability::Drain;
    assert!(titles(vec![node.clone().into()], None).is_empty());
    assert_eq!(titles(with_lost_services(&node), None), ["Node n1 is down"]);
}

#[test]
fn a_service_that_keeps_crashing_is_failing_even_while_it_runs() {
    let found = reported(crash_loop(&fixture::service(1, 1), &fixture::node(1)), None);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0].title, "Service svc1 is failing");
    assert!(found[0].text.contains("exit code 1 Resolved: nothing"), "{found:?}");
}

#[test]
fn a_stopped_service_lacks_nothing() {
    let mut service = fixture::service(1, 2);
    assert_eq!(titles(vec![service.clone().into()], None), ["Service svc1 lacks tasks"]);
    service.stopped = true;
    assert!(titles(vec![service.into()], None).is_empty());
}

#[test]
fn a_paused_update_and_its_failing_tasks_are_one_problem() {
    let (node, mut service) = (fixture::node(1), fixture::service(1, 2));
    let old = fixture::task(8, &service).slot(2).on(&node).state(TaskState::Running);
    service.spec.task = TaskSpec::of(["false"]).into();
    service.update = Some(UpdateStatus {
        state: UpdateState::Paused,
        started: at(-10),
        ended: Some(at(0)),
        message: String::new(),
        restart_from: None,
    });
    let mut objects = crash_loop(&service, &node);
    assert_eq!(titles(objects.clone(), None), ["Service svc1 is failing"]);
    objects.push(old.into());
    assert_eq!(titles(objects, None), ["The update of service svc1 is paused"]);
}

#[test]
fn a_manager_that_does_not_vote_is_a_problem_although_its_node_is_ready() {
    let mut node = fixture::node(1);
    let condition = weft_proto::object::NodeCondition::ManagerUnreachable;
    node.status.conditions.insert(condition, Timestamp::default());
    assert_eq!(titles(vec![node.into()], None), ["Node n1 is a manager, but does not vote"]);
}

#[test]
fn full_disks_and_blocked_paths_are_problems_of_the_cluster_only() {
    let (mut one, two) = (fixture::node(1), fixture::node(2));
    one.description.disk_nearly_full = true;
    one.description.peer_paths.insert(two.id, PeerPath::Unreachable);
    let objects: Vec<Object> = vec![one.into(), two.into()];
    let found = titles(objects.clone(), None);
    assert_eq!(found.len(), 2, "{found:?}");
    assert_eq!(found[0], "Node n1 has a nearly full disk");
    assert!(found[1].contains("cannot reach"), "{found:?}");
    assert!(titles(objects, Some("shop")).is_empty());
}

fn problem(n: usize) -> Problem {
    Problem::new(format!("service/{n}"), &format!("problem {n}"), &[])
}

/// Lets the leader look at these problems at each of the times. Returns the length of the outbox.
fn look(
    receiver: &mut Receiver,
    timeline: &mut Timeline,
    found: &[Problem],
    times: &[i64],
) -> usize {
    for now in times.iter().copied().map(at) {
        timeline.observe(found.to_vec(), now);
        let mut count = receiver.outbox.len();
        let mut new_id = || {
            count += 1;
            count.to_string()
        };
        if let Some(next) = enqueue(receiver, timeline, now, &mut new_id) {
            *receiver = next;
        }
    }
    receiver.outbox.len()
}

#[test]
fn a_problem_is_reported_once_after_a_minute_and_once_when_it_has_been_over_for_one() {
    let (receiver, timeline) = (&mut ops(), &mut Timeline::new(at(0)));
    let found = [problem(1)];
    assert_eq!(look(receiver, timeline, &found, &[0, 55]), 0);
    assert_eq!(look(receiver, timeline, &[], &[60]), 0);
    assert_eq!(look(receiver, timeline, &found, &[65, 120]), 0, "it starts anew");
    assert_eq!(look(receiver, timeline, &found, &[125, 500]), 1);
    assert_eq!(look(receiver, timeline, &[], &[505, 555]), 1);
    assert_eq!(look(receiver, timeline, &[problem(1).inhibited_if(true)], &[560, 700]), 1);
    assert_eq!(look(receiver, timeline, &[], &[760, 2_000]), 2);
    let told: Vec<_> = receiver.outbox.iter().map(|it| (it.status, it.at)).collect();
    let (began, ended) = (NotificationStatus::Problem, NotificationStatus::Resolved);
    assert_eq!(told, [(began, at(65)), (ended, at(700))]);
}

#[test]
fn a_new_leader_repeats_nothing_and_reports_the_end() {
    let receiver = &mut ops();
    assert_eq!(look(receiver, &mut Timeline::new(at(0)), &[problem(1)], &[0, 60]), 1);
    assert_eq!(look(receiver, &mut Timeline::new(at(70)), &[problem(1)], &[70, 200]), 1);
    let third = &mut Timeline::new(at(300));
    assert_eq!(look(receiver, third, &[], &[300]), 1);
    assert_eq!(look(receiver, third, &[], &[360]), 2);
}

#[test]
fn a_full_outbox_takes_further_problems_when_it_has_room() {
    let (receiver, timeline) = (&mut ops(), &mut Timeline::new(at(0)));
    let found: Vec<Problem> = (0..MAX_WAITING + 5).map(problem).collect();
    assert_eq!(look(receiver, timeline, &found, &[0, 60, 120]), MAX_WAITING);
    receiver.outbox.clear();
    assert_eq!(look(receiver, timeline, &found, &[125]), 5);
}

#[test]
fn retries_back_off_and_only_the_first_failure_is_written() {
    let mut receiver = ops();
    look(&mut receiver, &mut Timeline::new(at(0)), &[problem(1), problem(2)], &[0, 60]);
    let attempt = |receiver: &Receiver, error: &str, now: i64| {
        record_attempt(receiver, at(60), "1", &Err(error.to_owned()), at(now))
    };
    let failing = attempt(&receiver, "refused", 60).unwrap();
    assert_eq!(attempt(&failing, "timed out", 70), None);
    assert_eq!(attempt(&failing, "refused", 900), None);
    let later = attempt(&failing, "timed out", 900).unwrap().failure.unwrap();
    assert_eq!((later.since, later.error.as_str()), (at(60), "timed out"));
    let sent = record_attempt(&failing, at(60), "1", &Ok(()), at(70)).unwrap();
    assert_eq!((sent.outbox.len(), sent.outbox[0].id.as_str()), (1, "2"));
    assert_eq!(sent.failure, None);
    assert_eq!([0, 1, 5, 6, u32::MAX].map(|n| retry_delay(n).as_secs()), [1, 2, 32, 60, 60]);
}

fn webhook(format: MessageFormat) -> Webhook {
    let (id, receiver) = (fixture::secret_or_config_id(1), Receiver { format, ..ops() });
    let secret = new_secret(id, receiver, "https://hunter2.test/hook").unwrap();
    Webhook::of(&secret, ClusterId::from_entropy(1)).unwrap()
}

fn request(format: MessageFormat, title: &str, text: &str) -> Request<Vec<u8>> {
    let message = Notification {
        id: "m1".to_owned(),
        status: NotificationStatus::Problem,
        key: "service/1".to_owned(),
        title: title.to_owned(),
        text: text.to_owned(),
        at: at(0),
    };
    webhook(format).request(&message).unwrap()
}

fn body(format: MessageFormat, text: &str) -> Value {
    serde_json::from_slice(request(format, "Title", text).body()).unwrap()
}

#[test]
fn json_has_the_id_the_cause_and_the_time() {
    let body = body(MessageFormat::Json, "\"why\"");
    for (field, value) in [
        ("id", "m1"),
        ("status", "problem"),
        ("cause", "service"),
        ("text", "\"why\""),
        ("time", "1970-01-01T01:00:00Z"),
    ] {
        assert_eq!(body[field], value);
    }
}

#[test]
fn text_mentions_nobody_and_formats_nothing() {
    let slack = body(MessageFormat::Slack, "<!channel> & *b*");
    assert!(slack["text"].as_str().unwrap().contains("&lt;!channel&gt; &amp; *b*"), "{slack}");
    assert_eq!(slack["mrkdwn"], false);
    let discord = body(MessageFormat::Discord, r"@everyone [a](b) \*");
    let content = discord["content"].as_str().unwrap();
    assert!(content.contains(r"\@everyone \[a\]\(b\) \\\*"), "{content}");
    assert_eq!(discord["allowed_mentions"], json!({ "parse": [] }));
}

#[test]
fn a_title_cannot_add_headers_for_ntfy() {
    let header = |title: &str| request(MessageFormat::Ntfy, title, "").headers()["x-title"].clone();
    assert_eq!(header("Node n1 is down"), "Node n1 is down");
    assert_eq!(header("ä"), "=?UTF-8?B?w6Q=?=");
    for title in ["a\r\nX-Email: a@b.test", "=?UTF-8?Q?a?="] {
        assert!(header(title).to_str().unwrap().starts_with("=?UTF-8?B?"), "{title}");
    }
}

#[test]
fn long_text_is_cut_to_the_limit_of_each_service_between_escapes() {
    let slack = body(MessageFormat::Slack, &"<".repeat(9_000));
    let slack = slack["text"].as_str().unwrap();
    assert!(slack.len() <= 4_000 && slack.ends_with("&lt;..."), "{slack}");
    let discord = body(MessageFormat::Discord, &"*".repeat(9_000));
    let discord = discord["content"].as_str().unwrap();
    assert!(discord.len() <= 2_000 && discord.ends_with(r"\*..."), "{discord}");
    let ntfy = request(MessageFormat::Ntfy, "Title", &"ä".repeat(9_000)).into_body();
    assert!(String::from_utf8(ntfy).unwrap().len() <= 4_096);
}

#[test]
fn errors_do_not_name_the_host() {
    let error = webhook(MessageFormat::Json).redact("not valid for name \"hunter2.test\"");
    assert_eq!(error, "not valid for name \"HOST\"");
}
