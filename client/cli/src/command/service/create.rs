//! `weft service create`.

use crate::cli_context::CliContext;
use crate::command::service::container_flags::{ContainerChanges, ContainerLists};
use crate::command::service::flags::ServiceFlags;
use crate::command::service::list_changes::{Warnings, preference};
use crate::command::service::{image, vip_scheduler};
use crate::convergence::wait;
use crate::convergence::wait::WaitArgs;
use crate::render::service as render;
use crate::value::env::Lookup;
use crate::value::env_secret::EnvSecret;
use crate::value::file::FileArg;
use crate::value::generic_resource::GenericResource;
use crate::value::label::Label;
use crate::value::port::PublishedPort;
use crate::value::{env, file, network, port};
use crate::{environment, fetch, output};
use anyhow::Context as _;
use clap::{Args, ValueEnum};
use std::path::PathBuf;
use weft_client::convergence::Intent;
use weft_client::{Control, text_file};
use weft_proto::convert::TooLarge;
use weft_proto::object::Service;
use weft_proto::spec::{Constraint, SpreadPreference, TaskSpec};
use weft_proto::{Name, wire};

const EXAMPLES: &str = "\
Examples:
  # Run three replicas of nginx, published on port 8080 of every node
  weft service create --name web --replicas 3 --publish 8080:80 -- nginx -g 'daemon off;'

  # Run a container image, with its data in a volume and its password in a secret
  weft service create --name db --image postgres:17 --secret pw \\
      --env POSTGRES_PASSWORD_FILE=/run/secrets/pw --volume db:/var/lib/postgresql/data

  # Run a database that other services on the network reach as redis or cache
  weft network create backend
  weft service create --name redis --network name=backend,alias=cache \\
      --limit-memory 256M -- redis-server --save '' --protected-mode no

  # Run only on nodes with SSDs; during updates, start the new task before stopping the old one
  weft service create --name api --replicas 4 --constraint node.labels.disk==ssd \\
      --update-order start-first --update-delay 10s --env-file api.env -- /usr/bin/api

  # Publish a port only on the task's own node (no routing mesh), and add a health check
  weft service create --name dns --mode global --publish mode=host,published=53,target=53,protocol=udp \\
      --health-cmd 'dig +short @127.0.0.1 health.test' --health-interval 10s -- dnsmasq -k

  # Run one task on every node, and a nightly job at 04:30 UTC that may take an hour
  weft service create --name agent --mode global -- /usr/bin/node-agent
  weft service create --name backup --mode replicated-job --schedule '30 4 * * *' \\
      --run-timeout 1h -- /usr/bin/backup

Data that a task writes outside a mount is lost when the task stops, including during an update.
Use a volume for persistent data.";

/// Options of `weft service create`.
#[derive(Debug, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct CreateArgs {
    /// Service name, also used as its DNS name (1 to 63 letters, digits, '-' and '_';
    /// case-insensitive) [default: generated]
    #[arg(long, value_name = "NAME")]
    name: Option<Name>,
    #[command(flatten)]
    flags: ServiceFlags,
    /// Publish a port on every node: PUBLISHED:TARGET[/udp|/sctp], or TARGET alone to pick a free
    /// port. Both may be ranges, as in 8000-8009:9000-9009. Long form:
    /// published=PORT,target=PORT, optionally with protocol=udp|sctp;
    /// address=192.0.2.0/24 to publish only on node addresses in that range; mode=host to publish
    /// only on the nodes that run the tasks; proxy-protocol=v2 to pass the client address to tasks
    /// in a PROXY protocol header (repeatable)
    #[arg(short, long, value_name = "PORT", value_parser = port::parse)]
    publish: Vec<PublishedPort>,
    /// Publish a port even if that bypasses the password or the address list of a route
    #[arg(long)]
    force: bool,
    /// Attach to a network: NETWORK, or name=NETWORK,alias=ALIAS,ip=ADDRESS to set a DNS alias and
    /// the service's virtual IP (repeatable)
    #[arg(long, value_name = "NETWORK", value_parser = network::parse)]
    network: Vec<wire::NetworkAttachment>,
    /// Expose a secret to the tasks in /run/secrets: NAME, or
    /// source=NAME,target=FILE,uid=0,gid=0,mode=0444 (repeatable)
    #[arg(long, value_name = "SECRET", value_parser = file::secret)]
    secret: Vec<FileArg>,
    /// Expose a config to the tasks as a file: NAME, or
    /// source=NAME,target=/etc/FILE,uid=0,gid=0,mode=0444 (repeatable)
    #[arg(long, value_name = "CONFIG", value_parser = file::config)]
    config: Vec<FileArg>,
    /// Set an environment variable; NAME alone takes its value from the current environment
    /// (repeatable)
    #[arg(short, long, value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// Read in a file of environment variables, one per line (repeatable)
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Set an environment variable to the value of a secret, which is never shown (repeatable)
    #[arg(long, value_name = "NAME=SECRET")]
    env_secret: Vec<EnvSecret>,
    /// Add a service label (repeatable)
    #[arg(short, long, value_name = "KEY=VALUE")]
    label: Vec<Label>,
    /// Add a placement constraint, e.g. node.role==worker or node.labels.disk!=hdd (repeatable)
    #[arg(long, value_name = "CONSTRAINT")]
    constraint: Vec<Constraint>,
    /// Add a placement preference: spread=node.labels.KEY spreads tasks evenly over the values of a
    /// node label (repeatable, most important first)
    #[arg(long, value_name = "PREFERENCE")]
    placement_pref: Vec<SpreadPreference>,
    /// Reserve a generic resource, e.g. license=1 (repeatable)
    #[arg(long, value_name = "NAME=COUNT")]
    generic_resource: Vec<GenericResource>,
    /// Service mode
    #[arg(long, value_enum, value_name = "MODE", default_value = "replicated")]
    mode: Mode,
    /// Store your "docker login" credentials for the image's registry with the service (see also
    /// "weft registry login")
    #[arg(long)]
    with_registry_auth: bool,
    #[command(flatten)]
    container: ContainerLists,
    // Ends the heading of the container options.
    #[command(flatten, next_help_heading = None::<&str>)]
    wait: WaitArgs,
    /// Command and arguments to run in each task; with --image, only the arguments [default: the
    /// image's CMD]
    #[arg(required_unless_present = "image", trailing_var_arg = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// Service mode
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Mode {
    /// Run the number of tasks set by --replicas
    Replicated,
    /// Run one task on every eligible node
    Global,
    /// Run tasks until --replicas of them have succeeded (exit code 0)
    ReplicatedJob,
    /// Run one task on every eligible node until it succeeds (exit code 0)
    GlobalJob,
}

impl Mode {
    fn apply(self, spec: &mut wire::ServiceSpec) {
        match self {
            Mode::Replicated => spec.replicated = Some(wire::ReplicatedMode { replicas: 1 }),
            Mode::Global => spec.global = Some(wire::GlobalMode {}),
            Mode::ReplicatedJob => {
                spec.replicated_job =
                    Some(wire::ReplicatedJobMode { completions: 1, max_concurrent: 0 });
            }
            Mode::GlobalJob => spec.global_job = Some(wire::GlobalJobMode {}),
        }
    }
}

/// Builds the service spec from the options; `name` generates a name.
fn spec(
    args: CreateArgs,
    lookup: Lookup<'_>,
    name: impl FnOnce() -> String,
) -> anyhow::Result<wire::ServiceSpec> {
    let mut entries = Vec::new();
    for file in &args.env_file {
        let text = text_file::read(file)
            .with_context(|| format!("cannot read --env-file {}", file.display()))?;
        let lines = env::lines(&text).map_err(anyhow::Error::msg);
        entries.extend(lines.with_context(|| format!("invalid --env-file {}", file.display()))?);
    }
    entries.extend(args.env);
    let mut spec = wire::ServiceSpec {
        name: args.name.map_or_else(name, |name| name.to_string()),
        labels: args.label.into_iter().map(Into::into).collect(),
        task: Some(wire::TaskSpec {
            runtime: wire::Runtime::Process.into(),
            env: env::merge(&entries, lookup).map_err(anyhow::Error::msg)?,
            networks: args.network,
            files: args.secret.into_iter().chain(args.config).map(Into::into).collect(),
            constraints: args.constraint.iter().map(ToString::to_string).collect(),
            preferences: args.placement_pref.iter().map(preference).collect(),
            reserved_generic: args.generic_resource.into_iter().map(Into::into).collect(),
            ..wire::TaskSpec::default()
        }),
        endpoint_mode: wire::EndpointMode::Vip.into(),
        ..wire::ServiceSpec::default()
    };
    for port in args.publish {
        port.put(&mut spec);
    }
    args.mode.apply(&mut spec);
    args.flags.apply_counts(&mut spec)?;
    args.flags.apply(&mut spec)?;
    let task = spec.task.get_or_insert_default();
    task.command = args.command;
    for variable in &args.env_secret {
        variable.put(task);
    }
    // Nothing is removed, so there can be no warnings.
    ContainerChanges::from(args.container).apply(task, &mut Warnings::default());
    TooLarge::check_unsent(&spec)?;
    Ok(spec)
}

/// Generates a service name with 32 random bits: short, and unlikely to collide.
fn generated_name() -> String {
    format!("svc-{:08x}", rand::random::<u32>())
}

pub(super) async fn run(context: &CliContext, mut args: CreateArgs) -> anyhow::Result<()> {
    image::complete_digest(context, args.flags.container.image.as_mut()).await?;
    let wait = std::mem::take(&mut args.wait);
    let with_login = args.with_registry_auth;
    let force = args.force;
    let mut spec = spec(args, &environment::variable, generated_name)?;
    let env = spec.task.as_ref().map(|task| task.env.as_slice());
    if let Some(warning) = env::warning(env.unwrap_or_default()) {
        eprintln!("weft: {warning}");
    }
    let client = context.connect().await?;
    fetch::check_variables_work(&client, &[&spec]).await?;
    image::attach_login(&mut spec, with_login)?;
    let request =
        wire::CreateServiceRequest { spec: Some(spec), request_id: context.request_id(), force };
    let response = client.send(&request, Control::create_service).await?;
    let service = Service::try_from(response.service.unwrap_or_default())?;
    output::text(service.id.as_str())?;
    output::warnings(&response.warnings);
    image::warn_if_unresolved(service.spec.task.image.as_ref(), None, response.image_refused);
    if let Some(note) = render::first_run(&service, context.now()) {
        eprintln!("weft: {note}");
    }
    vip_scheduler::warn_unsupported(&client, &service).await;
    if let Some(hint) = image_hint(&service.spec.task) {
        eprintln!("weft: {hint}");
    }
    wait::converge(context, &client, &wait, &service, &Intent::Run).await
}

/// Docker takes the first argument as the image. Says so if that has a tag.
fn image_hint(task: &TaskSpec) -> Option<String> {
    let program = task.command.first().filter(|_| task.image.is_none())?;
    let may_be_image = !program.starts_with(['/', '.']) && program.contains(':');
    may_be_image.then(|| {
        format!(
            "{program} is taken for a program on the nodes: for an image, use --image {program}"
        )
    })
}

#[cfg(test)]
#[path = "create_tests.rs"]
mod tests;
