//! Defines the commands of `weft`, with one module per subcommand, and dispatches them.

mod audit;
mod autolock;
mod ca;
mod cli_context;
mod cluster;
mod cluster_import;
mod cluster_update;
mod completion;
mod console;
mod contexts;
mod cp;
mod daemon;
mod demo;
mod dns_standby;
mod docker;
mod docker_login;
mod doctor;
mod drain;
mod each;
mod events;
mod exec;
mod explain;
mod filter;
mod forward;
mod http_router;
mod join_token;
mod journal;
mod keys;
mod log_filter;
mod man;
mod network;
mod node;
mod output;
mod recovery;
mod registry;
mod role;
mod route;
mod row_format;
mod secret_or_config;
mod service;
mod stack;
mod template;
#[cfg(test)]
pub(crate) mod test_objects;
mod top;
mod user;
mod value;
mod version;
mod volume;

use crate::client::Unreachable;
use crate::config::{Cli, ConnectionOptions};
use crate::{config, whoami};
use anyhow::Context as _;
use clap::Subcommand;
use cli_context::CliContext;
use journal::JournalFormat;
use log_filter::log_filter;
use std::io;
use std::process::ExitCode;
use std::time::SystemTime;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::time::{Clock, SystemClock};

/// Subcommands of `weft`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the daemon in the foreground (one per machine)
    Daemon(daemon::DaemonArgs),
    /// Manage the cluster
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Manage nodes
    #[command(subcommand)]
    Node(node::NodeCommand),
    /// Manage networks
    #[command(subcommand)]
    Network(network::NetworkCommand),
    /// Manage volumes
    #[command(subcommand)]
    Volume(volume::VolumeCommand),
    /// Manage secrets
    #[command(subcommand)]
    Secret(secret_or_config::SecretOrConfigCommand),
    /// Manage configs
    #[command(subcommand)]
    Config(secret_or_config::SecretOrConfigCommand),
    /// Manage the logins of the cluster at image registries
    #[command(subcommand)]
    Registry(registry::RegistryCommand),
    /// Manage services
    #[command(subcommand)]
    Service(Box<service::ServiceCommand>),
    /// Manage stacks: services that are deployed together from Compose files
    #[command(subcommand)]
    Stack(Box<stack::StackCommand>),
    /// Manage HTTP routes: host names and paths that lead to services
    #[command(subcommand)]
    Route(Box<route::RouteCommand>),
    /// Run a command once, with the image, environment, networks, secrets and mounts of a service
    Run(service::one_off::RunArgs),
    /// Run a command in a running task, on whichever node it is
    Exec(exec::ExecArgs),
    /// Forward ports of this machine to a running task
    Forward(forward::ForwardArgs),
    /// Copy files between this machine and a running task
    Cp(cp::CpArgs),
    /// Diagnose connectivity to a service or a published port
    Explain(explain::ExplainArgs),
    /// Check this node for problems
    Doctor(doctor::DoctorArgs),
    /// Stream cluster events
    Events(events::EventsArgs),
    /// Show problems, nodes, services and tasks as they change; q ends it
    Top,
    /// Show the cluster in a browser, on a page of this machine
    Console(console::ConsoleArgs),
    /// Show the audit log
    Audit(audit::AuditArgs),
    /// Manage users with remote access to the cluster
    #[command(subcommand)]
    User(user::UserCommand),
    /// Run Docker's command line on this cluster, or serve its API to other tools
    Docker(docker::DockerArgs),
    /// Manage contexts (connections to remote clusters)
    #[command(subcommand)]
    Context(contexts::ContextCommand),
    /// Alias for `weft cluster init`
    Init(cluster::InitArgs),
    /// Alias for `weft cluster join`
    Join(cluster::JoinArgs),
    /// Alias for `weft cluster leave`
    Leave(cluster::LeaveArgs),
    /// Manage a demo cluster on this machine
    #[command(subcommand)]
    Demo(demo::DemoCommand),
    /// Run a small HTTP, TCP and UDP server that reports which task answered
    Whoami(whoami::WhoamiArgs),
    /// Generate a shell completion script
    Completion(completion::CompletionArgs),
    /// Answer lookups of tasks while a daemon is away, which starts this process
    #[command(hide = true)]
    DnsStandby(dns_standby::DnsStandbyArgs),
    /// Route HTTP requests beside a daemon, which starts this process
    #[command(hide = true)]
    HttpRouter(http_router::HttpRouterArgs),
    /// Write the man pages of all commands
    #[command(hide = true)]
    Man(man::ManArgs),
    /// Show the versions of the client and the daemon
    Version(version::VersionArgs),
}

/// Interruption by Ctrl-C, with the message for the user.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Interrupted(String);

/// Exit code that shells use for SIGINT.
const INTERRUPTED: u8 = 130;

/// Runs the parsed command.
///
/// # Errors
/// The error to print with [`report`].
pub(crate) fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    let context = CliContext::new(ConnectionOptions {
        socket: cli.socket,
        context: cli.context,
        config_dir: config::config_dir(),
    });
    match cli.command {
        Command::Daemon(args) => {
            log_to_stderr(&cli.log)?;
            many_threads()?.block_on(daemon::run(args))?;
        }
        Command::Whoami(args) => {
            log_to_stderr(&cli.log)?;
            many_threads()?.block_on(whoami::serve(args))?;
        }
        Command::DnsStandby(args) => {
            log_to_stderr(&cli.log)?;
            dns_standby::run(&args)?;
        }
        Command::HttpRouter(args) => {
            log_to_stderr(&cli.log)?;
            http_router::run(&args)?;
        }
        Command::Demo(command) => return demo::run(command),
        Command::Completion(args) => completion::run(&args)?,
        Command::Man(args) => man::run(&args)?,
        Command::Version(args) => one_thread()?.block_on(version::run(&context, &args))?,
        Command::Cluster(command) => one_thread()?.block_on(cluster::run(&context, command))?,
        Command::Init(args) => one_thread()?.block_on(cluster::init(&context, args))?,
        Command::Join(args) => one_thread()?.block_on(cluster::join(&context, args))?,
        Command::Leave(args) => one_thread()?.block_on(cluster::leave(&context, &args))?,
        Command::Node(command) => one_thread()?.block_on(node::run(&context, command))?,
        Command::Network(command) => one_thread()?.block_on(network::run(&context, command))?,
        Command::Volume(command) => one_thread()?.block_on(volume::run(&context, command))?,
        Command::Registry(command) => one_thread()?.block_on(registry::run(&context, command))?,
        Command::Audit(args) => one_thread()?.block_on(audit::run(&context, &args))?,
        Command::User(command) => one_thread()?.block_on(user::run(&context, command))?,
        Command::Context(command) => contexts::run(&context, command)?,
        Command::Secret(command) => {
            one_thread()?.block_on(secret_or_config::run(
                &context,
                SecretOrConfigKind::Secret,
                command,
            ))?;
        }
        Command::Config(command) => {
            one_thread()?.block_on(secret_or_config::run(
                &context,
                SecretOrConfigKind::Config,
                command,
            ))?;
        }
        Command::Run(args) => return detached(service::one_off::run(&context, args)),
        Command::Exec(args) => return detached(exec::run(&context, args)),
        Command::Forward(args) => detached(forward::run(&context, args))??,
        Command::Cp(args) => detached(cp::run(&context, args))??,
        Command::Doctor(args) => return one_thread()?.block_on(doctor::run(&context, args)),
        Command::Explain(args) => return one_thread()?.block_on(explain::run(&context, &args)),
        Command::Route(command) => return one_thread()?.block_on(route::run(&context, *command)),
        Command::Docker(args) => return one_thread()?.block_on(docker::run(&context, args)),
        Command::Top => detached(top::run(&context))??,
        Command::Console(args) => detached(console::run(&context, &args))??,
        Command::Events(args) => one_thread()?.block_on(events::run(&context, &args))?,
        Command::Service(command) => one_thread()?.block_on(service::run(&context, *command))?,
        Command::Stack(command) => one_thread()?.block_on(stack::run(&context, *command))?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints an error and returns the exit code: 1 for failures (clap exits with 2 for invalid command
/// lines before).
pub(crate) fn report(error: &anyhow::Error) -> ExitCode {
    // `weft ... | head` is not a failure.
    let pipe = |error: &io::Error| error.kind() == io::ErrorKind::BrokenPipe;
    if error.downcast_ref::<io::Error>().is_some_and(pipe) {
        return ExitCode::SUCCESS;
    }
    eprintln!("{}", message(error));
    if error.is::<Interrupted>() { ExitCode::from(INTERRUPTED) } else { ExitCode::FAILURE }
}

fn message(error: &anyhow::Error) -> String {
    if error.is::<Unreachable>() || error.is::<Interrupted>() {
        error.to_string()
    } else {
        format!("weft: {error:#}")
    }
}

/// Current time, for functions that take a plain function as clock.
pub(crate) fn wall_clock() -> SystemTime {
    SystemClock.now()
}

fn one_thread() -> anyhow::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("cannot start the async runtime")
}

/// Runs a command that may still wait for standard input when it is done. Nobody waits for that.
fn detached<T>(command: impl Future<Output = T>) -> anyhow::Result<T> {
    let runtime = one_thread()?;
    let done = runtime.block_on(command);
    runtime.shutdown_background();
    Ok(done)
}

fn many_threads() -> anyhow::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .context("cannot start the async runtime")
}

/// Logs to standard error without colours.
fn log_to_stderr(filter: &str) -> anyhow::Result<()> {
    let log = tracing_subscriber::fmt()
        .with_env_filter(log_filter(filter)?)
        .with_writer(io::stderr)
        .with_ansi(false);
    if journal::is_connected(config::variable("JOURNAL_STREAM").as_deref()) {
        log.event_format(JournalFormat::default()).init();
    } else {
        log.init();
    }
    Ok(())
}
