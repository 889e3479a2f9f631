//! What tasks receive through routes from labels: schemes, forwarded headers, paths and timeouts.

use super::rig::*;
use crate::proxy::limits::Limits;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use weft_routes::Context;

type Labels<'a> = &'a [(&'a str, &'a str)];

const TRAEFIK: (&str, &str) = ("traefik.http.routers.app.rule", "Host(`a.io`)");
const WEFT: (&str, &str) = ("weft.http.host", "a.io");
const PROXY: &[&str] = &["127.0.0.0/8"];

fn services(labels: Labels<'_>, port: u16) -> Vec<Service> {
    let labels = labels.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
    let reading = weft_routes::read(&labels, &Context::with_ports(&[port]));
    assert_eq!(reading.problems, []);
    reading.routes.into_iter().map(|route| service(route, &[task(1)])).collect()
}

/// Starts a router whose tasks echo requests. With `tls`, it is called on its HTTPS port.
async fn router(labels: Labels<'_>, trusted: &[&str], tls: bool) -> Rig {
    let services = services(labels, start(1, 0, false, echo).await);
    Rig::with(state(services, trusted), Limits::default(), tls.then_some("a.io")).await
}

/// Returns the status and the body.
async fn ask(rig: &Rig, path: &str, headers: Labels<'_>) -> (u16, String) {
    let host = headers.iter().find(|(name, _)| *name == "host").map_or("a.io", |(_, host)| host);
    let others = headers.iter().filter(|(name, _)| *name != "host");
    let request =
        others.fold(get(host, path), |request, (name, value)| request.header(*name, *value));
    let response = rig.send(request.body(empty()).unwrap()).await;
    (response.status().as_u16(), body(response).await)
}

#[test]
fn behind_a_proxy_traefiks_routers_go_by_the_port_and_others_by_the_reported_scheme() {
    run(async {
        let web = [TRAEFIK, ("traefik.http.routers.app.entrypoints", "web")];
        let secure = [TRAEFIK, ("traefik.http.routers.app.tls", "true")];
        let only_https = ("weft.http.https-only", "true");
        let cases: [(Labels<'_>, bool, &str, u16); 9] = [
            (&[TRAEFIK], false, "https", 200),
            (&web, false, "https", 200),
            (&web, true, "http", 404),
            (&secure, true, "http", 200),
            (&secure, false, "https", 404),
            (&[WEFT, only_https], false, "https", 200),
            (&[WEFT, only_https], true, "http", 308),
            (&[TRAEFIK, only_https], false, "https", 200),
            (&[TRAEFIK, only_https], false, "http", 308),
        ];
        for (labels, tls, reported, status) in cases {
            let rig = router(labels, PROXY, tls).await;
            let answer = ask(&rig, "/", &[("x-forwarded-proto", reported)]).await;
            assert_eq!(answer.0, status, "{labels:?} {tls} {reported}");
        }
    });
}

#[test]
fn only_a_trusted_proxy_can_describe_the_original_request() {
    run(async {
        let names = ["port", "prefix", "uri", "method", "host", "tls-client-cert"];
        let names = names.map(|name| format!("x-forwarded-{name}"));
        let names = names.iter().map(String::as_str).chain(["x-real-ip"]);
        let claims: Vec<(&str, &str)> = names.map(|name| (name, "claim")).collect();
        for (trusted, kept) in [(&[][..], 0), (PROXY, claims.len())] {
            let (_, seen) = ask(&router(&[TRAEFIK], trusted, false).await, "/", &claims).await;
            assert_eq!(seen.matches("claim").count(), kept, "{seen}");
        }
    });
}

#[test]
fn forwarded_headers_have_traefiks_values() {
    run(async {
        let rig = router(&[TRAEFIK], PROXY, false).await;
        let cases: [(Labels<'_>, &str); 6] = [
            (&[], "x-forwarded-port: 80\n"),
            (&[("host", "a.io:8080")], "x-forwarded-port: 8080\n"),
            (&[("host", "a.io:81")], "x-forwarded-port: 81\n"),
            (&[("x-forwarded-proto", "https")], "x-forwarded-port: 443\n"),
            (&[("x-forwarded-for", "192.0.2.1")], "x-real-ip: 127.0.0.1\n"),
            (&[("connection", "upgrade"), ("upgrade", "websocket")], "x-forwarded-proto: ws\n"),
        ];
        for (headers, line) in cases {
            let (_, seen) = ask(&rig, "/", headers).await;
            assert!(seen.contains(line), "{headers:?} {seen}");
        }
        let own = ("traefik.http.services.s.loadbalancer.passhostheader", "false");
        let (_, seen) = ask(&router(&[TRAEFIK, own], &[], false).await, "/", &[]).await;
        assert!(seen.contains("\nhost: 127.0.0.1:") && seen.contains("-host: a.io\n"), "{seen}");
    });
}

#[test]
fn a_path_reaches_the_task_with_its_escapes_and_by_a_label_with_its_slashes() {
    run(async {
        let usual = router(&[WEFT], &[], false).await;
        let keeping = router(&[TRAEFIK, ("weft.http.keep-path", "true")], &[], false).await;
        for (sent, received) in [
            ("/join/%21abc%3Aex.com/%40u:ex.com", "/join/%21abc%3Aex.com/%40u:ex.com"),
            ("/files/.%2FREADME.md", "/files/.%2FREADME.md"),
            ("/files/..%2Fx;v=1", "/files/..%2Fx;v=1"),
            ("/bucket/dir//f", "/bucket/dir/f"),
            ("/a/./%7e%3a", "/a/~%3A"),
        ] {
            for (rig, path) in [(&usual, received), (&keeping, sent)] {
                let (_, seen) = ask(rig, sent, &[]).await;
                assert!(seen.starts_with(&format!("GET {path} ")), "{sent}: {seen}");
            }
        }
    });
}

#[test]
fn no_spelling_of_a_path_gets_past_the_guard_of_another_route() {
    run(async {
        let labels = [
            WEFT,
            ("weft.http.keep-path", "true"),
            ("weft.http.admin.host", "a.io"),
            ("weft.http.admin.path", "/admin"),
            ("weft.http.admin.users", "staff"),
            ("weft.http.open.host", "a.io"),
            ("weft.http.open.path", "/admin/@open,/@user"),
            ("weft.http.moved.host", "a.io"),
            ("weft.http.moved.path", "/moved"),
            ("weft.http.moved.rewrite", "/static"),
        ];
        let rig = router(&labels, &[], false).await;
        for (path, status) in [
            ("/%61dmin", 401),
            ("//admin", 401),
            ("/x/..%2Fadmin", 404),
            ("/x/..;/admin", 404),
            ("/x/..%5Cadmin", 404),
            ("/.%2Fadmin", 404),
            ("/admin%2F..%2Fx", 404),
            ("/moved/..%2Fmoved/x", 404),
            ("/admin/../x", 400),
            ("/x//../admin/..//../y", 400),
            ("/admin/%40open", 400),
            ("/admin/@open", 200),
            ("/%40user", 200),
        ] {
            assert_eq!(ask(&rig, path, &[]).await.0, status, "{path}");
        }
    });
}

#[test]
fn a_client_may_pause_for_as_long_as_its_route_allows() {
    const SIZE: usize = 30_000_000;
    run(async {
        let port = start(1, 0, false, |_| async { text(vec![b'x'; SIZE]) }).await;
        let labels = [
            WEFT,
            ("weft.http.client-timeout", "off"),
            ("weft.http.short.host", "short.io"),
            ("traefik.http.routers.app.rule", "Host(`traefik.io`)"),
        ];
        let limits = Limits { stall: Duration::from_millis(200), ..Limits::default() };
        let rig = Rig::with(state(services(&labels, port), &[]), limits, None).await;
        let begin = async |host: &str| {
            let mut io = TcpStream::connect(rig.addr).await.unwrap();
            let request = format!("GET / HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n");
            io.write_all(request.as_bytes()).await.unwrap();
            io.read_u8().await.unwrap();
            io
        };
        let patient = [begin("a.io").await, begin("traefik.io").await];
        // By the time that two later clients have been cut off, those would have been too.
        for count in 1..=2 {
            let _paused = begin("short.io").await;
            assert!(rig.records(count).await[count - 1].ends_with("short.io/ client-gone"));
        }
        for mut io in patient {
            assert!(io.read_to_end(&mut Vec::new()).await.unwrap() > SIZE);
        }
    });
}

#[test]
fn an_upload_times_out_by_its_route_although_the_response_may_take_much_longer() {
    run(async {
        let rig = router(&[TRAEFIK, ("weft.http.client-timeout", "100ms")], &[], false).await;
        let mut io = TcpStream::connect(rig.addr).await.unwrap();
        io.write_all(b"PUT / HTTP/1.1\r\nhost: a.io\r\ncontent-length: 9\r\n\r\nhalf")
            .await
            .unwrap();
        assert!(rig.records(1).await[0].starts_with("408 "));
    });
}
