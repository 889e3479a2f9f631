//! Runs a command for several targets, continues after failures, and reports them all at the end.

use crate::error::{Interrupted, message};
use futures::StreamExt;
use futures::stream::FuturesOrdered;
use std::io;
use weft_client::RequestError;

/// Most targets whose requests are under way at a time. A manager runs 8 to 256 calls of one kind for
/// a caller, and lets the others wait for 5 s: so many get their turn even at its lowest limit.
const MAX_IN_FLIGHT: usize = 32;

/// The failures of a command with several targets.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.join("\nweft: "))]
struct Failures(Vec<String>);

/// Runs `one` for each target, continuing after failures.
///
/// # Errors
/// All failures, one per line. A failure that would affect every target, such as a missing leader,
/// aborts the command.
pub(crate) async fn each<T>(
    targets: impl IntoIterator<Item = T>,
    mut one: impl AsyncFnMut(T) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut failures = Vec::new();
    for target in targets {
        let Err(error) = one(target).await else {
            continue;
        };
        let ends = concerns_all(&error);
        if ends && failures.is_empty() {
            return Err(error);
        }
        failures.push(format!("{error:#}"));
        if ends {
            break;
        }
    }
    all(failures)
}

/// Like [`each`], for targets that do not depend on each other: their requests do not wait for each
/// other. `report` gets the results in the order of the targets.
///
/// # Errors
/// As with [`each`].
pub(crate) async fn each_together<T, R>(
    targets: impl IntoIterator<Item = T>,
    request: impl AsyncFn(T) -> anyhow::Result<R>,
    report: impl FnMut(R) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut errors = overlap(targets, request, report, concerns_all).await;
    if matches!(errors.as_slice(), [only] if concerns_all(only)) {
        return errors.pop().map_or(Ok(()), Err);
    }
    all(errors.iter().map(|error| format!("{error:#}")).collect())
}

/// Like [`each_together`], for a step that needs all of its targets.
///
/// # Errors
/// The failure of the first target that has one.
pub(crate) async fn try_together<T, R>(
    targets: impl IntoIterator<Item = T>,
    request: impl AsyncFn(T) -> anyhow::Result<R>,
    report: impl FnMut(R) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    overlap(targets, request, report, |_| true).await.pop().map_or(Ok(()), Err)
}

/// Like [`try_together`], but returns the results.
///
/// # Errors
/// The failure of the first target that has one.
pub(crate) async fn collect_together<T, R>(
    targets: impl IntoIterator<Item = T>,
    request: impl AsyncFn(T) -> anyhow::Result<R>,
) -> anyhow::Result<Vec<R>> {
    let mut results = Vec::new();
    try_together(targets, request, keep_in(&mut results)).await?;
    Ok(results)
}

/// Returns a `report` that only collects the results.
pub(crate) fn keep_in<R>(results: &mut Vec<R>) -> impl FnMut(R) -> anyhow::Result<()> {
    move |result| {
        results.push(result);
        Ok(())
    }
}

/// Returns the failures. After one that `ends` the command, no further target is begun. Those under
/// way are still reported, since the cluster may have carried them out.
async fn overlap<T, R>(
    targets: impl IntoIterator<Item = T>,
    request: impl AsyncFn(T) -> anyhow::Result<R>,
    mut report: impl FnMut(R) -> anyhow::Result<()>,
    ends: fn(&anyhow::Error) -> bool,
) -> Vec<anyhow::Error> {
    let mut targets = targets.into_iter();
    let mut running = FuturesOrdered::new();
    let mut errors = Vec::new();
    let mut has_ended = false;
    loop {
        let room = if has_ended { 0 } else { MAX_IN_FLIGHT - running.len() };
        for target in targets.by_ref().take(room) {
            running.push_back(request(target));
        }
        let Some(result) = running.next().await else {
            return errors;
        };
        let Err(error) = result.and_then(&mut report) else {
            continue;
        };
        let is_end = ends(&error);
        if !(has_ended && is_end) {
            errors.push(error);
        }
        has_ended |= is_end;
    }
}

/// Reports all failures of a command, if there are any.
pub(crate) fn all(failures: Vec<String>) -> anyhow::Result<()> {
    if failures.is_empty() { Ok(()) } else { Err(Failures(failures).into()) }
}

/// Combines the results of two steps, where the second ran despite failures in the first.
pub(crate) fn both(first: anyhow::Result<()>, second: anyhow::Result<()>) -> anyhow::Result<()> {
    if let (Err(first), Err(_)) = (&first, &second) {
        eprintln!("{}", message(first));
        return second;
    }
    first.and(second)
}

fn concerns_all(error: &anyhow::Error) -> bool {
    let request = error.downcast_ref::<RequestError>();
    error.is::<Interrupted>()
        || error.is::<io::Error>()
        || request.is_some_and(RequestError::concerns_cluster)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use tonic::Status;

    async fn tried(failures: &[(&str, Status)]) -> (Vec<String>, String) {
        let mut done = Vec::new();
        let error = each(["a", "b", "c", "d"], async |target| {
            match failures.iter().find(|(failing, _)| *failing == target) {
                Some((_, status)) => Err(RequestError::from(status.clone()).into()),
                None => {
                    done.push(target.to_owned());
                    Ok(())
                }
            }
        })
        .await
        .err();
        (done, error.map_or_else(String::new, |error| error.to_string()))
    }

    #[tokio::test]
    async fn a_missing_target_does_not_stop_the_others() {
        let gone = |name: &str| Status::not_found(format!("there is no {name}"));
        let (done, messages) = tried(&[("a", gone("a")), ("c", gone("c"))]).await;
        assert_eq!(done, ["b", "d"]);
        assert_eq!(messages, "there is no a\nweft: there is no c");
        assert_eq!(tried(&[]).await.1, "");
    }

    #[tokio::test]
    async fn requests_overlap_up_to_the_limit_and_are_reported_in_order() {
        let (running, most) = (Cell::new(0), Cell::new(0));
        let request = async |target: usize| {
            running.set(running.get() + 1);
            most.set(most.get().max(running.get()));
            // Later targets answer sooner.
            for _ in target..100 {
                tokio::task::yield_now().await;
            }
            running.set(running.get() - 1);
            anyhow::Ok(target)
        };
        assert_eq!(collect_together(0..100, request).await.unwrap(), Vec::from_iter(0..100));
        assert_eq!(most.get(), MAX_IN_FLIGHT);
    }

    #[tokio::test]
    async fn without_a_leader_only_the_requests_under_way_are_finished() {
        let request = async |target: usize| match target {
            0 | 1 => Err(RequestError::from(Status::unavailable("no leader")).into()),
            _ => anyhow::Ok(target),
        };
        let mut done = Vec::new();
        let error = each_together(0..100, request, keep_in(&mut done)).await.unwrap_err();
        assert_eq!(error.to_string(), "no leader");
        assert_eq!(done, Vec::from_iter(2..MAX_IN_FLIGHT));
    }

    #[tokio::test]
    async fn remaining_targets_are_skipped_without_a_leader() {
        let failures =
            [("b", Status::not_found("there is no b")), ("c", Status::unavailable("no leader"))];
        let (done, messages) = tried(&failures).await;
        assert_eq!(done, ["a"]);
        assert_eq!(messages, "there is no b\nweft: no leader");
    }
}
