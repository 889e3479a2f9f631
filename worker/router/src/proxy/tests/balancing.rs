//! Load balancing, session affinity and the count of active requests.

use super::rig::*;
use http::{Request, StatusCode};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::Semaphore;
use weft_routes::{Balance, Forward, StickyCookie};

/// Starts tasks on the same port that respond with their number.
async fn numbered(count: u8) -> u16 {
    let mut port = 0;
    for number in 1..=count {
        let response = move |_| async move { text(number.to_string()) };
        port = start(number, port, false, response).await;
    }
    port
}

/// Sends requests and counts the responses per task.
async fn counted(rig: &Rig, host: &str, requests: usize) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for _ in 0..requests {
        let response = rig.send(get(host, "/").body(empty()).unwrap()).await;
        *counts.entry(body(response).await).or_default() += 1;
    }
    counts
}

#[test]
fn round_robin_spreads_requests_evenly() {
    run(async {
        let mut forward = Forward::to(numbered(3).await);
        forward.balance = Balance::RoundRobin;
        let tasks = [task(1), task(2), task(3)];
        let rig = Rig::new(vec![service(route("a.io", forward), &tasks)]).await;
        let counts = counted(&rig, "a.io", 30).await;
        assert!(counts.values().all(|count| *count == 10), "{counts:?}");
    });
}

#[test]
fn far_tasks_get_requests_only_of_sticky_routes_and_when_the_near_one_fails() {
    run(async {
        let port = numbered(2).await;
        let with_near = |host: &str, balance: Balance, near: u8| {
            let forward = Forward { balance, ..Forward::to(port) };
            let mut service = service(route(host, forward), &[task(1), task(near)]);
            service.far.insert(task(1).task);
            service
        };
        let rig = Rig::new(vec![
            with_near("near.io", Balance::RoundRobin, 2),
            with_near("sticky.io", Balance::ApplicationCookie("id".into()), 2),
            // Nothing listens at task 3.
            with_near("failed.io", Balance::RoundRobin, 3),
        ])
        .await;
        assert_eq!(counted(&rig, "near.io", 10).await["2"], 10);
        assert_eq!(counted(&rig, "sticky.io", 50).await.len(), 2);
        assert_eq!(counted(&rig, "failed.io", 1).await["1"], 1);
    });
}

#[test]
fn a_canary_gets_its_weight_or_a_share_by_task_count() {
    run(async {
        let port = numbered(3).await;
        let weighted = |weight| Forward { weight, ..Forward::to(port) };
        let mut services = vec![
            service(route("a.io", weighted(Some(9))), &[task(1), task(2)]),
            service(route("a.io", weighted(Some(1))), &[task(3)]),
            service(route("b.io", weighted(None)), &[task(1), task(2)]),
            service(route("b.io", weighted(None)), &[task(3)]),
        ];
        services[1].name = "canary";
        let rig = Rig::new(services).await;
        assert_eq!(counted(&rig, "a.io", 100).await["3"], 10);
        assert_eq!(counted(&rig, "b.io", 99).await["3"], 33);
        let canary = rig.records(199).await;
        let canary = canary.iter().filter(|line| line.starts_with("200 canary web.3"));
        assert_eq!(canary.count(), 10);
    });
}

#[test]
fn the_routers_cookie_pins_a_client_to_its_task() {
    run(async {
        let mut forward = Forward::to(numbered(3).await);
        forward.balance = Balance::RouterCookie(StickyCookie {
            name: "lb".into(),
            secure: false,
            http_only: true,
            same_site: None,
        });
        let tasks = [task(1), task(2), task(3)];
        let rig = Rig::new(vec![service(route("a.io", forward), &tasks)]).await;
        let first = rig.send(get("a.io", "/").body(empty()).unwrap()).await;
        let cookie = first.headers()["set-cookie"].to_str().unwrap();
        let cookie = String::from(cookie.split(';').next().unwrap());
        let number = body(first).await;
        for _ in 0..10 {
            let request = get("a.io", "/").header("cookie", &cookie);
            let response = rig.send(request.body(empty()).unwrap()).await;
            assert!(!response.headers().contains_key("set-cookie"));
            assert_eq!(body(response).await, number);
        }
    });
}

#[test]
fn an_application_session_stays_on_the_task_that_started_it() {
    run(async {
        let mut port = 0;
        for number in 1..=3 {
            let handler = move |request: Request<_>| async move {
                let mut reply = text(number.to_string());
                if request.uri() == "/login" {
                    let cookie = "session=42; Path=/".parse().unwrap();
                    reply.headers_mut().insert("set-cookie", cookie);
                }
                reply
            };
            port = start(number, port, false, handler).await;
        }
        let mut forward = Forward::to(port);
        forward.balance = Balance::ApplicationCookie("session".into());
        let tasks = [task(1), task(2), task(3)];
        let rig = Rig::new(vec![service(route("a.io", forward), &tasks)]).await;
        for _ in 0..10 {
            let login = rig.send(get("a.io", "/login").body(empty()).unwrap()).await;
            let cookies: Vec<&str> = login
                .headers()
                .get_all("set-cookie")
                .iter()
                .map(|cookie| cookie.to_str().unwrap().split(';').next().unwrap())
                .collect();
            assert_eq!(cookies.len(), 2);
            let request = get("a.io", "/").header("cookie", cookies.join("; "));
            let number = body(login).await;
            let response = rig.send(request.body(empty()).unwrap()).await;
            assert_eq!(body(response).await, number);
        }
        // A client that keeps only the application's cookie also sticks to one task.
        let mut numbers = Vec::new();
        for _ in 0..10 {
            let request = get("a.io", "/").header("cookie", "session=42");
            numbers.push(body(rig.send(request.body(empty()).unwrap()).await).await);
        }
        numbers.dedup();
        assert_eq!(numbers.len(), 1);
    });
}

#[test]
fn a_task_that_refuses_connections_is_skipped_without_losing_requests() {
    run(async {
        let port = numbered(2).await;
        let tasks = [task(1), task(2), task(3)];
        let rig = Rig::new(vec![service(route("a.io", Forward::to(port)), &tasks)]).await;
        let counts = counted(&rig, "a.io", 60).await;
        assert_eq!(counts.values().sum::<usize>(), 60, "{counts:?}");
        assert!(counts.len() == 2, "{counts:?}");
    });
}

#[test]
fn requests_count_as_active_until_their_last_byte() {
    run(async {
        let gate = Arc::new(Semaphore::new(0));
        let waiting = gate.clone();
        let response = move |_| {
            let gate = waiting.clone();
            async move {
                gate.acquire().await.unwrap().forget();
                text("done")
            }
        };
        let port = start(1, 0, false, response).await;
        let task = task(1);
        let route = route("a.io", Forward::to(port));
        let rig = Rig::new(vec![service(route, std::slice::from_ref(&task))]).await;
        let open = || task.open.load(Ordering::SeqCst);
        let mut client = rig.http1().await;
        let request = get("a.io", "/").body(empty()).unwrap();
        let response = tokio::task::spawn_local(client.send_request(request));
        while open() == 0 {
            tokio::task::yield_now().await;
        }
        assert_eq!(open(), 1);
        gate.add_permits(1);
        let response = response.await.unwrap().unwrap();
        assert_eq!(body(response).await, "done");
        assert_eq!(rig.records(1).await, ["200 web web.1 4 GET a.io/"]);
        assert_eq!(open(), 0);
        // The client disconnects early.
        let mut client = rig.http1().await;
        let request = get("a.io", "/").body(empty()).unwrap();
        let response = tokio::task::spawn_local(client.send_request(request));
        while open() == 0 {
            tokio::task::yield_now().await;
        }
        response.abort();
        drop(client);
        let records = rig.records(2).await;
        assert_eq!(records[1], "499 web web.1 0 GET a.io/ client-gone");
        assert_eq!(open(), 0);
    });
}

#[test]
fn a_route_change_applies_to_the_next_request() {
    run(async {
        let port = numbered(2).await;
        let with = |tasks: &[_]| {
            let route = route("a.io", Forward::to(port));
            state(vec![service(route, tasks)], &[])
        };
        let rig = Rig::with(with(&[task(1)]), Default::default(), None).await;
        let mut client = rig.http1().await;
        for (tasks, expected, status) in [
            (vec![task(1)], "1", StatusCode::OK),
            (vec![task(2)], "2", StatusCode::OK),
            (vec![], "503", StatusCode::SERVICE_UNAVAILABLE),
            (vec![task(1)], "1", StatusCode::OK),
        ] {
            rig.state.store(Arc::new(with(&tasks)));
            client.ready().await.unwrap();
            let request = get("a.io", "/").body(empty()).unwrap();
            let response = client.send_request(request).await.unwrap();
            assert_eq!(response.status(), status);
            assert!(body(response).await.starts_with(expected));
        }
    });
}
