//! Watches a release that the leader rolls out.

use crate::cli_context::CliContext;
use crate::convergence::progress_reporter::ProgressReporter;
use crate::convergence::wait::WaitArgs;
use crate::error::{Interrupted, StillRunning};
use crate::output;
use crate::render::{self, time};
use anyhow::bail;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use weft_client::convergence::{last_output, poll_interval};
use weft_client::{Client, release};
use weft_proto::object::{ReleaseState, StepAction, StepState};
use weft_proto::{Name, wire};

/// The least time between two polls, for each step of the release. A listing costs the leader time for
/// every step, so watching a large release then costs it no more per second than watching a small one.
const POLL_PER_STEP: Duration = Duration::from_millis(1);

/// Describes `--detach` for the commands that [`watch`] a release.
pub(crate) fn detach_help(flag: clap::Arg) -> clap::Arg {
    flag.help(
        "Exit once every service is written, which waits for depends_on, instead of waiting for the \
         release to end",
    )
}

/// Waits until a release has ended or holds as a canary; with `--detach`, until it has written its
/// services.
///
/// # Errors
/// The wait timed out, or the user interrupted it. The release goes on.
pub(crate) async fn watch(
    context: &CliContext,
    client: &Client,
    args: &WaitArgs,
    stack: &Name,
    number: u64,
) -> anyhow::Result<wire::ReleaseListing> {
    let goes_on = format!(
        "the cluster goes on with release {number}: check it with \"weft stack history {stack}\", \
         or end it with \"weft stack cancel {stack} {number}\""
    );
    let mut screen = Screen {
        context,
        args,
        bars: BTreeMap::new(),
        said: BTreeSet::new(),
        status: String::new(),
    };
    let ended = tokio::select! {
        ended = poll(client, stack, number, &mut screen) => ended,
        _ = tokio::signal::ctrl_c() => Err(Interrupted(format!("\nNo longer waiting: {goes_on}")).into()),
    };
    screen.bars.values_mut().for_each(ProgressReporter::finish);
    match ended? {
        Some(release) => Ok(release),
        None => Err(StillRunning(format!(
            "stack {stack} did not converge within {}: {}; {goes_on}",
            time::span(args.timeout()),
            screen.status
        ))
        .into()),
    }
}

/// Returns `None` if no step has advanced within the timeout.
async fn poll(
    client: &Client,
    stack: &Name,
    number: u64,
    screen: &mut Screen<'_>,
) -> anyhow::Result<Option<wire::ReleaseListing>> {
    let args = screen.args;
    let begun = Instant::now();
    let mut advanced = begun;
    let (mut states, mut most_done) = (Vec::new(), 0);
    let mut least_interval = Duration::ZERO;
    let mut changes = Vec::new();
    while let Some(left) = args.timeout().checked_sub(advanced.elapsed()) {
        match timeout(left, release::poll(client, stack.as_str(), number, &changes)).await {
            Ok(Ok(listed)) => {
                screen.show(&listed)?;
                let rests = release::state(&listed)
                    .is_none_or(|it| it.has_ended() || it == ReleaseState::Canary);
                if rests || args.detach && release::is_applied(&listed) {
                    return Ok(Some(listed));
                }
                changes = listed.changes;
                let done: u32 = listed.steps.iter().chain(&listed.undo).map(|it| it.done).sum();
                let now: Vec<_> =
                    listed.steps.into_iter().chain(listed.undo).map(|it| it.state).collect();
                least_interval = POLL_PER_STEP * u32::try_from(now.len())?;
                // Monitoring ends by itself, and a timeout is for what may not.
                let is_busy = listed.monitoring || listed.working && args.waits_for_work();
                if now != states || done > most_done || is_busy {
                    advanced = Instant::now();
                    (states, most_done) = (now, done);
                }
            }
            Ok(Err(error)) if error.is_transient() || error.is_disconnected() => {
                screen.status = error.to_string();
                screen.note(format!("{error}; retrying"));
            }
            Ok(Err(error)) => return Err(error.into()),
            Err(_) => break,
        }
        sleep(poll_interval(begun).max(least_interval)).await;
    }
    Ok(None)
}

struct Screen<'a> {
    context: &'a CliContext,
    args: &'a WaitArgs,
    bars: BTreeMap<String, ProgressReporter>,
    /// What is printed only once.
    said: BTreeSet<String>,
    /// What the release waits for.
    status: String,
}

impl Screen<'_> {
    fn show(&mut self, listed: &wire::ReleaseListing) -> anyhow::Result<()> {
        let state = release::state(listed);
        let has_acted = |step: &&wire::StepListing| step.action.parse() != Ok(StepAction::Keep);
        let changes: BTreeMap<&str, &[String]> =
            listed.changes.iter().map(|it| (it.service.as_str(), it.keys.as_slice())).collect();
        for step in listed.steps.iter().filter(has_acted) {
            if self.said.insert(step.service.clone()) {
                let keys = changes.get(step.service.as_str()).copied().unwrap_or_default();
                let text = render::release::change(&step.action, &step.service, keys);
                self.above(|| output::text(&text))?;
            }
        }
        let mut waits = Vec::new();
        if state == Some(ReleaseState::Waiting) && !listed.reason.is_empty() {
            waits.push(listed.reason.clone());
            self.note(listed.reason.clone());
        } else if state == Some(ReleaseState::RollingBack) {
            self.note(format!("release {} has failed; rolling back", listed.number));
        }
        for step in listed.steps.iter().chain(&listed.undo).filter(|it| !it.progress.is_empty()) {
            let new = || self.args.progress_reporter(self.context, &step.service);
            let bar = self.bars.entry(step.service.clone()).or_insert_with(new);
            bar.show_line(step.done.into(), step.total.into(), step.progress.clone());

            if step.state.parse() != Ok(StepState::Ready) {
                waits.push(format!("{}: {}", step.service, step.progress));
            }
        }
        for warning in listed.steps.iter().chain(&listed.undo).flat_map(|it| &it.warnings) {
            self.note(warning.clone());
        }
        self.status =
            if waits.is_empty() { format!("it is {}", listed.state) } else { waits.join("; ") };
        Ok(())
    }

    fn note(&mut self, text: String) {
        if !self.said.contains(&text) {
            self.above(|| eprintln!("weft: {text}"));
            self.said.insert(text);
        }
    }

    fn above<T>(&self, print: impl FnOnce() -> T) -> T {
        match &self.context.terminal {
            Some(screen) => screen.above(print),
            None => print(),
        }
    }
}

/// Says how a [watched](watch) release has ended, and where the stack answers.
///
/// # Errors
/// It has not succeeded.
pub(crate) async fn conclude(
    client: &Client,
    stack: &Name,
    listed: &wire::ReleaseListing,
) -> anyhow::Result<()> {
    let number = listed.number;
    let back = format!("go back with \"weft stack rollback {stack}\"");
    let (outcome, advice) = match release::state(listed) {
        Some(state @ (ReleaseState::Succeeded | ReleaseState::Canary | ReleaseState::Running)) => {
            let outcome = if state == ReleaseState::Succeeded {
                "has succeeded".to_owned()
            } else if state == ReleaseState::Canary {
                format!(
                    "holds as a canary: continue with \"weft stack promote {stack}\", or {back}"
                )
            } else {
                format!("is running: check it with \"weft stack history {stack}\"")
            };
            eprintln!("weft: release {number} of stack {stack} {outcome}");
            print_urls(listed);
            return Ok(());
        }
        Some(ReleaseState::RolledBack) => {
            ("has failed, and was rolled back".to_owned(), "fix it and deploy again".to_owned())
        }
        Some(ReleaseState::Paused) => {
            let back = if listed.has_earlier { format!(", or {back}") } else { String::new() };
            (
                "has failed, and is paused".to_owned(),
                format!("fix it and deploy again to continue{back}"),
            )
        }
        Some(
            ReleaseState::Superseded
            | ReleaseState::Cancelled
            | ReleaseState::Waiting
            | ReleaseState::RollingBack,
        )
        | None => (format!("was {}", listed.state), format!("see \"weft stack history {stack}\"")),
    };
    let mut lines = vec![format!("release {number} of stack {stack} {outcome}")];
    for (step, sentence) in release::errors(listed) {
        lines.push(sentence + &last_output(client, &step.failed_task_id).await);
    }
    lines.extend((!listed.reason.is_empty()).then(|| listed.reason.clone()));
    lines.push(advice);
    bail!("{}", lines.join("\n"))
}

pub(crate) fn print_urls(listed: &wire::ReleaseListing) {
    listed.urls.iter().for_each(|url| eprintln!("weft: {url}"));
}
