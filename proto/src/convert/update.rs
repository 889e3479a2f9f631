//! Converts settings and status of rolling updates, and runs of jobs.

use crate::convert::{ConvertError, field, try_from_wire};
use crate::object::{JobRun, UpdateState, UpdateStatus};
use crate::spec::{FailureAction, Ratio, UpdateConfig, UpdateOrder};
use crate::time::Timestamp;
use crate::{defaults, wire};
use std::time::Duration;

impl From<&UpdateConfig> for wire::UpdateConfig {
    fn from(update: &UpdateConfig) -> Self {
        wire::UpdateConfig {
            parallelism: update.parallelism,
            delay_ms: field::millis(update.delay),
            order: wire::UpdateOrder::from(update.order).into(),
            automatic_order: update.automatic_order,
            monitor_ms: Some(field::millis(update.monitor)),
            failure_action: wire::FailureAction::from(update.failure_action).into(),
            max_failure_thousandths: update.max_failure_ratio.thousandths().into(),
        }
    }
}

impl wire::UpdateConfig {
    /// Sets an order that a user has asked for.
    pub fn state_order(&mut self, order: wire::UpdateOrder) {
        self.set_order(order);
        self.automatic_order = false;
    }
}

impl wire::ServiceSpec {
    /// Applies a stated `stop-first` of updates to rollbacks without an order: the service may not
    /// tolerate two tasks at once.
    pub fn keep_rollbacks_from_overlapping(&mut self) {
        if let (Some(update), Some(rollback)) = (&self.update, &mut self.rollback) {
            rollback.automatic_order &=
                update.automatic_order || update.order() == wire::UpdateOrder::StartFirst;
        }
    }
}

pub(super) fn read(wire: wire::UpdateConfig) -> Result<UpdateConfig, ConvertError> {
    Ok(UpdateConfig {
        parallelism: wire.parallelism,
        delay: Duration::from_millis(wire.delay_ms),
        order: field::enumeration_or::<wire::UpdateOrder, UpdateOrder>(
            "order",
            wire.order,
            defaults::UPDATE.order,
        )?,
        automatic_order: wire.automatic_order,
        monitor: wire.monitor_ms.map_or(defaults::UPDATE.monitor, Duration::from_millis),
        failure_action: field::enumeration_or::<wire::FailureAction, FailureAction>(
            "failure_action",
            wire.failure_action,
            defaults::UPDATE.failure_action,
        )?,
        max_failure_ratio: Ratio::from_thousandths(wire.max_failure_thousandths)
            .map_err(|err| ConvertError::at("max_failure_thousandths", err.to_string()))?,
    })
}

try_from_wire!(UpdateConfig => UpdateConfig, read, "update");

impl From<&UpdateStatus> for wire::UpdateStatus {
    fn from(status: &UpdateStatus) -> Self {
        wire::UpdateStatus {
            state: wire::update_status::State::from(status.state).into(),
            started_ms: status.started.as_millis(),
            ended_ms: status.ended.map(Timestamp::as_millis),
            message: status.message.clone(),
            restart_from: status.restart_from,
            automatic: status.automatic,
            forced: status.forced,
            shortage: status.shortage,
            superseded: status.superseded,
        }
    }
}

pub(super) fn read_status(wire: wire::UpdateStatus) -> Result<UpdateStatus, ConvertError> {
    Ok(UpdateStatus {
        state: field::enumeration::<wire::update_status::State, UpdateState>("state", wire.state)?,
        started: Timestamp::from_millis(wire.started_ms),
        ended: wire.ended_ms.map(Timestamp::from_millis),
        message: wire.message,
        restart_from: wire.restart_from,
        automatic: wire.automatic,
        forced: wire.forced,
        shortage: wire.shortage,
        superseded: wire.superseded,
    })
}

impl From<JobRun> for wire::JobRun {
    fn from(run: JobRun) -> Self {
        wire::JobRun {
            iteration: run.iteration,
            started_ms: run.started.as_millis(),
            skipped_ms: run.skipped.map(Timestamp::as_millis),
            closed: run.closed,
            scheduled_ms: run.scheduled.map(Timestamp::as_millis),
        }
    }
}

impl From<wire::JobRun> for JobRun {
    fn from(wire: wire::JobRun) -> Self {
        JobRun {
            iteration: wire.iteration,
            started: Timestamp::from_millis(wire.started_ms),
            skipped: wire.skipped_ms.map(Timestamp::from_millis),
            closed: wire.closed,
            scheduled: wire.scheduled_ms.map(Timestamp::from_millis),
        }
    }
}
