//! Defines the client commands, with one module per subcommand, and dispatches them.

mod audit;
mod backup;
mod cluster;
mod console;
mod context;
mod cp;
mod dial_stdio;
mod dns;
mod docker;
mod events;
mod exec;
mod explain;
mod forward;
mod image;
mod issuer;
mod job;
mod login;
mod network;
mod node;
mod notify;
mod problem;
mod registry;
mod route;
mod run;
mod run_input;
mod run_output;
mod run_streams;
mod secret_or_config;
mod service;
mod stack;
mod stats;
mod top;
mod user;
mod version;
mod volume;

use crate::cli_context::CliContext;
use anyhow::Context;
use clap::Subcommand;
use std::process::ExitCode;
use weft_proto::spec::SecretOrConfigKind;

/// Subcommands of `weft` that call the API.
#[derive(Debug, Subcommand)]
#[expect(private_interfaces, reason = "other crates only parse a command and pass it to `run`")]
pub enum Command {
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
    /// Manage backups and their targets
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Manage secrets
    #[command(subcommand, mut_subcommands = secret_or_config::help_for("secret"))]
    Secret(secret_or_config::SecretOrConfigCommand),
    /// Manage configs
    #[command(subcommand, mut_subcommands = secret_or_config::help_for("config"))]
    #[command(after_help = "To print or check Compose files, use \"weft stack config\".")]
    Config(secret_or_config::SecretOrConfigCommand),
    /// Manage images that the cluster stores itself, without a registry
    #[command(subcommand)]
    Image(image::ImageCommand),
    /// Manage registry credentials
    #[command(subcommand)]
    Registry(registry::RegistryCommand),
    /// Manage services
    #[command(subcommand)]
    Service(Box<service::ServiceCommand>),
    /// Manage stacks (services deployed from Compose files)
    #[command(subcommand)]
    Stack(Box<stack::StackCommand>),
    /// List and start the runs of scheduled jobs (cron jobs)
    #[command(subcommand)]
    Job(job::JobCommand),
    /// Manage HTTP routes
    #[command(subcommand)]
    Route(Box<route::RouteCommand>),
    /// Run a one-off command with the settings of a service
    Run(run::RunArgs),
    /// Execute a command in a running task on any node
    Exec(exec::ExecArgs),
    /// Forward local ports to a running task
    Forward(forward::ForwardArgs),
    /// Copy files between a running task and the local filesystem
    Cp(cp::CpArgs),
    /// Diagnose connectivity to a service or a published port
    Explain(explain::ExplainArgs),
    /// List what is wrong with the cluster
    Status(problem::StatusArgs),
    /// Mute problems, and show their history
    #[command(subcommand)]
    Problem(problem::ProblemCommand),
    /// Stream cluster events
    Events(events::EventsArgs),
    /// Display a live view of problems, nodes, services and tasks (press q to quit)
    Top,
    /// Show the use of CPU and memory, and the traffic of HTTP routes
    Stats(stats::StatsArgs),
    /// Serve the web console on a local port, or at a host name for a team
    Console(console::ConsoleArgs),
    /// Manage notifications about problems, by email, Slack, Teams, Discord, Telegram, ntfy or webhook
    #[command(subcommand)]
    Notify(notify::NotifyCommand),
    /// Manage public DNS names that follow the nodes
    #[command(subcommand)]
    Dns(dns::DnsCommand),
    /// Show the audit log
    Audit(audit::AuditArgs),
    /// Manage users with remote access to the cluster
    #[command(subcommand)]
    User(user::UserCommand),
    /// Manage identity providers for single sign-on (OpenID Connect)
    #[command(subcommand)]
    Issuer(issuer::IssuerCommand),
    /// Sign in with the cluster's identity provider
    Login(login::LoginArgs),
    /// End the session that `weft login` started
    Logout,
    /// Run the Docker CLI against the cluster, or serve the Docker API locally
    Docker(docker::DockerArgs),
    /// Manage contexts (connections to remote clusters)
    #[command(subcommand)]
    Context(context::ContextCommand),
    /// Alias for `weft cluster init`
    Init(cluster::init::InitArgs),
    /// Alias for `weft cluster join`
    Join(cluster::join::JoinArgs),
    /// Alias for `weft cluster leave`
    Leave(cluster::leave::LeaveArgs),
    /// Relay standard input and output to a manager's socket (started by contexts over SSH)
    #[command(hide = true)]
    DialStdio,
    /// Report which ports of other nodes are open (started by `weft node add`)
    #[command(hide = true)]
    ProbePorts(node::probe::ProbeArgs),
    /// Show the client and daemon versions
    #[command(display_order = 999)]
    Version(version::VersionArgs),
}

/// Runs a command.
///
/// # Errors
/// The error to print with [`report`](crate::report).
pub fn run(context: &CliContext, command: Command) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("cannot start the async runtime")?;
    let result = runtime.block_on(dispatch(context, command));
    runtime.block_on(context.end_job_session());
    // A thread may still be blocked on standard input.
    runtime.shutdown_background();
    result
}

async fn dispatch(context: &CliContext, command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Version(args) => version::run(context, &args).await?,
        Command::Cluster(command) => cluster::run(context, command).await?,
        Command::Init(args) => cluster::init::run(context, args).await?,
        Command::Join(args) => cluster::join::run(context, args).await?,
        Command::Leave(args) => cluster::leave::run(context, &args).await?,
        Command::Node(command) => node::run(context, command).await?,
        Command::Network(command) => network::run(context, command).await?,
        Command::Volume(command) => volume::run(context, command).await?,
        Command::Backup(command) => backup::run(context, command).await?,
        Command::Image(command) => image::run(context, command).await?,
        Command::Registry(command) => registry::run(context, command).await?,
        Command::Dns(command) => dns::run(context, command).await?,
        Command::Notify(command) => notify::run(context, command).await?,
        Command::Issuer(command) => issuer::run(context, command).await?,
        Command::Login(args) => login::run(context, &args).await?,
        Command::Logout => login::logout(context).await?,
        Command::Audit(args) => audit::run(context, &args).await?,
        Command::User(command) => user::run(context, command).await?,
        Command::Context(command) => context::run(context, command)?,
        Command::Secret(command) => {
            secret_or_config::run(context, SecretOrConfigKind::Secret, command).await?
        }
        Command::Config(command) => {
            secret_or_config::run(context, SecretOrConfigKind::Config, command).await?
        }
        Command::Run(args) => return Ok(run::run(context, args).await),
        Command::Exec(args) => return Ok(exec::run(context, args).await),
        Command::Forward(args) => forward::run(context, args).await?,
        Command::Cp(args) => cp::run(context, args).await?,
        Command::Explain(args) => return explain::run(context, &args).await,
        Command::Route(command) => return route::run(context, *command).await,
        Command::Docker(args) => return docker::run(context, args).await,
        Command::DialStdio => dial_stdio::run(context).await?,
        Command::ProbePorts(args) => node::probe::run(&args).await?,
        Command::Status(args) => return problem::status(context, args).await,
        Command::Problem(command) => problem::run(context, command).await?,
        Command::Top => top::run(context).await?,
        Command::Stats(args) => stats::run(context, &args).await?,
        Command::Console(args) => console::run(context, &args).await?,
        Command::Events(args) => events::run(context, &args).await?,
        Command::Job(command) => job::run(context, command).await?,
        Command::Service(command) => service::run(context, *command).await?,
        Command::Stack(command) => stack::run(context, *command).await?,
    }
    Ok(ExitCode::SUCCESS)
}
