use super::*;
use crate::fake::FakeCluster;
use weft_proto::fixture::{self, TaskFixture};
use weft_proto::spec::Mode;

/// Keeps the last progress line.
struct Screen(String);

impl Observer for Screen {
    fn show(&mut self, progress: &Progress) {
        self.0 = progress.line();
    }

    fn show_error(&mut self, _reason: &str) {}
}

/// What the user gets to see of a wait.
struct Seen {
    ended: Result<(), String>,
    line: String,
    warnings: Vec<String>,
}

fn down_node() -> Node {
    let mut node = fixture::node(2);
    node.description.hostname = "n2".to_owned();
    node.status.state = NodeState::Down;
    node
}

/// Waits for `changed` in a cluster that has it as `now`, with `tasks` and a node that is down.
async fn wait(changed: &Service, intent: Intent, now: &Service, tasks: &[Task]) -> Seen {
    let services = vec![wire::ServiceListing { service: Some(now.into()), ..Default::default() }];
    let tasks = tasks.iter().map(wire::Task::from).collect();
    let nodes = vec![wire::Node::from(&down_node())];
    let fake = FakeCluster::default()
        .returns("ListServices", &wire::ListServicesResponse { services, ..Default::default() })
        .returns("ListTasks", &wire::ListTasksResponse { tasks, nodes, ..Default::default() })
        .returns("GetProgrammed", &wire::GetProgrammedResponse::default());
    let client = Client::new(fake.channel());
    let (mut screen, mut last) = (Screen(String::new()), Progress::default());
    let (goal, progressed) = (Goal::of(changed), AtomicBool::new(false));
    let ended = watch(&client, changed, &intent, goal, &mut screen, &mut last, &progressed).await;
    Seen { ended: ended.map_err(|it| it.to_string()), line: screen.0, warnings: last.warnings }
}

#[tokio::test]
async fn a_stop_fails_while_a_task_may_still_run_on_a_node_that_is_down() {
    let db = Service { stopped: true, ..fixture::service(1, 1) };
    let task = fixture::task(1, &db).on(&down_node());

    let seen = wait(&db, Intent::Stop, &db, &[task.clone().state(TaskState::Running)]).await;
    let error = seen.ended.unwrap_err();
    assert!(error.contains("may still run") && error.contains("svc1.1 on n2"), "{error}");
    assert_eq!(seen.line, "1 task stopping; n2 is down");

    let seen = wait(&db, Intent::Stop, &db, &[task.state(TaskState::Shutdown)]).await;
    assert_eq!((seen.ended, seen.line.as_str()), (Ok(()), "all tasks stopped"));
}

#[tokio::test]
async fn an_update_names_the_down_node_that_keeps_the_old_version() {
    let mut old = fixture::service(1, 1);
    old.spec.mode = Mode::Global;
    let task = fixture::task(1, &old).on(&down_node()).state(TaskState::Running);
    let mut new = old.clone();
    new.spec.task.env.push("NEW=1".to_owned());

    let seen = wait(&new, Intent::update(old), &new, &[task]).await;

    assert_eq!(seen.ended, Ok(()));
    assert!(seen.warnings.iter().any(|it| it.ends_with(" on n2")), "{:?}", seen.warnings);
}

#[tokio::test]
async fn a_restart_that_a_stop_has_overtaken_is_no_success() {
    let restarted = fixture::service(1, 1);
    let stopped = Service { stopped: true, ..restarted.clone() };
    let error = wait(&restarted, Intent::Run, &stopped, &[]).await.ended.unwrap_err();
    assert!(error.ends_with("superseded by a later one: it was stopped"), "{error}");
}
