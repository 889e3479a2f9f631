//! Keeps a sample of the latest requests to a service, by which releases are judged.

use std::collections::VecDeque;
use std::time::{Duration, Instant};
use weft_proto::{TaskId, wire};

/// With [`PER_SECOND`], they cover half a minute of a busy service: longer than errors must last.
pub(crate) const KEPT: usize = 256;
const PER_SECOND: usize = 8;
/// Later segments of a path, and longer ones, usually name one item.
const SEGMENTS: usize = 3;
const SEGMENT_MAX: usize = 16;

#[derive(Clone, Debug)]
pub(crate) struct Sample {
    pub(crate) ended: Instant,
    pub(crate) duration: Duration,
    pub(crate) endpoint: String,
    pub(crate) task: Option<TaskId>,
    pub(crate) status: u16,
}

/// Oldest first.
#[derive(Debug, Default)]
pub(crate) struct Samples(VecDeque<Sample>);

impl Samples {
    /// Checks whether a request that ends now is sampled.
    pub(crate) fn has_room(&self, now: Instant) -> bool {
        self.0
            .iter()
            .nth_back(PER_SECOND - 1)
            .is_none_or(|it| now - it.ended >= Duration::from_secs(1))
    }

    pub(crate) fn push(&mut self, sample: Sample) {
        if self.0.len() == KEPT {
            self.0.pop_front();
        }
        self.0.push_back(sample);
    }

    pub(crate) fn report(&self, service: &str, is_probe: bool) -> Vec<wire::RequestSample> {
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

/// Names what a request asks for, without the parts that may be IDs or tokens.
pub(crate) fn endpoint(method: &str, target: &str) -> String {
    let mut name = format!("{method:.8} ");
    for segment in target.split('?').next().unwrap_or_default().split('/').skip(1).take(SEGMENTS) {
        let is_word = segment.len() <= SEGMENT_MAX
            && segment.chars().all(|it| it.is_ascii_lowercase() || "-_.".contains(it));
        name.extend(["/", if is_word { segment } else { "*" }]);
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_has_no_ids_and_no_query() {
        for (target, name) in [
            ("/?key=secret", "GET /"),
            ("/orders/17/items/2", "GET /orders/*/items"),
            ("/reset/AbCdEf", "GET /reset/*"),
        ] {
            assert_eq!(endpoint("GET", target), name);
        }
    }
}
