//! `weft run`: runs a one-off command with the settings of a service, as a job that is removed
//! afterwards.

use crate::cli_context::CliContext;
use crate::command::exec;
use crate::command::service::logs;
use crate::convergence::progress_reporter::ProgressReporter;
use crate::error::{Interrupted, is_transient};
use crate::value::env;
use crate::value::env::Lookup;
use crate::{environment, fetch, output};
use anyhow::bail;
use clap::Args;
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep};
use weft_client::{Client, Control};
use weft_proto::object::{Service, Task};
use weft_proto::spec::{DOCKER_STACK_LABEL, HealthCheck, RUN_LABEL, STACK_LABEL};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::{Name, TaskId, wire};

const EXAMPLES: &str = "\
Examples:
  # Migrate the database with the image, environment and secrets of the service shop
  weft run --like shop -- rails db:migrate

  # Dump the database with a password from one of the service's secrets
  weft run --like shop -e PGHOST=db -- sh -c 'PGPASSWORD=$(cat /run/secrets/pw) pg_dump shop' > shop.sql

  # Start a long-running task and open a shell in it
  weft run --like shop --name debug --detach -- sleep 1h; weft exec -it debug -- sh; weft service rm debug

The command runs in a separate task, which receives none of the service's traffic and has no health check. If the
image has an entrypoint, the command becomes its arguments. If the task's node fails, it restarts on another node.

The exit code is the command's, or 125 if weft itself failed or the command could not be started.";

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// If the command has not started after this long, the reason is printed.
const SLOW_START: Duration = Duration::from_secs(1);
/// Extra time to collect the final output of a command that is being stopped.
const FINAL_OUTPUT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum length of a service name.
const NAME_MAX: usize = 63;

/// Options of `weft run`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RunArgs {
    /// Service to copy the image, environment, networks, secrets, configs, mounts, limits and
    /// constraints from
    #[arg(long, value_name = "SERVICE")]
    like: String,
    /// Set an environment variable; NAME alone takes its value from the current environment
    /// (repeatable)
    #[arg(short, long, value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// Name of the job, also used as its DNS name [default: generated]
    #[arg(long, value_name = "NAME")]
    name: Option<Name>,
    /// Run in the background and print the job name; use "weft service logs" to see the output and
    /// "weft service rm" to stop and remove the job
    #[arg(short, long)]
    detach: bool,
    /// Command and its arguments
    #[arg(
        value_name = "COMMAND",
        required = true,
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    command: Vec<String>,
}

/// Runs the command, and returns its exit code.
pub(super) async fn run(context: &CliContext, args: RunArgs) -> ExitCode {
    match execute(context, &args).await {
        Ok(code) => ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX)),
        Err(error) => exec::failed(&error),
    }
}

async fn execute(context: &CliContext, args: &RunArgs) -> anyhow::Result<i32> {
    // Handle signals before creating the job, so that it is always cleaned up.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let client = context.connect().await?;
    let (like, _) = fetch::service(&client, &args.like).await?;
    let spec = spec(&like, args, &environment::variable, rand::random::<u32>())?;
    let request = wire::CreateServiceRequest { spec: Some(spec), request_id: context.request_id() };
    let create = |mut control: Control| {
        let request = request.clone();
        async move { control.create_service(request).await }
    };
    let response = client.retry(create).await?;
    output::warnings(&response.warnings);
    let created = Service::try_from(response.service.unwrap_or_default())?;
    let name = &created.spec.name;
    if args.detach {
        output::text(name.as_str())?;
        return Ok(0);
    }
    let mut followed = pin!(follow(context, &client, &created));
    let ended = tokio::select! {
        ended = &mut followed => Some(ended),
        _ = interrupt.recv() => None,
        _ = terminate.recv() => None,
        _ = hangup.recv() => None,
    };
    // Removing the job also stops the command.
    let removed = remove(context, &client, &created).await;
    let Some(ended) = ended else {
        removed?;
        eprintln!("weft: stopping the command; interrupt again to exit immediately");
        tokio::select! {
            _ = &mut followed => {}
            _ = interrupt.recv() => {}
            () = sleep(created.spec.task.stop_grace.saturating_add(FINAL_OUTPUT_TIMEOUT)) => {}
        }
        return Err(Interrupted("weft: interrupted".to_owned()).into());
    };
    if let Err(error) = removed {
        eprintln!("weft: {name} was not removed: {error:#}; try \"weft service rm {name}\"");
    }
    ended
}

async fn remove(context: &CliContext, client: &Client, service: &Service) -> anyhow::Result<()> {
    let request = wire::RemoveServiceRequest {
        target: service.id.to_string(),
        request_id: context.request_id(),
    };
    let remove = |mut control: Control| {
        let request = request.clone();
        async move { control.remove_service(request).await }
    };
    client.retry(remove).await?;
    Ok(())
}

/// Prints the command's output and returns its exit code.
async fn follow(context: &CliContext, client: &Client, service: &Service) -> anyhow::Result<i32> {
    let name = service.spec.name.as_str();
    let mut progress = ProgressReporter::new(name, true, context.terminal.as_ref());
    let started = Instant::now();
    let mut logs_read: Option<TaskId> = None;
    let (mut listened, mut passed) = (None, 0);
    loop {
        let tasks = match fetch::tasks(client, service.id.as_str()).await {
            Ok((tasks, _)) => tasks,
            Err(error) if is_transient(&error) => Vec::new(),
            Err(error) => return Err(error),
        };
        let newest = tasks.iter().max_by_key(|task| (task.meta.created_at, task.id));
        match newest.map(|task| (task, step(task, logs_read))) {
            Some((task, Step::ReadLogs)) => {
                progress.clear();
                if listened != Some(task.id) {
                    (listened, passed) = (Some(task.id), 0);
                }
                match logs::print_output(client, task.id, &mut passed).await {
                    // The exit is reported shortly after the last line.
                    Ok(()) => logs_read = Some(task.id),
                    // The command keeps running through an election or a manager restart.
                    Err(error) if is_transient(&error) => {}
                    Err(error) => return Err(error),
                }
            }
            Some((_, Step::Exited(code))) => return Ok(code),
            Some((task, Step::Failed)) => {
                progress.clear();
                let status = &task.status;
                let reason = [status.error.as_str(), status.message.as_str()];
                let reason = reason.into_iter().find(|reason| !reason.is_empty());
                bail!("the command did not run: {}", reason.unwrap_or("unknown reason"));
            }
            Some((task, Step::Wait)) if logs_read.is_none() && started.elapsed() >= SLOW_START => {
                progress.show_error(&task.status.message);
            }
            Some((_, Step::Wait)) | None => {}
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Next action for the newest task of the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The task has not started, or is being replaced.
    Wait,
    /// The task's output has not been read yet.
    ReadLogs,
    /// The command exited with this code.
    Exited(i32),
    /// The command never started, or its exit status is unknown.
    Failed,
}

fn step(task: &Task, logs_read: Option<TaskId>) -> Step {
    let state = task.status.state;
    let started =
        task.node.is_some() && state >= TaskState::Starting && state != TaskState::Rejected;
    match (state.is_terminal(), task.status.exit_code) {
        _ if started && logs_read != Some(task.id) => Step::ReadLogs,
        (false, _) => Step::Wait,
        // Its node is down or drained: another task replaces it.
        (true, _) if task.desired != DesiredState::Running => Step::Wait,
        (true, Some(code)) => Step::Exited(code),
        (true, None) => Step::Failed,
    }
}

/// Builds the job; `number` makes its name unique.
fn spec(
    like: &Service,
    args: &RunArgs,
    lookup: Lookup<'_>,
    number: u32,
) -> anyhow::Result<wire::ServiceSpec> {
    let settings = wire::ServiceSpec::from(&like.spec);
    let mut task = settings.task.unwrap_or_default();
    for entry in &args.env {
        if let Some(entry) = env::resolve(entry, lookup).map_err(anyhow::Error::msg)? {
            env::put(&mut task.env, entry);
        }
    }
    task.command.clone_from(&args.command);
    // Clear what clients use to find the service, and what applies only to multiple tasks.
    task.hostname.clear();
    task.host_ports.clear();
    task.proxy_protocol.clear();
    task.preferences.clear();
    task.max_per_node = 0;
    task.force_update = 0;
    for network in &mut task.networks {
        network.aliases.clear();
        network.address.clear();
    }
    task.restart = Some(wire::RestartPolicy {
        condition: wire::RestartCondition::None.into(),
        ..wire::RestartPolicy::default()
    });
    // The image's health check would kill a command that is not a server.
    let image = task.image.is_some();
    task.health = image.then(|| (&HealthCheck::off()).into());
    let of_slot =
        |mount: &wire::Mount| mount.kind() == wire::mount::Kind::Volume && mount.source.is_empty();
    match image {
        // The container falls back to the image's directory, or to a volume that is removed with
        // it.
        true => task.mounts.retain(|mount| !of_slot(mount)),
        // Without a mount, the process would write to the host's directory.
        false => {
            for mount in task.mounts.iter_mut().filter(|mount| of_slot(mount)) {
                *mount = wire::Mount {
                    kind: wire::mount::Kind::Tmpfs.into(),
                    target: std::mem::take(&mut mount.target),
                    ..wire::Mount::default()
                };
            }
        }
    }
    let run = wire::Label { key: RUN_LABEL.to_owned(), value: like.spec.name.to_string() };
    if image {
        let options = task.options.get_or_insert_default();
        options.labels.retain(|label| label.key != run.key);
        options.labels.push(run.clone());
    }
    // Keep only the stack label and the labels that templates use. Other labels may configure
    // something, such as routes.
    let asked = std::mem::take(&mut task.template_labels);
    let needed = |label: &wire::Label| {
        let key = label.key.as_str();
        [STACK_LABEL, DOCKER_STACK_LABEL].contains(&key) || asked.iter().any(|one| one.key == key)
    };
    let labels = settings.labels.iter().filter(|label| needed(label) && label.key != run.key);
    Ok(wire::ServiceSpec {
        name: match &args.name {
            Some(name) => name.to_string(),
            None => generated_name(like.spec.name.as_str(), number),
        },
        labels: labels.cloned().chain([run.clone()]).collect(),
        task: Some(task),
        replicated_job: Some(wire::ReplicatedJobMode { completions: 1, max_concurrent: 0 }),
        // The job receives no traffic, so it needs no virtual IP.
        endpoint_mode: wire::EndpointMode::Dnsrr.into(),
        ..wire::ServiceSpec::default()
    })
}

/// Returns a name like `shop-run-1a2b3c4d`.
fn generated_name(like: &str, number: u32) -> String {
    let end = format!("-run-{number:08x}");
    let begin: String = like.chars().take(NAME_MAX - end.len()).collect();
    format!("{}{end}", begin.trim_end_matches(['-', '_']))
}

#[cfg(test)]
#[path = "run_tests.rs"]
mod tests;
