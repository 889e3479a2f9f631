//! The error pages that clients get when no task responds.

use super::rig::*;
use http::Request;
use std::time::Duration;
use weft_routes::Forward;

#[test]
fn each_failure_has_its_status_and_names_the_service() {
    run(async {
        let silent = start_raw(1, 0, |mut io, _| async move {
            read_head(&mut io).await;
            std::future::pending().await
        });
        let mut slow = Forward::to(silent.await);
        slow.timeouts.response = Duration::from_millis(100);
        let garbage = start_raw(1, 0, |mut io, _| async move {
            read_head(&mut io).await;
            tokio::io::AsyncWriteExt::write_all(&mut io, b"SSH-2.0\r\n\r\n").await.unwrap();
        });
        let garbage = Forward::to(garbage.await);
        // Nothing listens there: the port was free a moment ago.
        let free = tokio::net::TcpListener::bind("127.0.0.9:0").await.unwrap();
        let refused = Forward::to(free.local_addr().unwrap().port());
        drop(free);
        let rig = Rig::new(vec![
            service(route("slow.io", slow), &[task(1)]),
            service(route("garbage.io", garbage), &[task(1)]),
            service(route("refused.io", refused.clone()), &[task(9)]),
            service(route("none.io", refused), &[]),
        ])
        .await;
        for (host, status, text) in [
            ("slow.io", 504, "web did not respond in time"),
            ("garbage.io", 502, "What web sent is not valid HTTP"),
            ("refused.io", 502, "No task of web could be reached"),
            ("none.io", 503, "No task of web is accepting requests"),
            ("other.io", 404, "No service has a route for this address at other.io"),
        ] {
            let response = rig.send(get(host, "/").body(empty()).unwrap()).await;
            assert_eq!(response.status(), status, "{host}");
            assert_eq!(response.headers()["content-type"], "text/plain; charset=utf-8");
            let page = body(response).await;
            assert!(page.contains(text) && !page.contains("127.0.0"), "{page}");
        }
    });
}

#[test]
fn browsers_api_clients_and_grpc_clients_get_their_own_format() {
    run(async {
        let rig = Rig::new(vec![]).await;
        for (accept, kind, begin) in [
            ("text/html,*/*", "text/html; charset=utf-8", "<!doctype html>"),
            ("application/json", "application/problem+json", "{\"status\":404,"),
            ("*/*", "text/plain; charset=utf-8", "404: Nothing is served here\n"),
        ] {
            let request = get("a.io", "/").header("accept", accept);
            let response = rig.send(request.body(empty()).unwrap()).await;
            assert_eq!(response.headers()["content-type"], kind);
            assert!(body(response).await.starts_with(begin));
        }
        let mut client = rig.http2().await;
        let request = Request::post("http://a.io/x/Y").header("content-type", "application/grpc");
        let response = client.send_request(request.body(empty()).unwrap()).await.unwrap();
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers()["grpc-status"], "12");
    });
}
