//! The daemon asks for probes, and for samples of requests.

use super::fixture::{TestRouter, get, task, until};
use crate::fixture::service;
use prost::Message;
use tokio::net::UnixStream;
use weft_proto::assignment::Assignment;
use weft_proto::{TaskId, wire};

async fn samples(router: &TestRouter, probes: Vec<wire::Probe>) -> Vec<wire::RequestSample> {
    let query = wire::SampleQuery { services: vec!["s1".to_owned()], probes, ..Default::default() };
    let stream = UnixStream::connect(router.dir().join("metrics.sock")).await.unwrap();
    let request = http::Request::post("/samples").body(query.encode_to_vec()).unwrap();
    let response = weft_http::exchange(stream, request, usize::MAX).await.unwrap();
    wire::RequestSamples::decode(response.body().as_slice()).unwrap().samples
}

#[tokio::test]
async fn a_probe_reaches_its_task_and_passes_no_guard() {
    let task_id = TaskId::from_entropy(7).to_string();
    for (allowed, expected) in [("0.0.0.0/0", (200, task_id.as_str())), ("127.0.0.0/8", (403, ""))]
    {
        let mut router = TestRouter::start().await;
        let port = task("one").await.to_string();
        let labels = [
            ("traefik.http.routers.r.rule", "Host(`a.test`)"),
            ("traefik.http.routers.r.middlewares", "m"),
            ("traefik.http.middlewares.m.ipallowlist.sourcerange", allowed),
            ("traefik.http.services.s.loadbalancer.server.port", &port),
        ];
        router
            .reset(vec![Assignment::HttpService(service(1, &labels, &Vec::from_iter(1..20)))])
            .await;
        get(router.settings.port, "a.test").await.unwrap();

        let probe = wire::Probe {
            service: "s1".to_owned(),
            endpoint: "GET /".to_owned(),
            url: "http://a.test/".to_owned(),
            task_id: task_id.clone(),
            count: 1,
            port: 0,
        };
        samples(&router, vec![probe]).await;
        until("it is answered", async || samples(&router, Vec::new()).await.len() > 1).await;

        let [visit, probe] = &samples(&router, Vec::new()).await[..] else {
            panic!("the probe counts as a visit")
        };
        assert_eq!((visit.endpoint.as_str(), visit.status, visit.is_probe), ("GET /x", 200, false));
        assert_eq!((probe.status, probe.task_id.as_str()), expected);
    }
}
