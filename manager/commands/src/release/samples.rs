//! Holds the samples of requests that the nodes have reported.

use std::collections::BTreeMap;
use std::time::Duration;
use weft_proto::object::{HttpEndpoint, ReleaseStep};
use weft_proto::stats::{CLIENT_GONE, REDIRECT_LOOP};
use weft_proto::time::Timestamp;
use weft_proto::{TaskId, wire};

/// One request.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    /// When it began.
    pub(super) at: Timestamp,
    pub(super) endpoint: HttpEndpoint,
    /// `None` if the router has answered itself, or a port has given no answer.
    pub(super) task: Option<TaskId>,
    pub(super) status: u16,
}

impl Sample {
    pub(super) fn is_error(&self) -> bool {
        self.status >= CLIENT_GONE
    }

    /// A task that asks for a login, or limits the rate, works.
    pub(super) fn is_rejected(&self) -> bool {
        self.task.is_some()
            && (400..CLIENT_GONE).contains(&self.status)
            && ![401, 429].contains(&self.status)
    }

    pub(super) fn describe(&self) -> String {
        let name = &self.endpoint.name;
        match self.status {
            CLIENT_GONE => format!("{name} gets no answer"),
            REDIRECT_LOOP => format!("{name} redirects in a loop"),
            status => format!("{name} gets status {status}"),
        }
    }
}

/// The samples of all nodes.
#[derive(Debug, Default)]
pub struct Traffic {
    /// When they were asked for.
    pub(super) at: Timestamp,
    /// By service, oldest first.
    samples: BTreeMap<String, Vec<Sample>>,
}

impl Traffic {
    /// Joins reports, each with the time of its arrival.
    pub fn read(reports: Vec<(Timestamp, wire::NodeStats)>, at: Timestamp) -> Traffic {
        let mut samples: BTreeMap<String, Vec<Sample>> = BTreeMap::new();
        for (arrived, report) in reports {
            for it in report.samples.into_iter().flat_map(|it| it.samples) {
                samples.entry(it.service).or_default().push(Sample {
                    at: arrived.before(Duration::from_millis(it.age_ms)),
                    endpoint: HttpEndpoint { is_probe: it.is_probe, name: it.endpoint },
                    task: it.task_id.parse().ok(),
                    status: u16::try_from(it.status).unwrap_or(u16::MAX),
                });
            }
        }
        samples.values_mut().for_each(|all| all.sort_by_key(|it| it.at));
        Traffic { at, samples }
    }

    pub(super) fn since(
        &self,
        step: &ReleaseStep,
        from: Timestamp,
    ) -> impl DoubleEndedIterator<Item = &Sample> {
        self.samples
            .get(step.spec.name.as_str())
            .into_iter()
            .flatten()
            .filter(move |it| it.at >= from)
    }
}
