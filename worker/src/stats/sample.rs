//! Defines what a node stores about one step, and how short steps add up to a long one. Pure.

use crate::stats::report::Span;
use crate::stats::responses;
use crate::stats::traffic::Traffic;
use crate::stats::volumes::{self, Size};
use prost::Message;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;
use weft_desired::Desired;
use weft_proto::stats::STEP;
use weft_proto::time::Timestamp;
use weft_proto::wire::{HttpTraffic, ResponseTimes};

/// Maximum number of services in a sample, at 40 to 64 bytes each. The largest ones stay.
pub(super) const MAX_SERVICES: usize = 1000;
/// Nano-CPUs that use one microsecond in each millisecond.
const NANO_PER_US_PER_MS: u64 = 1_000_000;

/// One step. This is a stored format.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Sample {
    /// The number of the step.
    #[prost(uint64, tag = "1")]
    pub(super) step: u64,
    /// For how much of the step the daemon ran.
    #[prost(uint64, tag = "2")]
    pub(super) measured_ms: u64,
    #[prost(message, required, tag = "3")]
    pub(super) machine: Amounts,
    /// By ID, since a name may pass to a service of another stack.
    #[prost(btree_map = "string, message", tag = "4")]
    pub(super) services: BTreeMap<String, Amounts>,
    /// By the ID of their service too.
    #[prost(btree_map = "string, message", tag = "20")]
    pub(super) responses: BTreeMap<String, ResponseTimes>,
    /// The most bytes in use on the file system of each directory.
    #[prost(btree_map = "string, uint64", tag = "5")]
    pub(super) disks: BTreeMap<String, u64>,
    /// By the name of a volume, or the path of a bind mount.
    #[prost(btree_map = "string, message", tag = "15")]
    pub(super) volumes: BTreeMap<String, Size>,
}

/// What the machine or a service used in a step.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Amounts {
    #[prost(uint64, tag = "1")]
    pub(super) cpu_us: u64,
    /// The highest reading.
    #[prost(uint64, tag = "2")]
    pub(super) memory_bytes: u64,
    #[prost(message, optional, tag = "3")]
    pub(super) traffic: Option<HttpTraffic>,
}

impl Sample {
    /// Measures the time between two readings, of which the second was taken at `end`.
    pub(super) fn between(
        (from, to): Span<'_>,
        end: Timestamp,
        traffic: Traffic,
        desired: &Desired,
    ) -> Self {
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or_default();
        let mut services: BTreeMap<String, Amounts> = BTreeMap::new();
        for (id, now) in &to.tasks {
            let Some(task) = desired.tasks.get(id) else { continue };
            // An old task without a reading was adopted, and has used its time long before.
            let is_new = end.since(task.meta.created_at) < STEP * 2;
            let before = from.task(*id).cpu.or(is_new.then_some(Duration::ZERO));
            let sum = services.entry(task.service.to_string()).or_default();
            sum.cpu_us +=
                now.cpu.zip(before).map_or(0, |(to, from)| micros(to.saturating_sub(from)));
            sum.memory_bytes += now.memory_bytes.unwrap_or(0);
        }
        for (id, traffic) in traffic {
            services.entry(id.to_string()).or_default().traffic = Some(traffic);
        }
        let measured_ms = micros(to.at.saturating_duration_since(from.at)) / 1000;
        let nano_cpus = to.cpu.since(from.cpu).unwrap_or(0);
        let machine = Amounts {
            cpu_us: nano_cpus.saturating_mul(measured_ms) / NANO_PER_US_PER_MS,
            memory_bytes: to.memory_bytes.unwrap_or(0),
            traffic: None,
        };
        let disks = to.disks.iter().map(|(dir, space)| (dir.clone(), space.used)).collect();
        Sample { step: 0, measured_ms, machine, services, disks, ..Sample::default() }
    }

    /// Adds another part of the step.
    pub(super) fn include(&mut self, part: &Sample) {
        self.measured_ms = self.measured_ms.saturating_add(part.measured_ms);
        self.machine.include(&part.machine);
        responses::include(&mut self.responses, &part.responses, MAX_SERVICES);
        volumes::include(&mut self.volumes, &part.volumes);
        for (id, amounts) in &part.services {
            self.services.entry(id.clone()).or_default().include(amounts);
        }
        for (dir, used) in &part.disks {
            let most = self.disks.entry(dir.clone()).or_default();
            *most = (*most).max(*used);
        }
        if self.services.len() > MAX_SERVICES {
            let mut all: Vec<_> = mem::take(&mut self.services).into_iter().collect();
            all.sort_by_key(|(_, it)| Reverse((it.memory_bytes, it.traffic.map(|it| it.requests))));
            self.services.extend(all.into_iter().take(MAX_SERVICES));
        }
    }

    /// Returns the mean use of CPU by the machine or one of the services.
    pub(super) fn nano_cpus(&self, of: &Amounts) -> u64 {
        of.cpu_us.saturating_mul(NANO_PER_US_PER_MS).checked_div(self.measured_ms).unwrap_or(0)
    }

    pub(super) fn into_traffic(self) -> Traffic {
        self.services
            .into_iter()
            .filter_map(|(id, it)| Some((id.parse().ok()?, it.traffic?)))
            .collect()
    }
}

impl Amounts {
    fn include(&mut self, part: &Amounts) {
        self.cpu_us = self.cpu_us.saturating_add(part.cpu_us);
        self.memory_bytes = self.memory_bytes.max(part.memory_bytes);
        self.traffic = self.traffic.into_iter().chain(part.traffic).reduce(HttpTraffic::plus);
    }
}
