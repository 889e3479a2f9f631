//! Runs the probes that the leader asks for, and keeps their outcomes.

use crate::samples::{Sample, Samples};
use crate::visit::{NoAnswer, Site, visit};
use http::Uri;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use weft_proto::stats::{CLIENT_GONE, PROBE_TIMEOUT};
use weft_proto::wire;

/// A series of requests ends after this long.
const SERIES_TIME: Duration = Duration::from_secs(1);
/// How long samples are kept after the last probe.
const KEPT: Duration = Duration::from_secs(300);

/// Sends probes, and keeps their outcomes.
#[derive(Debug, Default)]
pub struct Prober {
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
    /// Starts each probe, unless its last one still runs: a slow page must not get slower by them.
    pub fn start<S: Site>(&self, probes: impl IntoIterator<Item = (wire::Probe, S)>) {
        let mut probed = self.probed.lock();
        probed.retain(|_, it| it.started.elapsed() < KEPT);
        for (probe, site) in probes {
            let key = (probe.service.clone(), probe.endpoint.clone());
            if probed.get(&key).is_none_or(|it| it.series.is_finished()) {
                let samples = probed.remove(&key).map(|it| it.samples).unwrap_or_default();
                let series = tokio::spawn(series(site, probe, Arc::clone(&samples)));
                probed.insert(key, Probed { samples, series, started: Instant::now() });
            }
        }
    }

    /// Returns the outcomes of the probes of a service.
    pub fn samples(&self, service: &str) -> Vec<wire::RequestSample> {
        self.probed
            .lock()
            .range((service.to_owned(), String::new())..)
            .take_while(|((name, _), _)| name == service)
            .flat_map(|(_, it)| it.samples.lock().report(service, true))
            .collect()
    }
}

/// Sends the requests of a probe, one after the other.
pub(crate) async fn series<S: Site>(site: S, probe: wire::Probe, samples: Arc<Mutex<Samples>>) {
    let Ok(url) = probe.url.parse::<Uri>() else { return };
    let started = Instant::now();
    for _ in 0..probe.count {
        let began = Instant::now();
        let answer = timeout(PROBE_TIMEOUT, visit(&site, url.clone())).await;
        let (status, task) = match answer {
            Ok(Ok(answer)) => answer,
            Ok(Err(NoAnswer::Closed)) => (CLIENT_GONE, None),
            Ok(Err(NoAnswer::Unsent)) => return,
            Err(_) => (CLIENT_GONE, Some(site.task())),
        };
        samples.lock().push(Sample {
            ended: Instant::now(),
            duration: began.elapsed(),
            endpoint: probe.endpoint.clone(),
            task,
            status,
        });
        // A program that hangs up may not speak HTTP at all, and gets no burst of requests.
        if status == CLIENT_GONE || started.elapsed() > SERIES_TIME {
            return;
        }
    }
}
