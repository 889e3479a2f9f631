//! Waits until the services that use a secret or config run with a new version of it.

use crate::cli_context::CliContext;
use crate::convergence::wait::WaitArgs;
use crate::error::StillRunning;
use anyhow::bail;
use std::sync::atomic::AtomicBool;
use weft_client::Client;
use weft_client::convergence::secret_or_config::{Remaining, listed, watch};
use weft_proto::object::SecretOrConfig;

/// Waits until every service that uses a secret or config runs with its last version.
///
/// # Errors
/// A service keeps tasks with an older one, the wait timed out, or the user interrupted it.
pub(crate) async fn rolled_out(
    context: &CliContext,
    client: &Client,
    args: &WaitArgs,
    updated: &SecretOrConfig,
) -> anyhow::Result<()> {
    if args.detach {
        return Ok(());
    }
    let what = format!("{} {}", updated.kind, updated.spec.name);
    let mut progress_reporter = args.progress_reporter(context, &what);
    let progressed = AtomicBool::new(false);
    let mut last = Remaining::default();
    let watch = watch(client, updated, &mut progress_reporter, &mut last, &progressed);
    let note = format!("the cluster keeps updating the services that use {what}");
    let ended: Option<anyhow::Result<()>> = args.with_timeout(watch, &progressed, &note).await?;
    progress_reporter.finish();
    let is_over = ended.transpose()?.is_some();
    if !last.failed.is_empty() {
        bail!(
            "{what} has the new data, but tasks may still have the old data in {}: if the new data \
             is wrong, run this command with other data, or go back with \"weft service rollback \
             SERVICE\" or \"weft stack rollback STACK\"; if \"weft service ps\" shows another cause, \
             fix that, resume a paused update with \"weft service update --force\", and run this \
             command again",
            listed(&last.failed)
        );
    }
    if is_over {
        return Ok(());
    }
    let waiting =
        if last.waiting.is_empty() { "all services".to_owned() } else { listed(&last.waiting) };
    Err(StillRunning(format!(
        "the new data of {what} has not reached {waiting} within {}; the cluster keeps trying, \
         unless a canary release holds their tasks: check them with \"weft service ps\"",
        crate::render::time::span(args.timeout())
    ))
    .into())
}
