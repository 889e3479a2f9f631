//! Runs a command for several targets, continues after failures, and reports them all at the end.

use crate::error::{Interrupted, message};
use std::io;
use weft_client::RequestError;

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
    async fn remaining_targets_are_skipped_without_a_leader() {
        let failures =
            [("b", Status::not_found("there is no b")), ("c", Status::unavailable("no leader"))];
        let (done, messages) = tried(&failures).await;
        assert_eq!(done, ["a"]);
        assert_eq!(messages, "there is no b\nweft: no leader");
    }
}
