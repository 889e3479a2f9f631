//! Plays rounds on a cluster, and checks it until it has settled after each.

use crate::data::actions::{self, Change};
use crate::data::docker_cluster::{DockerCluster, in_parallel};
use crate::data::model::{Model, Round, Service};
use crate::data::observation::Observation;
use crate::data::observer::Observer;
use crate::data::step::{NodeStep, Step};
use crate::data::violation::{Promise, Violation};
use crate::data::{liveness, safety};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

/// Pause between two observations. The records show what happens in between.
const PAUSE: Duration = Duration::from_millis(250);

/// Number of lines of the history that a report shows; its file has all.
const SHOWN_STEPS: usize = 25;

/// A cluster and its model.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) cluster: DockerCluster,
    pub(super) model: Model,
    /// The last observation.
    pub(super) seen: Observation,
    /// The steps so far, each with the ID of its service.
    pub(super) history: Vec<(Option<u32>, String)>,
    observer: Observer,
    /// Time that the cluster has to settle.
    timeout: Duration,
}

impl Session {
    pub(super) fn start(
        name: &str,
        weft: &Path,
        services: u32,
        timeout: Duration,
    ) -> anyhow::Result<Self> {
        Ok(Session {
            cluster: DockerCluster::start(name, weft, actions::import_images)?,
            model: Model::new(services),
            seen: Observation::default(),
            history: Vec::new(),
            observer: Observer::default(),
            timeout,
        })
    }

    /// Takes the steps of one round at once. Returns the services whose commands failed.
    pub(super) fn play(
        &mut self,
        node_step: Option<NodeStep>,
        choose: impl Fn(&Service, &Round, &Observation) -> Option<Step>,
    ) -> anyhow::Result<Vec<Violation>> {
        self.model.begin_round(node_step);
        let round = self.model.round;
        // The time is that of the daemons' logs.
        let stamp = format!("{} round {}", chrono::Utc::now().format("%T%.3f"), round.number);
        self.history.extend(node_step.map(|step| (None, format!("{stamp}: {step}"))));
        let mut changes = Vec::new();
        for service in &mut self.model.services {
            let Some(step) = choose(service, &round, &self.seen) else { continue };
            let before = service.clone();
            service.apply(&step, &round, &self.seen);
            self.history.push((Some(service.id), format!("{stamp}: {}: {step}", service.name())));
            changes.push(Change { step, before, after: service.clone() });
        }
        if let Some(step @ NodeStep { after: None, .. }) = node_step {
            actions::take_on_node(&mut self.cluster, step)?;
        }
        let results = in_parallel(&changes, |change| actions::take(&self.cluster, change));
        if let Some(step @ NodeStep { after: Some(delay), .. }) = node_step {
            thread::sleep(delay);
            actions::take_on_node(&mut self.cluster, step)?;
        }
        let failed = changes.iter().zip(results).filter_map(|(change, result)| {
            let text = format!("\"{}\" failed: {:#}", change.step, result.err()?);
            Some(Violation { promise: Promise::Liveness, service: Some(change.after.id), text })
        });
        Ok(failed.collect())
    }

    /// Observes the cluster until it has settled or has violated a promise.
    pub(super) fn settle(&mut self) -> anyhow::Result<Vec<Violation>> {
        let started = Instant::now();
        loop {
            thread::sleep(PAUSE);
            let is_late = started.elapsed() > self.timeout;
            self.seen = self.observer.observe(&self.cluster, &self.model)?;
            let violations = safety::check(&mut self.model, &self.seen);
            if !violations.is_empty() {
                return Ok(violations);
            }
            let outstanding = liveness::outstanding(&self.model, &self.seen);
            if outstanding.is_empty() || is_late {
                return Ok(outstanding);
            }
        }
    }

    /// Describes a violation, with the history, the tasks and the copies of its service.
    pub(super) fn report(&self, violation: &Violation) -> String {
        let mut lines = vec![format!("round {} {violation}", self.model.round.number)];
        let own = self.history.iter().filter(|(id, _)| id.is_none() || *id == violation.service);
        let steps: Vec<String> = own.map(|(_, line)| format!("  {line}")).collect();
        lines.extend_from_slice(&steps[steps.len().saturating_sub(SHOWN_STEPS)..]);
        let output = |line: &str| self.cluster.weft(line).unwrap_or_else(|it| format!("{it:#}"));
        let mut services = self.model.services.iter();
        let Some(service) = services.find(|it| Some(it.id) == violation.service) else {
            lines.push(output("node ls"));
            return lines.join("\n");
        };
        lines.push(format!("{:?}, host network: {}", service.storage, service.host_network));
        lines.push(output(&format!("service ps {}", service.name())));
        for it in service.containers(&self.seen) {
            lines.push(format!("container {} on {}: {}", it.name(), it.place.node, it.state));
        }
        for (slot, replica) in &service.slots {
            let Some(home) = &replica.home else { continue };
            lines.push(format!("slot {slot} should have {home}: {}", replica.records));
            let copies = self.seen.copies.iter().filter(|(place, _)| place.source == home.source);
            lines.extend(copies.map(|(place, records)| format!("  {place} has {records}")));
        }
        lines.join("\n")
    }

    /// Writes the history, the cluster's state and all logs to a directory.
    pub(super) fn keep(&self, dir: &Path) -> anyhow::Result<()> {
        self.cluster.keep_logs(dir)?;
        let history: Vec<&str> = self.history.iter().map(|(_, line)| line.as_str()).collect();
        fs::write(dir.join("history.txt"), history.join("\n") + "\n")?;
        let nodes = self.cluster.weft("node inspect n1 n2 n3");
        let nodes = nodes.unwrap_or_else(|error| format!("{error:#}"));
        Ok(fs::write(dir.join(format!("nodes-round-{}.json", self.model.round.number)), nodes)?)
    }
}
