//! Which requests are retried when a task closes the connection.

use super::rig::*;
use http::{Request, StatusCode};
use std::cell::RefCell;
use std::rc::Rc;
use tokio::io::AsyncWriteExt;
use weft_routes::Forward;

/// Starts a task whose first connection responds once and closes on the second request. Returns all
/// requests that it receives.
async fn flaky_task() -> (Rig, Rc<RefCell<Vec<String>>>) {
    let seen = Rc::new(RefCell::new(Vec::new()));
    let requests = seen.clone();
    let port = start_raw(1, 0, move |mut io, number| {
        let requests = requests.clone();
        async move {
            for answered in 0.. {
                let head = read_head(&mut io).await;
                let Some(line) = head.lines().next() else {
                    return;
                };
                requests.borrow_mut().push(format!("{number}: {line}"));
                if number == 0 && answered == 1 {
                    return;
                }
                respond_text(&mut io, "ok").await;
            }
        }
    });
    let route = route("a.io", Forward::to(port.await));
    (Rig::new(vec![service(route, &[task(1)])]).await, seen)
}

#[test]
fn an_idempotent_request_is_retried() {
    run(async {
        let (rig, seen) = flaky_task().await;
        for _ in 0..2 {
            let response = rig.send(get("a.io", "/").body(empty()).unwrap()).await;
            assert_eq!(body(response).await, "ok");
        }
        let expected = ["0: GET / HTTP/1.1", "0: GET / HTTP/1.1", "1: GET / HTTP/1.1"];
        assert_eq!(*seen.borrow(), expected);
    });
}

#[test]
fn a_non_idempotent_request_is_never_sent_twice() {
    run(async {
        let (rig, seen) = flaky_task().await;
        let post = || Request::post("/").header("host", "a.io").body(empty()).unwrap();
        assert_eq!(rig.send(post()).await.status(), StatusCode::OK);
        let lost = rig.send(post()).await;
        assert_eq!(lost.status(), StatusCode::BAD_GATEWAY);
        assert_eq!(*seen.borrow(), ["0: POST / HTTP/1.1", "0: POST / HTTP/1.1"]);
        let records = rig.records(2).await;
        assert!(records[1].ends_with("unreachable"), "{records:?}");
    });
}

#[test]
fn a_request_that_crashes_its_task_does_not_crash_them_all() {
    run(async {
        let request = Rc::new(RefCell::new(Vec::new()));
        let mut port = 0;
        for number in 1..=4 {
            let request = request.clone();
            port = start_raw(number, port, move |mut io, _| {
                let request = request.clone();
                async move {
                    read_head(&mut io).await;
                    request.borrow_mut().push(number);
                }
            })
            .await;
        }
        let tasks = [task(1), task(2), task(3), task(4)];
        let rig = Rig::new(vec![service(route("a.io", Forward::to(port)), &tasks)]).await;
        let lost = rig.send(get("a.io", "/").body(empty()).unwrap()).await;
        assert_eq!(lost.status(), StatusCode::BAD_GATEWAY);
        assert_eq!(request.borrow().len(), 2);
        assert_ne!(request.borrow()[0], request.borrow()[1]);
    });
}

#[test]
fn a_request_is_not_retried_once_its_response_has_started() {
    run(async {
        for half in [
            "content-length: 10\r\n\r\nhalf",
            "transfer-encoding: chunked\r\n\r\n4\r\nhalf\r\nno size\r\n",
        ] {
            let port = start_raw(1, 0, move |mut io, _| async move {
                read_head(&mut io).await;
                let half = format!("HTTP/1.1 200 OK\r\n{half}");
                io.write_all(half.as_bytes()).await.unwrap();
            });
            let route = route("a.io", Forward::to(port.await));
            let rig = Rig::new(vec![service(route, &[task(1)])]).await;
            let response = rig.raw(b"GET / HTTP/1.1\r\nhost: a.io\r\n\r\n").await;
            assert!(response.trim_end().ends_with("half"), "{response}");
            let records = rig.records(1).await;
            assert_eq!(records, ["200 web web.1 4 GET a.io/ broke-off"]);
        }
    });
}
