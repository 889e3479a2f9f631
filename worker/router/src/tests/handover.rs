//! A new process takes over from the previous one.

use super::fixture::{TestRouter, get, task, until};
use crate::fixture::service;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use weft_proto::assignment::Assignment;

#[tokio::test]
async fn no_connection_is_refused_or_reset_while_a_new_process_takes_over() {
    let port = task("one").await.to_string();
    let labels = [("weft.http.host", "a.test"), ("weft.http.port", &port)];
    let routes = || vec![Assignment::HttpService(service(1, &labels, &[1]))];
    let mut earlier = TestRouter::start().await;
    earlier.reset(routes()).await;

    let http = earlier.settings.port;
    let (answered, done) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
    let client = || {
        let (answered, done) = (Arc::clone(&answered), Arc::clone(&done));
        tokio::spawn(async move {
            while !done.load(Ordering::Relaxed) {
                let response = get(http, "a.test").await.expect("the connection works");
                assert!(response.contains(" 200 "), "{response}");
                answered.fetch_add(1, Ordering::Relaxed);
            }
        })
    };
    let clients: Vec<_> = (0..8).map(|_| client()).collect();
    let more = async || {
        let enough = answered.load(Ordering::Relaxed) + 200;
        until("clients get answers", async || {
            answered.load(Ordering::Relaxed) >= enough
                || clients.iter().any(|one| one.is_finished())
        })
        .await;
    };
    for _ in 0..3 {
        more().await;
        let mut next = earlier.next().await;
        // It has no routes yet, so the previous process keeps serving.
        more().await;
        next.reset(routes()).await;
        std::mem::replace(&mut earlier, next).ended().await;
    }
    more().await;
    done.store(true, Ordering::Relaxed);
    for client in clients {
        client.await.unwrap();
    }
    earlier.end().await;
}
