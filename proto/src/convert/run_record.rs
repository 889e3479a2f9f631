//! Converts the records of the runs of a scheduled job.

use crate::convert::{ConvertError, field};
use crate::object::RunRecord;
use crate::time::Timestamp;
use crate::wire;

impl From<&RunRecord> for wire::RunRecord {
    fn from(record: &RunRecord) -> Self {
        wire::RunRecord {
            number: record.number,
            trigger: wire::RunTrigger::from(record.trigger).into(),
            started_ms: record.started.as_millis(),
            ended_ms: record.ended.map(Timestamp::as_millis),
            attempts: record.attempts,
            result: wire::RunResult::from(record.result).into(),
            exit_code: record.exit_code,
            reason: record.reason.clone(),
            task_ids: field::texts(&record.tasks),
            skipped: record.skipped,
            last_skipped_ms: record.last_skipped.map(Timestamp::as_millis),
        }
    }
}

pub(super) fn read(wire: wire::RunRecord) -> Result<RunRecord, ConvertError> {
    let tasks = wire.task_ids.iter().map(|id| field::parse("task_ids", id));
    Ok(RunRecord {
        number: wire.number,
        trigger: field::enumeration::<wire::RunTrigger, _>("trigger", wire.trigger)?,
        started: Timestamp::from_millis(wire.started_ms),
        ended: wire.ended_ms.map(Timestamp::from_millis),
        attempts: wire.attempts,
        result: field::enumeration::<wire::RunResult, _>("result", wire.result)?,
        exit_code: wire.exit_code,
        tasks: tasks.collect::<Result<_, ConvertError>>()?,
        reason: wire.reason,
        skipped: wire.skipped,
        last_skipped: wire.last_skipped_ms.map(Timestamp::from_millis),
    })
}
