//! Converts the releases of stacks.

use crate::convert::{ConvertError, field, try_from_wire};
use crate::object::{
    Answers, Baseline, HttpEndpoint, ReleaseSource, ReleaseStep, StackRelease, StepDependency,
};
use crate::spec::ServiceSpec;
use crate::time::Timestamp;
use crate::wire;
use std::time::Duration;

impl From<&StackRelease> for wire::StackRelease {
    fn from(release: &StackRelease) -> Self {
        let source = &release.source;
        wire::StackRelease {
            meta: Some(release.meta.into()),
            id: release.id.to_string(),
            stack: release.stack.to_string(),
            number: release.number,
            kind: release.kind.to_string(),
            restores: release.restores,
            author: field::shown_or_empty(source.author),
            author_name: source.author_name.clone(),
            at_ms: source.at.as_millis(),
            message: source.message.clone(),
            commit: source.commit.clone(),
            request_id: source.request_id.clone(),
            state: release.state.to_string(),
            closing: field::shown_or_empty(release.closing),
            reason: release.reason.clone(),
            started: release.started,
            canary: release.canary,
            prune: release.prune,
            force: release.force,
            unselected: release.unselected.iter().map(ToString::to_string).collect(),
            services: release.services.iter().map(wire_step).collect(),
            undo: release.undo.iter().map(wire_step).collect(),
        }
    }
}

pub(super) fn read(wire: wire::StackRelease) -> Result<StackRelease, ConvertError> {
    let unselected = field::list("unselected", wire.unselected, |name| field::parse("", &name))?;
    Ok(StackRelease {
        meta: wire.meta.unwrap_or_default().into(),
        id: field::parse("id", &wire.id)?,
        stack: field::parse("stack", &wire.stack)?,
        number: wire.number,
        kind: field::parse("kind", &wire.kind)?,
        restores: wire.restores,
        source: ReleaseSource {
            author: field::optional("author", &wire.author, field::parse)?,
            author_name: wire.author_name,
            at: Timestamp::from_millis(wire.at_ms),
            message: wire.message,
            commit: wire.commit,
            request_id: wire.request_id,
        },
        state: field::parse("state", &wire.state)?,
        closing: field::optional("closing", &wire.closing, field::parse)?,
        reason: wire.reason,
        started: wire.started,
        canary: wire.canary,
        prune: wire.prune,
        force: wire.force,
        unselected: unselected.into_iter().collect(),
        services: field::list("services", wire.services, read_step)?.into_iter().collect(),
        undo: field::list("undo", wire.undo, read_step)?.into_iter().collect(),
    })
}

try_from_wire!(StackRelease => StackRelease, read, "release");

fn wire_step(step: &ReleaseStep) -> wire::ReleaseStep {
    let unchanged = step.before.as_ref() == Some(&step.spec);
    let dependency = |it: &StepDependency| wire::StepDependency {
        service: it.service.to_string(),
        waits: it.waits,
        required: it.required,
    };
    wire::ReleaseStep {
        goal: step.goal.to_string(),
        spec: Some((&step.spec).into()),
        before: step.before.as_ref().filter(|_| !unchanged).map(Into::into),
        unchanged,
        service_id: step.id.to_string(),
        after: step.after.iter().map(dependency).collect(),
        awaited: step.awaited,
        keeps_digest: step.keeps_digest,
        keeps_replicas: step.keeps_replicas,
        keeps_network_order: step.keeps_network_order,
        keeps_versions: step.keeps_versions.iter().map(ToString::to_string).collect(),
        rolls_back: step.rolls_back,
        one_shot: step.one_shot,
        stopped: step.stopped,
        unproven_before: step.unproven_before,
        has_run: step.has_run,

        monitor_ms: field::millis(step.monitor),
        state: step.state.to_string(),
        action: step.action.to_string(),
        since_ms: step.since.as_millis(),
        error: step.error.clone(),
        failed_task_id: field::shown_or_empty(step.failed_task),
        baseline: step.baseline.as_ref().map(wire_baseline),
        requests_fail: step.requests_fail,
        unverified: step.unverified.clone(),
        shortage: step.shortage,
        staged: step.staged,
    }
}

fn read_step(wire: wire::ReleaseStep) -> Result<ReleaseStep, ConvertError> {
    let spec = ServiceSpec::try_from(field::required("spec", wire.spec)?)?;
    let before = wire.before.map(ServiceSpec::try_from).transpose()?;
    Ok(ReleaseStep {
        goal: field::parse("goal", &wire.goal)?,
        before: before.or_else(|| wire.unchanged.then(|| spec.clone())),
        spec,
        id: field::parse("service_id", &wire.service_id)?,
        after: field::list("after", wire.after, read_dependency)?,
        awaited: wire.awaited,
        keeps_digest: wire.keeps_digest,
        keeps_replicas: wire.keeps_replicas,
        keeps_network_order: wire.keeps_network_order,
        keeps_versions: wire
            .keeps_versions
            .iter()
            .map(|id| field::parse("keeps_versions", id))
            .collect::<Result<_, _>>()?,
        rolls_back: wire.rolls_back,
        one_shot: wire.one_shot,
        stopped: wire.stopped,
        unproven_before: wire.unproven_before,
        has_run: wire.has_run,

        monitor: Duration::from_millis(wire.monitor_ms),
        state: field::parse("state", &wire.state)?,
        action: field::parse("action", &wire.action)?,
        since: Timestamp::from_millis(wire.since_ms),
        error: wire.error,
        baseline: wire.baseline.map(read_baseline),
        requests_fail: wire.requests_fail,
        unverified: wire.unverified,
        shortage: wire.shortage,
        staged: wire.staged,
        failed_task: field::optional("failed_task_id", &wire.failed_task_id, field::parse)?,
    })
}

fn wire_baseline(baseline: &Baseline) -> wire::Baseline {
    let endpoints = baseline.iter().map(|(endpoint, &Answers { requests, errors, rejected })| {
        let HttpEndpoint { is_probe, name } = endpoint.clone();
        wire::BaselineEndpoint { name, is_probe, requests, errors, rejected }
    });
    wire::Baseline { endpoints: endpoints.collect() }
}

fn read_baseline(wire: wire::Baseline) -> Baseline {
    wire.endpoints
        .into_iter()
        .map(|wire::BaselineEndpoint { name, is_probe, requests, errors, rejected }| {
            (HttpEndpoint { is_probe, name }, Answers { requests, errors, rejected })
        })
        .collect()
}

fn read_dependency(wire: wire::StepDependency) -> Result<StepDependency, ConvertError> {
    let service = field::parse("service", &wire.service)?;
    Ok(StepDependency { service, waits: wire.waits, required: wire.required })
}

try_from_wire!(StepDependency => StepDependency, read_dependency, "after");
