//! Holds the samples of requests that the routers have reported.

use std::collections::BTreeMap;
use std::time::Duration;
use weft_core::store::State;
use weft_proto::object::{HttpEndpoint, ReleaseStep};
use weft_proto::spec::stack_of;
use weft_proto::stats::{CLIENT_GONE, REDIRECT_LOOP};
use weft_proto::time::Timestamp;
use weft_proto::{TaskId, wire};

/// One request.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    /// When it began.
    pub(super) at: Timestamp,
    pub(super) endpoint: HttpEndpoint,
    /// `None` if the router has answered itself.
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

/// The samples of all routers.
#[derive(Debug, Default)]
pub struct Traffic {
    /// When they were asked for.
    pub(super) at: Timestamp,
    /// By service, oldest first.
    samples: BTreeMap<String, Vec<Sample>>,
}

impl Traffic {
    /// Joins reports, each with the time of its arrival.
    pub fn read(
        state: &State,
        reports: Vec<(Timestamp, wire::NodeStats)>,
        at: Timestamp,
    ) -> Traffic {
        let mut samples: BTreeMap<String, Vec<Sample>> = BTreeMap::new();
        for (arrived, report) in reports {
            let counted =
                report.task_traffic.iter().filter_map(|it| from_counts(state, it, arrived));
            for it in report.samples.into_iter().flat_map(|it| it.samples).chain(counted.flatten())
            {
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

/// A router of 0.4.0 only counts. Spreads its counts evenly over the time that the task has run.
fn from_counts(
    state: &State,
    counted: &wire::TaskTraffic,
    now: Timestamp,
) -> Option<Vec<wire::RequestSample>> {
    let task = state.task(counted.task_id.parse().ok()?)?;
    state.open_releases(stack_of(&state.service(task.service)?.spec.labels)?).first()?;
    let began = if task.is_running() { task.status.at } else { task.meta.created_at };
    let age_ms = u64::try_from(now.since(began).as_millis()).ok()?;
    let wire::HttpTraffic { requests, errors, .. } = counted.latest?;
    let count = requests.min(200);
    let errors_in = |first: u64| first.saturating_mul(errors) / requests;
    Some(
        (0..count)
            .map(|n| wire::RequestSample {
                service: task.service_name.to_string(),
                endpoint: "a request".to_owned(),
                is_probe: false,
                task_id: counted.task_id.clone(),
                status: if errors_in(n + 1) > errors_in(n) { 500 } else { 200 },
                age_ms: age_ms / count * n,
            })
            .collect(),
    )
}
