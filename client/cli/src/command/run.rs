//! `weft run`: runs a one-off command with the settings of a service, as a job that is removed
//! afterwards.

use crate::cli_context::CliContext;
use crate::command::run_output::follow;
use crate::command::{exec, run_input};
use crate::error::Interrupted;
use crate::value::env::Lookup;
use crate::value::env_secret::EnvSecret;
use crate::value::{entrypoint, env};
use crate::{environment, fetch, output, terminal};
use anyhow::Context;
use clap::Args;
use std::io;
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;
use weft_client::{Client, Control};
use weft_proto::access::AttachedStreams;
use weft_proto::object::Service;
use weft_proto::spec::{DOCKER_STACK_LABEL, HealthCheck, KeptLabel, RUN_LABEL, STACK_LABEL};
use weft_proto::wire::AccessEnded;
use weft_proto::{Name, wire};

const EXAMPLES: &str = "\
Examples:
  # Migrate the database with the image, environment and secrets of the service shop
  weft run --like shop -- rails db:migrate

  # Dump the database with a password from one of the service's secrets
  weft run --like shop -e PGHOST=db -- sh -c 'PGPASSWORD=$(cat /run/secrets/pw) pg_dump shop' > shop.sql

  # Load it again
  weft run --like shop -e PGHOST=db -- sh -c 'PGPASSWORD=$(cat /run/secrets/pw) psql shop' < shop.sql

  # Open a shell in place of the image's entrypoint
  weft run --like shop -it --entrypoint sh

The command runs in a separate task, which receives none of the service's traffic and has no health check. If the
image has an entrypoint, the command becomes its arguments. Input and output pass through unchanged. Input that
the command does not read is left for the calling script. Without --tty, the task outlives a restart of a daemon. It
is stopped when weft exits; with --detach it goes on, and restarts on another node if its own fails.

The exit code is the command's, or 125 if weft itself failed, the command could not be started or its output is
incomplete, and 141 if the reader of the output has closed it.";

/// Exit code that shells use for SIGPIPE.
const BROKEN_PIPE: u8 = 141;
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
    /// Set an environment variable to the value of a secret, which is never shown (repeatable)
    #[arg(long, value_name = "NAME=SECRET")]
    env_secret: Vec<EnvSecret>,
    /// Name of the job, also used as its DNS name [default: generated]
    #[arg(long, value_name = "NAME")]
    name: Option<Name>,
    /// Run in the background and print the job name; use "weft service logs" to see the output and
    /// "weft service rm" to stop and remove the job
    #[arg(short, long, conflicts_with_all = ["interactive", "tty"])]
    detach: bool,
    /// Forward standard input to the command [default: if it is a pipe or a file, and without --tty]
    #[arg(short, long)]
    interactive: bool,
    /// Give the command no input, even if standard input is a pipe or a file
    #[arg(long, conflicts_with = "interactive")]
    no_stdin: bool,
    /// Allocate a pseudo-TTY
    #[arg(short, long)]
    tty: bool,
    /// Replace the image's entrypoint; "" for none
    #[arg(long, value_name = "COMMAND")]
    entrypoint: Option<String>,
    /// Command and its arguments
    #[arg(
        value_name = "COMMAND",
        required_unless_present = "entrypoint",
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    command: Vec<String>,
}

/// Runs the command, and returns its exit code.
pub(super) async fn run(context: &CliContext, args: RunArgs) -> ExitCode {
    match execute(context, &args).await {
        Ok(ended) => exec::exited(&ended),
        // The command was stopped, so this is no success as it is for a listing.
        Err(error) if error.downcast_ref().is_some_and(is_broken_pipe) => BROKEN_PIPE.into(),
        Err(error) => exec::failed(&error),
    }
}

fn is_broken_pipe(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::BrokenPipe
}

async fn execute(context: &CliContext, args: &RunArgs) -> anyhow::Result<AccessEnded> {
    exec::check_terminal(args.interactive, args.tty)?;
    let streams = (!args.detach).then(|| AttachedStreams {
        input: args.interactive || !args.tty && !args.no_stdin && run_input::is_redirected(),
        resumable: !args.tty,
        terminal: args.tty.then(terminal::size),
    });
    // Handle signals before creating the job, so that it is always cleaned up.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let client = context.connect().await?;
    let (like, _) = fetch::service(&client, &args.like).await?;
    let spec = spec(&like, args, streams, &environment::variable, rand::random::<u32>())?;
    fetch::check_variables_work(&client, &[&spec]).await?;
    let created = create(context, &client, spec).await?;
    let name = &created.spec.name;
    let Some(streams) = streams else {
        output::text(name.as_str())?;
        return Ok(AccessEnded::default());
    };
    let mut followed = pin!(follow(context, &client, &created, streams, args.interactive));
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

async fn create(
    context: &CliContext,
    client: &Client,
    spec: wire::ServiceSpec,
) -> anyhow::Result<Service> {
    let request = wire::CreateServiceRequest {
        spec: Some(spec),
        request_id: context.request_id(),
        force: false,
    };
    let response = client.send(&request, Control::create_service).await?;
    output::warnings(&response.warnings);
    Ok(Service::try_from(response.service.unwrap_or_default())?)
}

async fn remove(context: &CliContext, client: &Client, service: &Service) -> anyhow::Result<()> {
    let request = wire::RemoveServiceRequest {
        target: service.id.to_string(),
        request_id: context.request_id(),
    };
    client.send(&request, Control::remove_service).await?;
    Ok(())
}

/// Builds the job; `number` makes its name unique.
fn spec(
    like: &Service,
    args: &RunArgs,
    streams: Option<AttachedStreams>,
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
    for variable in &args.env_secret {
        variable.put(&mut task);
    }
    task.command.clone_from(&args.command);
    if let Some(text) = &args.entrypoint {
        let image = task.image.as_mut().with_context(|| {
            format!("--entrypoint is for images, and service {} has none", like.spec.name)
        })?;
        image.entrypoint = Some(entrypoint::words(text));
    }
    set_streams(task.options.get_or_insert_default(), streams);
    // The service's own tasks may have reserved all GPUs.
    task.options.iter_mut().flat_map(|options| &mut options.gpus).for_each(|gpus| gpus.count = 0);
    // Clear what clients use to find the service, and what applies only to multiple tasks.
    task.hostname.clear();
    task.host_ports.clear();
    task.options.get_or_insert_default().shares_network = false;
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
    // It runs in slot 1, and would be a second writer on the data of that replica.
    let of_slot = |mount: &wire::Mount| {
        mount.kind() == wire::mount::Kind::Volume
            && (mount.source.is_empty() || mount.source.contains(".Task.Slot"))
    };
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
    // Keep only the stack label, the labels that templates use, and the form of the host name, which
    // a volume records if the job creates it. Other labels may configure something, such as routes.
    let asked = std::mem::take(&mut task.template_labels);
    let needed = |label: &wire::Label| {
        let key = label.key.as_str();
        [STACK_LABEL, DOCKER_STACK_LABEL, KeptLabel::DefaultHostname.key()].contains(&key)
            || asked.iter().any(|one| one.key == key)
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

fn set_streams(options: &mut wire::ContainerOptions, streams: Option<AttachedStreams>) {
    options.attached = streams.map(Into::into);
    // They take the place of the service's own terminal and input.
    if streams.is_some() {
        (options.tty, options.open_stdin) = (false, false);
    }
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
