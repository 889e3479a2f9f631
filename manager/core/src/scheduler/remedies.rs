//! Tells a user what helps a task that cannot run on the nodes with its data.

use crate::scheduler::filter::FilterFailure;
use crate::store::State;
use crate::volume_jobs::{Planner, relocate};
use crate::volumes::Cause;
use weft_proto::VolumeJobId;
use weft_proto::spec::DataSource;
use weft_proto::time::Timestamp;

/// Lists the remedies, first those that lose nothing. `refusals` has the host names of the nodes with the
/// data, and why each cannot run the task.
pub(super) fn of(
    state: &State,
    cause: &Cause,
    refusals: &[(String, FilterFailure)],
    now: Timestamp,
) -> Vec<String> {
    let best = refusals.iter().min_by_key(|(_, why)| (is_absent(why), is_excluded(why)));
    let Some((host, why)) = best else { return Vec::from_iter(cause.recovery.clone()) };
    let mut remedies = Vec::new();
    if matches!(why, FilterFailure::Drained | FilterFailure::Paused) {
        remedies.push(format!("`weft node update {host} --availability active` starts it there"));
    } else if is_excluded(why) {
        // As after a machine was renamed.
        remedies.push("change the constraint to keep that data".to_owned());
    } else if is_absent(why) {
        remedies.push(format!("it starts when {host} is back"));
    }
    if !is_absent(why)
        && let Some(to) = destination(state, &cause.source, now)
    {
        let command = if matches!(why, FilterFailure::Drained) {
            format!("weft node drain {host} --move-volumes")
        } else {
            format!("weft volume move {} {to}", cause.source)
        };
        remedies.push(format!("`{command}` moves it with its data"));
    }
    // A constraint may be meant to leave the data behind.
    if is_absent(why) || is_excluded(why) {
        let otherwise = if remedies.is_empty() { "" } else { "otherwise, " };
        remedies.extend(cause.recovery.iter().map(|ways| format!("{otherwise}{ways}")));
    }
    remedies
}

fn is_absent(why: &FilterFailure) -> bool {
    matches!(why, FilterFailure::Unknown | FilterFailure::Down | FilterFailure::Away)
}

fn is_excluded(why: &FilterFailure) -> bool {
    matches!(why, FilterFailure::Constraint(_))
}

/// Returns the host name of the node that a volume would move to; `None` if a move would be refused.
fn destination<'a>(state: &'a State, source: &DataSource, now: Timestamp) -> Option<&'a str> {
    let DataSource::Volume(name) = source else { return None };
    let job = relocate(Planner { state, id: VolumeJobId::FIRST, now }, name, None, None).ok()?;
    Some(&state.node(job.to?)?.description.hostname)
}
