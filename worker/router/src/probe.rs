//! Requests pages through the router's own routes, so that a release can judge a site without visitors.
//!
//! A probe is an anonymous client on a connection in memory. So it passes no guard that a visitor
//! could not, and reaches nothing but the tasks of routes.

use crate::proxy::{ANSWERED_BY, Connection};
use crate::threads::Loopback;
use http::{Request, Uri};
use std::net::Ipv4Addr;
use weft_probes::{Answer, NoAnswer, Prober, Site};
use weft_proto::{TaskId, wire};

/// The dummy address of RFC 7600. Allowlists and applications trust loopback.
const CLIENT: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 8);

/// Sends the probes of routes, and keeps their outcomes.
#[derive(Debug)]
pub(crate) struct RouteProber {
    loopback: Loopback,
    prober: Prober,
}

impl RouteProber {
    pub(crate) fn new(loopback: Loopback) -> Self {
        Self { loopback, prober: Prober::default() }
    }

    pub(crate) fn start(&self, probes: Vec<wire::Probe>) {
        self.prober.start(probes.into_iter().filter_map(|probe| {
            let preferred = probe.task_id.parse().ok()?;
            Some((probe, Routes { loopback: self.loopback.clone(), preferred }))
        }));
    }

    pub(crate) fn samples(&self, service: &str) -> Vec<wire::RequestSample> {
        self.prober.samples(service)
    }
}

struct Routes {
    loopback: Loopback,
    preferred: TaskId,
}

impl Site for Routes {
    fn task(&self) -> TaskId {
        self.preferred
    }

    fn contains(&self, _: &Uri, _: &Uri) -> bool {
        true
    }

    async fn send(&self, url: &Uri, request: Request<Vec<u8>>) -> Result<Answer, NoAnswer> {
        let is_tls = url.scheme_str() == Some("https");
        let stream = self.loopback.connect(Connection {
            client: (CLIENT, 0).into(),
            local: (CLIENT, url.port_u16().unwrap_or(if is_tls { 443 } else { 80 })).into(),
            server_name: url.host().filter(|_| is_tls).map(str::to_owned),
            http2: false,
            probed: Some(self.preferred),
        });
        // The router answers for a task that does not, so only a router that stops gives no answer.
        let stream = stream.ok_or(NoAnswer::Unsent)?;
        let response = weft_http::send(stream, request).await.map_err(|_| NoAnswer::Unsent)?;
        let task =
            response.headers().get(ANSWERED_BY).and_then(|id| id.to_str().ok()?.parse().ok());
        Ok(Answer { response, task })
    }
}
