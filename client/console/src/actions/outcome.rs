//! Waits until the outcome of a change is known, by the rules of the command line.

use crate::actions::caller::Caller;
use crate::actions::reporter::Reporter;
use crate::actions::{drain, job};
use crate::error::{ApiError, Result};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::sleep;
use weft_client::convergence::secret_or_config::{self, Remaining};
use weft_client::convergence::{self, DEFAULT_TIMEOUT, Goal, Intent, Observer, Progress, removal};
use weft_client::{Client, release};
use weft_proto::object::{Node, ReleaseState, SecretOrConfig, Service};
use weft_proto::{NodeId, wire};

/// Time between two looks at a release.
const RELEASE_POLL: Duration = Duration::from_millis(500);

/// What is left to happen once the manager has accepted a change.
pub(super) enum Outcome {
    /// Nothing: the manager's response is the outcome.
    Known,
    Service {
        service: Box<wire::Service>,
        intent: Intent,
        /// The change has started a run, if it is a job.
        is_forced: bool,
    },
    Removal {
        service: Box<wire::Service>,
        nodes: Vec<String>,
    },
    /// New data of a secret or config reaches the services.
    Data(Box<wire::UpdateMaterialResponse>),
    Release {
        stack: String,
        /// 0 if the stack has that content already.
        number: u64,
    },
    Job(Box<wire::JobListing>),
    /// Tasks and public names leave the node with this ID.
    Drain(String),
    /// The volumes leave a node, and then its tasks.
    Moves(Box<Node>),
}

impl Outcome {
    pub(super) fn service(service: Option<wire::Service>, intent: Intent, is_forced: bool) -> Self {
        Outcome::Service { service: Box::new(service.unwrap_or_default()), intent, is_forced }
    }

    pub(super) fn data(response: wire::UpdateMaterialResponse) -> Self {
        Outcome::Data(Box::new(response))
    }

    pub(super) async fn follow(self, caller: &Caller, reporter: &mut Reporter) -> Result<()> {
        if let Outcome::Moves(node) = &self {
            drain::move_volumes(caller, node, reporter).await?;
        }
        // Volume jobs take as long as their data needs, and a drain has its own timeout.
        let has_timeout = !matches!(self, Outcome::Job(_) | Outcome::Drain(_) | Outcome::Moves(_));
        let progressed = AtomicBool::new(false);
        tokio::select! {
            ended = self.wait(&caller.client, reporter, &progressed) => ended,
            () = convergence::timeout(DEFAULT_TIMEOUT, Some(&progressed)), if has_timeout => {
                let minutes = DEFAULT_TIMEOUT.as_secs() / 60;
                Err(ApiError::failed(format!(
                    "the change was made, but has not come further for {minutes} minutes; the cluster keeps trying"
                )))
            }
        }
    }

    async fn wait(
        self,
        client: &Client,
        reporter: &mut Reporter,
        progressed: &AtomicBool,
    ) -> Result<()> {
        match self {
            Outcome::Known | Outcome::Release { number: 0, .. } => Ok(()),
            Outcome::Service { service, intent, is_forced } => {
                let service = Service::try_from(*service)?;
                converged(client, &service, &intent, is_forced, reporter, progressed).await
            }
            Outcome::Removal { service, nodes } => {
                let (service, nodes) = (Service::try_from(*service)?, node_ids(&nodes));
                let note = removal::watch(client, &service, &nodes, reporter).await;
                reporter.notes.extend(note.map_err(ApiError::failed)?);
                Ok(())
            }
            Outcome::Data(response) => rolled_out(client, *response, reporter, progressed).await,
            Outcome::Release { stack, number } => {
                released(client, &stack, number, reporter, progressed).await
            }
            Outcome::Job(started) => {
                let (_, warnings) = job::follow(client, *started, reporter).await?;
                reporter.notes.extend(warnings);
                Ok(())
            }
            Outcome::Drain(node) => drain::finished(client, &node, reporter).await,
            Outcome::Moves(node) => drain::finished(client, node.id.as_str(), reporter).await,
        }
    }
}

fn node_ids(nodes: &[String]) -> BTreeSet<NodeId> {
    nodes.iter().filter_map(|id| id.parse().ok()).collect()
}

async fn converged(
    client: &Client,
    service: &Service,
    intent: &Intent,
    is_forced: bool,
    reporter: &mut Reporter,
    progressed: &AtomicBool,
) -> Result<()> {
    if service.awaits_first_run() && !is_forced {
        return Ok(());
    }
    let mut goal = Goal::of(service);
    goal.started_run |= is_forced;
    let mut last = Progress::default();
    let ended =
        convergence::service::watch(client, service, intent, goal, reporter, &mut last, progressed)
            .await;
    reporter.notes.extend(last.warnings);
    ended.map_err(ApiError::failed)
}

async fn rolled_out(
    client: &Client,
    response: wire::UpdateMaterialResponse,
    reporter: &mut Reporter,
    progressed: &AtomicBool,
) -> Result<()> {
    let updated = SecretOrConfig::try_from(response.material.unwrap_or_default())?;
    if !response.services.is_empty() {
        reporter.say(format!("updating {}", secret_or_config::listed(&response.services)));
    }
    let mut last = Remaining::default();
    let ended = secret_or_config::watch(client, &updated, reporter, &mut last, progressed).await;
    ended.map_err(ApiError::failed)?;
    if !last.failed.is_empty() {
        return Err(ApiError::failed(format!(
            "{} {} has the new data, but tasks may still have the old data in {}",
            updated.kind,
            updated.spec.name,
            secret_or_config::listed(&last.failed)
        )));
    }
    reporter.notes.extend(response.services.iter().map(|name| format!("{name} is updated.")));
    Ok(())
}

async fn released(
    client: &Client,
    stack: &str,
    number: u64,
    reporter: &mut Reporter,
    progressed: &AtomicBool,
) -> Result<()> {
    let mut last = String::new();
    loop {
        match release::get(client, stack, number).await {
            Ok(listed) => {
                let (state, text) = (release::state(&listed), describe(&listed));
                if state == Some(ReleaseState::Succeeded) {
                    return Ok(());
                }
                if state.is_none_or(|it| it.has_ended() || it == ReleaseState::Canary) {
                    return Err(ApiError::failed(text));
                }
                let is_busy = listed.monitoring || listed.working;
                progressed.fetch_or(is_busy || text != last, Ordering::Relaxed);
                last.clone_from(&text);
                reporter.say(text);
            }
            Err(error) if error.is_transient() || error.is_disconnected() => {
                reporter.show_error(&error.to_string());
            }
            Err(error) => return Err(error.into()),
        }
        sleep(RELEASE_POLL).await;
    }
}

fn describe(listed: &wire::ReleaseListing) -> String {
    let mut lines = vec![format!("Release {}: {}", listed.number, listed.state.replace('-', " "))];
    lines.extend(release::reasons(listed));
    let busy = listed.steps.iter().filter(|step| !step.progress.is_empty());
    lines.extend(busy.map(|step| format!("{}: {}", step.service, step.progress)));
    lines.join("\n")
}
