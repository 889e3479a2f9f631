//! Requests pages through the router's own routes, so that a release can judge a site without visitors.
//!
//! A probe is an anonymous client on a connection in memory. So it passes no guard that a visitor
//! could not, and reaches nothing but the tasks of routes.

use crate::proxy::{ANSWERED_BY, Connection};
use crate::samples::{Sample, Samples};
use crate::threads::Loopback;
use http::header::{ACCEPT, HOST, LOCATION, USER_AGENT};
use http::{Request, Response, Uri};
use hyper::body::Incoming;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use weft_proto::stats::{CLIENT_GONE, PROBE_TIMEOUT, REDIRECT_LOOP};
use weft_proto::{TaskId, wire};

/// The dummy address of RFC 7600. Allowlists and applications trust loopback.
const CLIENT: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 8);
const MAX_REDIRECTS: usize = 8;
/// A series of requests ends after this long, and so does reading a body.
const SERIES_TIME: Duration = Duration::from_secs(1);
/// A body is read only so that the task logs no broken pipe.
const MAX_BODY: usize = 4 << 20;
/// How long samples are kept after the last probe.
const KEPT: Duration = Duration::from_secs(300);

/// Sends probes, and keeps their outcomes.
#[derive(Debug)]
pub(crate) struct Prober {
    loopback: Loopback,
    /// By service and endpoint.
    probed: Mutex<BTreeMap<(String, String), Probed>>,
}

#[derive(Debug)]
struct Probed {
    samples: Arc<Mutex<Samples>>,
    series: JoinHandle<()>,
    started: Instant,
}

impl Prober {
    pub(crate) fn new(loopback: Loopback) -> Self {
        Self { loopback, probed: Mutex::default() }
    }

    /// Starts a probe, unless the last one still runs: a slow page must not get slower by them.
    pub(crate) fn start(&self, probe: wire::Probe) {
        let mut probed = self.probed.lock();
        probed.retain(|_, it| it.started.elapsed() < KEPT);
        let key = (probe.service.clone(), probe.endpoint.clone());
        if probed.get(&key).is_none_or(|it| it.series.is_finished()) {
            let samples = probed.remove(&key).map(|it| it.samples).unwrap_or_default();
            let series = tokio::spawn(series(self.loopback.clone(), probe, Arc::clone(&samples)));
            probed.insert(key, Probed { samples, series, started: Instant::now() });
        }
    }

    pub(crate) fn samples(&self, service: &str) -> Vec<wire::RequestSample> {
        self.probed
            .lock()
            .iter()
            .filter(|((name, _), _)| name == service)
            .flat_map(|(_, it)| it.samples.lock().report(service, true))
            .collect()
    }
}

async fn series(loopback: Loopback, probe: wire::Probe, samples: Arc<Mutex<Samples>>) {
    let (Ok(url), Ok(preferred)) = (probe.url.parse::<Uri>(), probe.task_id.parse()) else {
        return;
    };
    let started = Instant::now();
    for _ in 0..probe.count {
        let began = Instant::now();
        let answer = timeout(PROBE_TIMEOUT, visit(&loopback, url.clone(), preferred)).await;
        let Some((status, task)) = answer.unwrap_or(Some((CLIENT_GONE, Some(preferred)))) else {
            return;
        };
        samples.lock().push(Sample {
            ended: Instant::now(),
            duration: began.elapsed(),
            endpoint: probe.endpoint.clone(),
            task,
            status,
        });
        if started.elapsed() > SERIES_TIME {
            return;
        }
    }
}

/// Follows the redirects within a host. Returns the last status, and unless that is the router's own,
/// the first task that has answered.
async fn visit(
    loopback: &Loopback,
    mut url: Uri,
    preferred: TaskId,
) -> Option<(u16, Option<TaskId>)> {
    let mut first = None;
    for _ in 0..=MAX_REDIRECTS {
        let response = get(loopback, &url, preferred).await?;
        let header = |name| response.headers().get(name).and_then(|it| it.to_str().ok());
        let task: Option<TaskId> = header(ANSWERED_BY).and_then(|id| id.parse().ok());
        let status = response.status();
        let next = header(LOCATION)
            .filter(|_| status.is_redirection())
            .and_then(|it| within_host(&url, it));
        first = first.or(task);
        drop(timeout(SERIES_TIME, weft_http::buffer(response, MAX_BODY)).await);
        match next {
            Some(next) => url = next,
            None => return Some((status.as_u16(), task.and(first))),
        }
    }
    Some((REDIRECT_LOOP, first))
}

fn within_host(url: &Uri, location: &str) -> Option<Uri> {
    let scheme = url.scheme()?;
    let next = match location.as_bytes() {
        [b'/', b'/', ..] => format!("{scheme}:{location}"),
        [b'/', ..] => format!("{scheme}://{}{location}", url.authority()?),
        _ => location.to_owned(),
    };
    next.parse().ok().filter(|next: &Uri| next.scheme().is_some() && next.host() == url.host())
}

async fn get(loopback: &Loopback, url: &Uri, preferred: TaskId) -> Option<Response<Incoming>> {
    let is_tls = url.scheme_str() == Some("https");
    let stream = loopback.connect(Connection {
        client: (CLIENT, 0).into(),
        local: (CLIENT, url.port_u16().unwrap_or(if is_tls { 443 } else { 80 })).into(),
        server_name: url.host().filter(|_| is_tls).map(str::to_owned),
        http2: false,
        probed: Some(preferred),
    })?;
    let request = Request::get(url.path_and_query()?.as_str())
        .header(HOST, url.authority()?.as_str())
        .header(USER_AGENT, "weft-probe")
        .header(ACCEPT, "text/html, */*");
    weft_http::send(stream, request.body(Vec::new()).ok()?).await.ok()
}
