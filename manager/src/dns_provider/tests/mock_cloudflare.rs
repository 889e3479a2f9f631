//! Responds as Cloudflare's API does for the zone `a.test`.

use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::net::TcpListener;

#[derive(Default)]
pub(super) struct Cloudflare {
    pub(super) records: Vec<Value>,
    pub(super) zone_lookups: usize,
    /// The methods of all changes.
    pub(super) writes: Vec<String>,
    /// A method, and the response that it gets for records instead of the right one.
    pub(super) fault: Option<(&'static str, u16, Value)>,
}

impl Cloudflare {
    /// Returns it with the value of `--acme-dns`.
    pub(super) async fn start() -> (Arc<Mutex<Self>>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let provider = format!("cloudflare:http://{}/v4", listener.local_addr().unwrap());
        let api = Arc::new(Mutex::new(Self::default()));
        let shared = Arc::clone(&api);
        tokio::spawn(async move {
            let respond = async |request: http::Request<Incoming>| {
                let (head, body) = request.into_parts();
                let body = serde_json::from_slice(&body.collect().await.unwrap().to_bytes());
                let (status, body) = shared.lock().respond(&head, body.unwrap_or_default());
                let mut response = http::Response::builder().status(status);
                if status == 429 {
                    response = response.header("retry-after", "300");
                }
                response.body(Full::new(bytes::Bytes::from(body.to_string())))
            };
            while let Ok((stream, _)) = listener.accept().await {
                let server = hyper::server::conn::http1::Builder::new();
                drop(server.serve_connection(TokioIo::new(stream), service_fn(&respond)).await);
            }
        });
        (api, provider)
    }

    fn respond(&mut self, head: &http::request::Parts, mut body: Value) -> (u16, Value) {
        if head.headers["authorization"] != "Bearer right" {
            let errors = json!([{ "code": 9109, "message": "Invalid access token" }]);
            return (403, json!({ "success": false, "errors": errors }));
        }
        let success = |result: Value| (200, json!({ "success": true, "result": result }));
        let (method, query) = (head.method.as_str(), head.uri.query().unwrap_or_default());
        if head.uri.path() == "/v4/zones" {
            self.zone_lookups += 1;
            return success(if query == "name=a.test" {
                json!([{ "id": "z" }])
            } else {
                json!([])
            });
        }
        if let Some((_, status, body)) = self.fault.clone().filter(|fault| fault.0 == method) {
            return (status, body);
        }
        let id = head.uri.path().strip_prefix("/v4/zones/z/dns_records").unwrap().trim_matches('/');
        match (method, self.records.iter().position(|it| it["id"] == id)) {
            ("GET", None) => {
                let filters = || query.split('&').filter_map(|it| it.split_once('='));
                let matches = |it: &&Value| filters().all(|(key, value)| it[key] == value);
                return success(self.records.iter().filter(matches).cloned().collect());
            }
            ("POST", None) => {
                body["id"] = json!(format!("r{}", self.writes.len()));
                self.records.push(body);
            }
            ("PATCH", Some(at)) => self.records[at]["ttl"] = body["ttl"].take(),
            ("DELETE", Some(at)) => drop(self.records.remove(at)),
            _ => return (404, json!({ "success": false })),
        }
        self.writes.push(method.to_owned());
        success(json!({}))
    }
}
