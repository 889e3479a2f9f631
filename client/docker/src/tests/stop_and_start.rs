//! Tests which requests for the container of a task hold and release it.

use super::*;
use crate::engine::{TaskContainer, TaskContainers, TaskHolder};
use axum::response::IntoResponse;
use serde_json::json;
use std::io;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use tokio::net::UnixListener;
use weft_proto::object::{ContainerId, ContainerStatus, Task};
use weft_proto::{TaskId, fixture};

/// A node with one task, which starts as soon as it is released, and its engine.
#[derive(Debug)]
struct Node {
    pid: AtomicU32,
    calls: Mutex<Vec<String>>,
}

impl Node {
    fn note(&self, call: &str) {
        self.calls.lock().unwrap().push(call.to_owned());
    }

    fn respond(&self, request: &Request<Body>) -> axum::response::Response {
        let verb = request.uri().path().rsplit('/').next().unwrap();
        if verb == "json" {
            let state = json!({ "Pid": self.pid.load(Ordering::SeqCst) });
            let config = json!({ "Labels": { "weft.task": "t" } });
            let details = json!({ "Id": container_id(), "State": state, "Config": config });
            return details.to_string().into_response();
        }
        let query = request.uri().query().unwrap_or_default();
        self.note(format!("{verb} {query}").trim());
        if query == "t=never" {
            return StatusCode::BAD_REQUEST.into_response();
        }
        if verb == "stop" {
            self.pid.store(0, Ordering::SeqCst);
        }
        StatusCode::NO_CONTENT.into_response()
    }
}

#[tonic::async_trait]
impl TaskHolder for Node {
    async fn hold(&self, _: TaskId) -> io::Result<()> {
        self.note("hold");
        Ok(())
    }

    fn release(&self, _: TaskId) {
        self.note("release");
        self.pid.store(8, Ordering::SeqCst);
    }

    fn cancel(&self, _: TaskId) {
        self.note("cancel");
    }
}

fn container_id() -> String {
    "c1".repeat(32)
}

/// Sends requests for the task's container, and returns the last status and what the node has got.
async fn after(iteration: u64, requests: &[&str]) -> (u16, String) {
    let node = Arc::new(Node { pid: AtomicU32::new(7), calls: Mutex::default() });
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("engine.sock");
    let (listener, served) = (UnixListener::bind(&socket).unwrap(), Arc::clone(&node));
    let engine = axum::Router::new()
        .fallback(move |request: Request<Body>| std::future::ready(served.respond(&request)));
    tokio::spawn(async move { axum::serve(listener, engine).await.unwrap() });

    let listed = Arc::clone(&node);
    let tasks = TaskContainers::new(move || {
        let id = ContainerId::new(container_id()).unwrap();
        vec![TaskContainer {
            container: ContainerStatus { id, pid: listed.pid.load(Ordering::SeqCst) },
            task: Task { iteration, ..fixture::task(1, &fixture::service(1, 1)) },
            networks: Vec::new(),
        }]
    });
    let cluster = two_nodes()
        .connect_with(Engine::new(move || Some(socket.clone())))
        .with_task_containers(tasks)
        .with_task_holder(node.clone());
    let mut status = 0;
    for request in requests {
        let path = format!("/containers/c1/{request}");
        status = call(&cluster, "POST", &path, "").await.status.as_u16();
    }
    let calls = node.calls.lock().unwrap().join(", ");
    (status, calls)
}

#[tokio::test]
async fn a_task_is_held_before_its_container_stops_and_released_by_the_start() {
    assert_eq!(after(0, &["stop?t=5"]).await, (204, "hold, stop t=5".to_owned()));
    assert_eq!(after(0, &["stop", "start"]).await, (204, "hold, stop, release".to_owned()));
    assert_eq!(after(0, &["restart?t=5"]).await, (204, "hold, stop t=5, release".to_owned()));
    assert_eq!(after(0, &["start"]).await, (304, String::new()));
}

#[tokio::test]
async fn a_refused_stop_a_signal_and_a_job_leave_no_hold() {
    let refused = (400, "hold, stop t=never, cancel".to_owned());
    assert_eq!(after(0, &["stop?t=never"]).await, refused);
    assert_eq!(after(0, &["kill?signal=HUP"]).await, (204, "kill signal=HUP".to_owned()));
    assert_eq!(after(1, &["stop"]).await, (204, "stop".to_owned()));
}
