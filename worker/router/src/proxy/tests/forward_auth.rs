//! Forward authentication.

use super::middlewares::{ask, routed};
use super::rig::*;
use crate::state::{Backend, State};
use http::{Method, Request};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use weft_proto::ServiceId;
use weft_routes::{Action, Context, Forward};

/// Admits requests with the cookie `session=1`. Answers others with 401 and the request it got.
async fn sso(request: Request<Incoming>) -> Reply {
    let admitted = request.headers().get("cookie").is_some_and(|cookie| cookie == "session=1");
    let mut reply = echo(request).await;
    *reply.status_mut() = if admitted { 200 } else { 401 }.try_into().unwrap();
    for (name, value) in [
        ("remote-user", "bob"),
        ("x-auth-role", "guest"),
        ("x-private", "1"),
        ("location", "/login"),
        ("set-cookie", "session=2; Path=/"),
        ("set-cookie", "other=1"),
    ] {
        reply.headers_mut().append(name, value.parse().unwrap());
    }
    reply
}

/// A service with the middleware `sso`, whose server is a service with some tasks.
struct Site {
    app: u16,
    address: String,
    used: &'static str,
    defined: Vec<(&'static str, &'static str)>,
    tasks: Vec<Arc<Backend>>,
}

impl Site {
    async fn new(port: u16) -> Self {
        Self {
            app: start(1, 0, false, echo).await,
            address: format!("http://auth:{port}/verify?rd=1"),
            used: "sso",
            defined: Vec::new(),
            tasks: vec![task(2)],
        }
    }

    async fn with(defined: &[(&'static str, &'static str)]) -> Self {
        Self { defined: defined.to_vec(), ..Self::new(start(2, 0, false, sso).await).await }
    }

    fn services(&self) -> Vec<Service> {
        let services = [("auth".to_owned(), ServiceId::from_entropy(0).to_string())].into();
        let address = [("sso.forwardauth.address", self.address.as_str())];
        let defined = [&self.defined[..], &address].concat();
        let context = Context { services, ..Context::default() };
        let auth = service(route("auth.io", Forward::to(1)), &self.tasks);
        [auth].into_iter().chain(routed(self.app, self.used, &defined, &context)).collect()
    }

    fn state(&self) -> State {
        state(self.services(), &[])
    }

    async fn rig(&self) -> Rig {
        Rig::new(self.services()).await
    }
}

fn signed_in() -> http::request::Builder {
    get("a.io", "/").header("cookie", "session=1")
}

#[test]
fn a_refusal_goes_to_the_client_and_the_server_sees_the_earlier_steps() {
    run(async {
        let mut site = Site::with(&[
            ("strip.stripprefix.prefixes", "/app"),
            ("key.headers.customrequestheaders.X-Key", "1"),
        ])
        .await;
        for (used, uri, key) in [("sso,strip,key", "/app/x?y", 0), ("strip,key,sso", "/x?y", 1)] {
            site.used = used;
            let request = get("a.io", "/app/x?y").method("POST").header("content-length", "0");
            let seen = ask(&site.rig().await, request).await;
            assert_eq!(seen.status, 401);
            assert!(seen.body.starts_with("GET /verify?rd=1 "), "{seen:?}");
            assert_eq!(seen.echoed("x-forwarded-uri"), [uri]);
            assert_eq!(seen.echoed("x-forwarded-method"), ["POST"]);
            assert_eq!(seen.echoed("x-forwarded-host"), ["a.io"]);
            assert_eq!((seen.echoed("x-key").len(), seen.echoed("content-length").len()), (key, 0));
            assert_eq!(seen.headers["location"], site.address.replace("/verify?rd=1", "/login"));
            assert_eq!(seen.headers.get_all("set-cookie").iter().count(), 2);
        }
    });
}

#[test]
fn options_shape_the_question_and_the_refusal() {
    run(async {
        let site = Site::with(&[
            ("sso.forwardauth.authRequestHeaders", "Accept"),
            ("sso.forwardauth.preserveRequestMethod", "true"),
            ("sso.forwardauth.preserveLocationHeader", "true"),
        ])
        .await;
        let seen = ask(&site.rig().await, signed_in().method("PUT").header("accept", "a/b")).await;
        assert!(seen.status == 401 && seen.body.starts_with("PUT /verify"), "{seen:?}");
        assert_eq!(seen.echoed("accept"), ["a/b"]);
        assert_eq!(seen.headers["location"], "/login");
        let site = Site::with(&[("sso.forwardauth.authSigninURL", "https://b.io/in")]).await;
        let seen = ask(&site.rig().await, get("a.io", "/")).await;
        assert_eq!(seen.status, 302);
        assert_eq!(seen.headers["location"], "https://b.io/in");
    });
}

#[test]
fn oauth2_proxys_sign_in_page_replaces_its_refusal() {
    run(async {
        let mut site = Site::with(&[
            ("page.errors.status", "401-403"),
            ("page.errors.service", "oauth-backend"),
            ("page.errors.query", "/oauth2/sign_in?rd={url}"),
            ("page.errors.statusRewrites.401", "302"),
        ])
        .await;
        site.used = "page,sso";
        site.address = site.address.replace("/verify", "/oauth2/auth");
        let rig = site.rig().await;
        let seen = ask(&rig, get("a.io", "/a?b&c")).await;
        let line = "GET /oauth2/sign_in?rd=http%3A%2F%2Fa.io%2Fa%3Fb%26c ";
        assert!(seen.status == 302 && seen.body.starts_with(line), "{seen:?}");
        assert_eq!(seen.echoed("host"), ["a.io"]);
        assert_eq!(seen.headers["location"], "/login");
        assert_eq!(ask(&rig, signed_in()).await.status, 200);
    });
}

#[test]
fn proxy_authorization_reaches_the_server_but_not_the_task() {
    run(async {
        let rig = Site::with(&[]).await.rig().await;
        let name = "proxy-authorization";
        assert_eq!(ask(&rig, get("a.io", "/").header(name, "a")).await.echoed(name), ["a"]);
        let seen = ask(&rig, signed_in().header(name, "a")).await;
        assert!(seen.status == 200 && seen.echoed(name).is_empty(), "{seen:?}");
    });
}

#[test]
fn only_a_trusted_proxy_describes_the_request_and_only_if_the_label_says_so() {
    run(async {
        for (trust, proxies, believed) in [
            ("true", &["127.0.0.0/8"][..], true),
            ("true", &[], false),
            ("false", &["127.0.0.0/8"], false),
        ] {
            let site = Site::with(&[("sso.forwardauth.trustForwardHeader", trust)]).await;
            let rig = Rig::with(state(site.services(), proxies), Default::default(), None).await;
            for (name, claimed, actual) in [
                ("x-forwarded-uri", "/public", "/admin"),
                ("x-forwarded-method", "OPTIONS", "GET"),
                ("x-forwarded-host", "public.io", "a.io"),
                ("x-forwarded-proto", "https", "http"),
            ] {
                let seen = ask(&rig, get("a.io", "/admin").header(name, claimed)).await;
                assert_eq!(seen.echoed(name), [if believed { claimed } else { actual }], "{trust}");
            }
        }
    });
}

#[test]
fn the_task_gets_the_servers_headers_and_never_the_clients_copies() {
    run(async {
        let site = Site::with(&[
            ("sso.forwardauth.authResponseHeaders", "Remote-User,Remote-Groups"),
            ("sso.forwardauth.authResponseHeadersRegex", "^X-Auth-"),
            ("sso.forwardauth.addAuthCookiesToResponse", "session"),
        ])
        .await;
        let mut request = signed_in().header("connection", "remote-user, x-auth-role");
        for name in ["remote-user", "remote_user", "remote-groups", "x-auth-id", "x_auth_role"] {
            request = request.header(name, "forged");
        }
        let rig = site.rig().await;
        let seen = ask(&rig, request).await;
        assert_eq!([seen.echoed("remote-user"), seen.echoed("x-auth-role")], [["bob"], ["guest"]]);
        assert!(!seen.body.contains("forged") && !seen.body.contains("x-private"), "{seen:?}");
        let cookies: Vec<_> = seen.headers.get_all("set-cookie").iter().collect();
        assert_eq!(cookies, ["session=2; Path=/"]);
        let post = signed_in().method("POST").body("upload".to_owned()).unwrap();
        assert!(body(rig.send(post).await).await.contains("\n\nupload\n"));
    });
}

#[test]
fn a_request_never_passes_without_a_whole_positive_answer() {
    run(async {
        for answer in [
            "",
            "nonsense\r\n\r\n",
            "HTTP/1.1 101 Switching Protocols\r\n\r\n",
            "HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\n",
            "HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nlarge",
        ] {
            let port = start_raw(2, 0, move |mut io, _| async move {
                read_head(&mut io).await;
                io.write_all(answer.as_bytes()).await.unwrap();
            });
            let mut site = Site::new(port.await).await;
            site.defined.push(("sso.forwardauth.maxResponseBodySize", "4"));
            assert_eq!(ask(&site.rig().await, signed_in()).await.status, 500, "{answer}");
        }
        let mut site = Site::with(&[]).await;
        for (tasks, why) in [(vec![], "no task"), (vec![task(3)], "cannot be reached")] {
            site.tasks = tasks;
            let seen = ask(&site.rig().await, signed_in()).await;
            assert!(seen.status == 500 && seen.body.contains(why), "{seen:?}");
        }
        let silent = start(2, 0, false, |_| std::future::pending()).await;
        let mut services = Site::new(silent).await.services();
        if let Action::Forward(forward) = &mut services[1].route.action {
            forward.timeouts.response = Duration::from_millis(1);
        }
        let seen = ask(&Rig::new(services).await, signed_in()).await;
        assert!(seen.status == 500 && seen.body.contains("in time"), "{seen:?}");
    });
}

#[test]
fn websockets_and_retries_are_guarded() {
    run(async {
        let mut site = Site::with(&[("sso.forwardauth.authResponseHeaders", "Remote-User")]).await;
        // Nothing listens at the addresses of tasks 3 and 4.
        site.tasks.push(task(3));
        let mut services = site.services();
        services[1].tasks.push(task(4));
        let rig = Rig::new(services).await;
        for _ in 0..20 {
            let seen = ask(&rig, signed_in().header("remote-user", "forged")).await;
            assert_eq!(seen.echoed("remote-user"), ["bob"]);
        }
        let upgrade = get("a.io", "/").header("connection", "upgrade");
        let seen = ask(&rig, upgrade.header("upgrade", "websocket")).await;
        assert!(seen.status == 401 && seen.echoed("upgrade").is_empty(), "{seen:?}");
        let mut client = rig.http2().await;
        // The first answer shows that the router's settings have arrived.
        let plain = || Request::get("http://a.io/").body(empty()).unwrap();
        assert_eq!(client.send_request(plain()).await.unwrap().status(), 401);
        let mut stream = plain();
        *stream.method_mut() = Method::CONNECT;
        stream.extensions_mut().insert(hyper::ext::Protocol::from_static("websocket"));
        assert_eq!(client.send_request(stream).await.unwrap().status(), 401);
    });
}

#[test]
fn a_call_is_an_open_request_and_survives_a_new_revision() {
    run(async {
        let (asked, answers) = (Rc::new(Semaphore::new(0)), Rc::new(Semaphore::new(0)));
        let gates = (asked.clone(), answers.clone());
        let port = start(2, 0, false, move |_| {
            let (asked, answers) = gates.clone();
            async move {
                asked.add_permits(1);
                answers.acquire().await.unwrap().forget();
                text("")
            }
        });
        let mut site = Site::new(port.await).await;
        let rig = site.rig().await;
        let server = site.tasks.remove(0);
        let remove_server = async {
            asked.acquire().await.unwrap().forget();
            assert_eq!(server.open.load(Ordering::SeqCst), 1);
            rig.state.store(Arc::new(site.state()));
            answers.add_permits(1);
        };
        let (seen, ()) = tokio::join!(ask(&rig, signed_in()), remove_server);
        assert_eq!((seen.status, server.open.load(Ordering::SeqCst)), (200, 0));
        assert_eq!(ask(&rig, signed_in()).await.status, 500);
    });
}

#[test]
fn a_server_outside_the_cluster_is_resolved_and_its_certificate_is_verified() {
    run(async {
        let key = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let secret = rustls::pki_types::PrivatePkcs8KeyDer::from(key.signing_key.serialize_der());
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![key.cert.der().clone()], secret.into());
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::task::spawn_local(async move {
            loop {
                let Ok(io) = acceptor.accept(listener.accept().await.unwrap().0).await else {
                    continue;
                };
                let service = hyper::service::service_fn(|request| async {
                    Ok::<_, std::convert::Infallible>(sso(request).await)
                });
                let http = hyper::server::conn::http1::Builder::new();
                tokio::task::spawn_local(http.serve_connection(TokioIo::new(io), service));
            }
        });
        let mut site = Site::new(port).await;
        site.address = format!("https://localhost:{port}");
        assert_eq!(ask(&site.rig().await, signed_in()).await.status, 500);
        site.defined.push(("sso.forwardauth.tls.insecureSkipVerify", "true"));
        let rig = site.rig().await;
        assert_eq!(ask(&rig, signed_in()).await.status, 200);
        assert_eq!(ask(&rig, get("a.io", "/")).await.status, 401);
    });
}
