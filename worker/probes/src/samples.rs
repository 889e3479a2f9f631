//! Keeps a sample of the latest requests to a service, by which releases are judged.

use std::collections::VecDeque;
use std::time::{Duration, Instant};
use weft_proto::{TaskId, wire};

/// With [`PER_SECOND`], they cover half a minute of a busy service: longer than errors must last.
const KEPT: usize = 256;
const PER_SECOND: usize = 8;
/// Maximum number of samples of visitors in a report, and of probes.
const MAX_REPORTED: usize = 8_000;

/// One request.
#[derive(Clone, Debug)]
pub struct Sample {
    /// When it ended.
    pub ended: Instant,
    /// How long it took.
    pub duration: Duration,
    /// What it asked for.
    pub endpoint: String,
    /// `None` if it has reached no task that answers.
    pub task: Option<TaskId>,
    /// Status of the answer.
    pub status: u16,
}

/// The latest samples, oldest first.
#[derive(Debug, Default)]
pub struct Samples(VecDeque<Sample>);

impl Samples {
    /// Checks whether a request that ends now is sampled.
    pub fn has_room(&self, now: Instant) -> bool {
        self.0
            .iter()
            .nth_back(PER_SECOND - 1)
            .is_none_or(|it| now - it.ended >= Duration::from_secs(1))
    }

    /// Adds a sample, in place of the oldest if there are enough.
    pub fn push(&mut self, sample: Sample) {
        if self.0.len() == KEPT {
            self.0.pop_front();
        }
        self.0.push_back(sample);
    }

    /// Returns them for the managers.
    pub fn report(&self, service: &str, is_probe: bool) -> Vec<wire::RequestSample> {
        let now = Instant::now();
        self.0
            .iter()
            .map(|it| wire::RequestSample {
                service: service.to_owned(),
                endpoint: it.endpoint.clone(),
                is_probe,
                task_id: it.task.map(|id| id.to_string()).unwrap_or_default(),
                status: it.status.into(),
                age_ms: u64::try_from((now - it.ended + it.duration).as_millis())
                    .unwrap_or(u64::MAX),
            })
            .collect()
    }
}

/// Returns as many of the samples of each service as fit into a report. Services without any take no
/// room, so a stack with thousands of routes leaves enough for those that are probed.
pub fn thin(
    services: impl IntoIterator<Item = Vec<wire::RequestSample>>,
) -> Vec<wire::RequestSample> {
    let sampled = Vec::from_iter(services.into_iter().filter(|samples| !samples.is_empty()));
    let limit = (MAX_REPORTED / sampled.len().max(1)).clamp(1, 2 * KEPT);
    let fitting = |samples: Vec<wire::RequestSample>| {
        let step = samples.len().div_ceil(limit);
        samples.into_iter().rev().step_by(step)
    };
    sampled.into_iter().flat_map(fitting).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_services_with_samples_share_a_report() {
        let reported = |busy: usize, quiet: usize| {
            let busy = std::iter::repeat_n(vec![wire::RequestSample::default(); 20], busy);
            thin(busy.chain(std::iter::repeat_n(Vec::new(), quiet))).len()
        };
        assert_eq!(reported(1, 5_000), 20);
        assert_eq!(reported(800, 0), MAX_REPORTED);
    }
}
