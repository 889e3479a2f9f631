//! Waits until a service has converged.

use crate::cli_context::CliContext;
use crate::convergence::progress_reporter::ProgressReporter;
use crate::error::{Interrupted, StillRunning};
use anyhow::bail;
use clap::Args;
use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use weft_client::Client;
use weft_client::convergence::{self, DEFAULT_TIMEOUT, Intent, removal};
use weft_deploy::progress::{Goal, Progress};
use weft_proto::NodeId;
use weft_proto::object::Service;

/// Options for waiting.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct WaitArgs {
    /// Exit immediately instead of waiting for the service to converge
    #[arg(short, long)]
    pub(super) detach: bool,
    /// Suppress progress output
    #[arg(short, long)]
    quiet: bool,
    /// Maximum time to wait, e.g. 30s or 10m [default: until there is no progress for 5m]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::duration)]
    wait_timeout: Option<Duration>,
}

impl WaitArgs {
    /// Returns the timeout; zero if the user does not want to wait.
    pub(crate) fn limit(&self) -> Duration {
        if self.detach { Duration::ZERO } else { self.timeout() }
    }

    /// Returns the timeout, also with `--detach`.
    pub(crate) fn timeout(&self) -> Duration {
        self.wait_timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// Checks whether the timeout waits for a running job or a starting task. One that the user has
    /// stated does not.
    pub(super) fn waits_for_work(&self) -> bool {
        self.wait_timeout.is_none()
    }

    pub(super) fn progress_reporter(&self, context: &CliContext, name: &str) -> ProgressReporter {
        ProgressReporter::new(name, !self.quiet, context.terminal.as_ref())
    }

    /// Awaits `watch`; `None` on timeout. `watch` may set `progressed`, which extends the default timeout.
    ///
    /// # Errors
    /// The user interrupted the wait. The error describes what continues in the background.
    pub(super) async fn with_timeout<T>(
        &self,
        watch: impl Future<Output = T>,
        progressed: &AtomicBool,
        background_note: &str,
    ) -> anyhow::Result<Option<T>> {
        let timeout =
            convergence::timeout(self.timeout(), self.waits_for_work().then_some(progressed));
        tokio::select! {
            ended = watch => Ok(Some(ended)),
            () = timeout => Ok(None),
            stopped = tokio::signal::ctrl_c() => {
                stopped?;
                Err(Interrupted(format!("\nNo longer waiting: {background_note}")).into())
            }
        }
    }
}

/// Waits until the service has converged.
///
/// # Errors
/// The service cannot converge or does not do what was asked, the wait timed out, or the user
/// interrupted it. The service stays as it is in all cases.
pub(crate) async fn converge(
    context: &CliContext,
    client: &Client,
    args: &WaitArgs,
    service: &Service,
    intent: &Intent,
) -> anyhow::Result<()> {
    if args.detach || service.awaits_first_run() {
        return Ok(());
    }
    reach(context, client, args, service, intent, Goal::of(service)).await
}

/// The same after a forced update. That starts a run of a scheduled job, which is waited for even if
/// the leader has begun it before the `service` was read.
///
/// # Errors
/// As with [`converge`].
pub(crate) async fn converge_forced(
    context: &CliContext,
    client: &Client,
    args: &WaitArgs,
    service: &Service,
    intent: &Intent,
) -> anyhow::Result<()> {
    if args.detach {
        return Ok(());
    }
    reach(context, client, args, service, intent, Goal { started_run: true, ..Goal::of(service) })
        .await
}

async fn reach(
    context: &CliContext,
    client: &Client,
    args: &WaitArgs,
    service: &Service,
    intent: &Intent,
    goal: Goal,
) -> anyhow::Result<()> {
    let name = &service.spec.name;
    let mut progress_reporter = args.progress_reporter(context, name.as_str());
    let mut last = Progress::default();
    let progressed = AtomicBool::new(false);
    let watch = convergence::service::watch(
        client,
        service,
        intent,
        goal,
        &mut progress_reporter,
        &mut last,
        &progressed,
    );
    let background_note = format!(
        "the cluster keeps working on service {name}; check it with \"weft service ps {name}\""
    );
    let ended = args.with_timeout(watch, &progressed, &background_note).await?;
    progress_reporter.finish();
    for warning in &last.warnings {
        eprintln!("weft: {warning}");
    }
    match ended {
        Some(ended) => ended,
        None => Err(StillRunning(format!(
            "service {name} did not converge within {}: {}; the cluster keeps trying: check it \
             with \"weft service ps {name}\"",
            crate::render::time::span(args.timeout()),
            last.line()
        ))
        .into()),
    }
}

/// Waits until the tasks of a removed service have stopped on `nodes`. Nodes that are down are
/// reported instead of waited for; they stop their tasks when they return.
///
/// # Errors
/// As with [`converge`].
pub(crate) async fn removed_everywhere(
    context: &CliContext,
    client: &Client,
    args: &WaitArgs,
    service: &Service,
    nodes: &BTreeSet<NodeId>,
) -> anyhow::Result<()> {
    if args.detach {
        return Ok(());
    }
    let name = &service.spec.name;
    let mut progress_reporter = args.progress_reporter(context, name.as_str());
    let watch = removal::watch(client, service, nodes, &mut progress_reporter);
    let background_note = format!("service {name} was removed, and its tasks are stopping");
    let ended = args.with_timeout(watch, &AtomicBool::new(false), &background_note).await?;
    progress_reporter.finish();
    match ended {
        Some(note) => {
            if let Some(note) = note? {
                eprintln!("{name}: {note}");
            }
            Ok(())
        }
        None => bail!(
            "service {name} was removed, but some of its tasks have not stopped after {}: list \
             them with \"weft node ps\" on their nodes",
            crate::render::time::span(args.timeout())
        ),
    }
}
