//! Plays the routers, and the daemons that probe ports. The words of a task's command say how it answers.

use super::tasks::says;
use crate::release::probes::Queries;
use crate::release::samples::Traffic;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use weft_core::store::State;
use weft_proto::object::Task;
use weft_proto::time::Timestamp;
use weft_proto::wire;

#[derive(Default)]
pub(crate) struct Routers {
    pub(super) traffic: Arc<Traffic>,
    /// What visitors ask each task for, whenever the routers report.
    pub(crate) visited: Vec<&'static str>,
    /// The nodes send no probes to ports, as those of an earlier release.
    pub(crate) ignores_ports: bool,
    /// The URL and the task's port of each such probe that a node was asked for.
    pub(crate) probed_ports: BTreeSet<String>,
    samples: Vec<(Timestamp, wire::RequestSample)>,
}

fn running<'a>(state: &'a State, service: &str) -> Vec<&'a Task> {
    state
        .tasks()
        .map(AsRef::as_ref)
        .filter(|it| it.is_running() && it.service_name.as_str() == service)
        .collect()
}

fn status(state: &State, task: &Task, endpoint: &str, turn: usize, now: Timestamp) -> u32 {
    // Scrambled, so that it is in step with no order of requests.
    let chance = (turn * turn * 31 + turn * 17) % 101;
    if says(task, "proxy") {
        let behind = running(state, "app");
        return behind
            .get(turn % behind.len().max(1))
            .map_or(502, |it| status(state, it, endpoint, turn, now));
    }
    let age = now.since(task.status.at).as_secs();
    let rules = [
        ("5xx", true, 500),
        ("404", true, 404),
        ("hangs", true, 499),
        ("mute", true, 499),
        ("login", true, 401),
        ("half", chance < 50, 500),
        ("flaky", chance < 10, 500),
        ("warms", age < 8, 503),
        ("no-cart", endpoint == "GET /cart", 500),
    ];
    rules
        .iter()
        .find(|(word, applies, _)| *applies && says(task, word))
        .map_or(if endpoint == "GET /bug" { 500 } else { 200 }, |it| it.2)
}

impl Routers {
    pub(super) fn ask(
        &mut self,
        state: &State,
        queries: &Queries,
        now: Timestamp,
        hides_errors: bool,
    ) {
        let has_time_passed = self.samples.last().is_none_or(|(at, _)| *at < now);
        let port_probes = queries.values().flat_map(|it| &it.port_probes);
        self.probed_ports.extend(port_probes.map(|it| format!("{} {}", it.url, it.port)));
        let mut asked = BTreeSet::new();
        for service in queries.values().flat_map(|it| &it.services).filter(|it| asked.insert(*it)) {
            for task in running(state, service) {
                let task_id = task.id.to_string();
                // Only the node of a task probes its ports.
                let own =
                    task.node.and_then(|node| queries.get(&node)).filter(|_| !self.ignores_ports);
                let probes = queries
                    .values()
                    .flat_map(|it| &it.probes)
                    .chain(own.into_iter().flat_map(|it| &it.port_probes))
                    .filter(|it| it.task_id == task_id)
                    .map(|it| (it.endpoint.as_str(), true, it.count));
                // A port that hangs up gets one request, whose sample names no task.
                let is_mute = says(task, "mute");
                for (endpoint, is_probe, count) in probes
                    .chain(self.visited.iter().map(|it| (*it, false, 4)))
                    .filter(|_| has_time_passed)
                {
                    let count = if is_mute { 1 } else { count };
                    for _ in 0..count {
                        let status = if hides_errors {
                            200
                        } else {
                            status(state, task, endpoint, self.samples.len(), now)
                        };
                        self.samples.push((
                            now,
                            wire::RequestSample {
                                service: service.clone(),
                                endpoint: endpoint.to_owned(),
                                is_probe,
                                task_id: if is_mute { String::new() } else { task_id.clone() },
                                status,
                                age_ms: 0,
                            },
                        ));
                    }
                }
            }
        }
        let recent = self.samples.iter().filter(|(at, _)| now.since(*at) < Duration::from_secs(40));
        let samples = recent
            .map(|(at, it)| wire::RequestSample {
                age_ms: now.since(*at).as_millis().try_into().unwrap(),
                ..it.clone()
            })
            .collect();
        let samples = Some(wire::RequestSamples { samples });
        let report = wire::NodeStats { samples, ..Default::default() };
        self.traffic = Arc::new(Traffic::read(vec![(now, report)], now));
    }
}
