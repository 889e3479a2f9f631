//! `weft context`.

use crate::cli_context::CliContext;
use crate::output::FormatArgs;
use crate::output::row_format::DisplayFields;
use crate::render::user as render;
use crate::render::user::ContextRow;
use crate::{multi_target, output};
use anyhow::bail;
use clap::{Args, Subcommand};
use std::net::IpAddr;
use std::path::PathBuf;
use weft_client::contexts;
use weft_client::contexts::{Contexts, LOCAL, Remote, SshContext};
use weft_client::ssh::Destination;
use weft_proto::Name;
use weft_proto::time::Timestamp;

/// Subcommands of `weft context`.
#[derive(Debug, Subcommand)]
pub(crate) enum ContextCommand {
    /// List contexts
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Create a context that reaches a cluster over SSH, as root
    Create(CreateArgs),
    /// Import a context from a bundle created by `weft user create`
    Import(ImportArgs),
    /// Export a context's credentials for Docker clients as ca.pem, cert.pem and key.pem
    Export(ExportArgs),
    /// Set the current context; `local` selects the daemon socket
    Use(UseArgs),
    /// Remove one or more contexts, including their keys
    Rm(RmArgs),
}

/// Options of `weft context ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    #[command(flatten)]
    output: FormatArgs,
}

/// Options of `weft context create`.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  weft context create prod ssh://root@192.0.2.1 ssh://root@192.0.2.2"
)]
pub(crate) struct CreateArgs {
    /// Name of the context
    #[arg(value_name = "CONTEXT")]
    name: Name,
    /// Machines of the cluster, as [ssh://][USER@]HOST[:PORT]; commands use the first that is a
    /// manager
    #[arg(required = true, value_name = "DESTINATION")]
    destinations: Vec<Destination>,
}

/// Options of `weft context import`.
#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// Bundle file, or - for standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Name of the context [default: the user's name]
    #[arg(long, value_name = "NAME")]
    name: Option<Name>,
}

/// Options of `weft context export`.
#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// Context to export
    #[arg(value_name = "CONTEXT")]
    name: Name,
    /// Output directory, for use as DOCKER_CERT_PATH
    #[arg(value_name = "DIR")]
    dir: PathBuf,
}

/// Options of `weft context use`.
#[derive(Debug, Args)]
pub(crate) struct UseArgs {
    /// Context to use
    #[arg(value_name = "CONTEXT")]
    name: Name,
}

/// Options of `weft context rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Contexts to remove
    #[arg(required = true, value_name = "CONTEXT")]
    names: Vec<Name>,
}

pub(super) fn run(context: &CliContext, command: ContextCommand) -> anyhow::Result<()> {
    let contexts = context.contexts()?;
    match command {
        ContextCommand::Ls(args) => ls(&contexts, &args.output),
        ContextCommand::Create(CreateArgs { name, destinations }) => {
            contexts.check_unused(&name)?;
            contexts.store_ssh(&name, &SshContext { destinations, cluster: None })?;
            print_ready(&name)
        }
        ContextCommand::Import(args) => {
            let file = if args.file.as_os_str() == "-" { "/dev/stdin".into() } else { args.file };
            let bundle = contexts::read(&file)?;
            let own = bundle.identity.name.clone();
            let name = args.name.unwrap_or(own);
            contexts.add(&name, &bundle)?;
            if bundle.signs_in {
                return output::text(&format!(
                    "Context {name} is stored. To sign in: weft --context {name} login"
                ));
            }
            print_ready(&name)
        }
        ContextCommand::Export(args) => {
            let Remote::Bundle(bundle) = contexts.load(&args.name)? else {
                bail!(
                    "context {} uses SSH, so it has no certificate to export: use \"weft docker\", \
                     or import a bundle from \"weft user create\"",
                    args.name
                );
            };
            let Some(credentials) = &bundle.credentials else {
                bail!("you are not signed in: run \"weft --context {} login\"", args.name);
            };
            contexts::write_for_docker(&args.dir, credentials)?;
            let dir = std::path::absolute(&args.dir)?;
            let host = bundle
                .managers
                .first()
                .map(|addr| addr.ip())
                .map_or_else(|| "MANAGER".to_owned(), host);
            output::text(&format!(
                "export DOCKER_HOST=tcp://{host}:{DOCKER_PORT} DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH={}",
                dir.display()
            ))
        }
        ContextCommand::Use(args) => {
            let chosen = Some(&args.name).filter(|name| name.as_str() != LOCAL);
            contexts.choose(chosen)?;
            output::text(args.name.as_str())
        }
        ContextCommand::Rm(args) => {
            let mut failures = Vec::new();
            for name in &args.names {
                match contexts.remove(name) {
                    Ok(()) => output::text(name.as_str())?,
                    Err(error) => failures.push(format!("{:#}", anyhow::Error::from(error))),
                }
            }
            multi_target::all(failures)
        }
    }
}

fn print_ready(name: &Name) -> anyhow::Result<()> {
    output::text(&format!(
        "Context {name} is stored. To try it: weft --context {name} service ls\nTo make it the current \
         context: weft context use {name}"
    ))
}

/// Conventional TLS port of the Docker API.
const DOCKER_PORT: u16 = 2376;

/// Formats an address as the host of a URL.
fn host(addr: IpAddr) -> String {
    match addr {
        IpAddr::V4(addr) => addr.to_string(),
        IpAddr::V6(addr) => format!("[{addr}]"),
    }
}

fn ls(contexts: &Contexts, output: &FormatArgs) -> anyhow::Result<()> {
    let current = contexts.current()?;
    let mut rows = Vec::new();
    for name in contexts.names()? {
        // A damaged context must not hide the others.
        let remote = contexts.load(&name);
        rows.push(row(&name, remote.ok(), current.as_ref()));
    }
    output.print(&rows, |_| DisplayFields::new(), render::contexts)
}

fn row(name: &Name, remote: Option<Remote>, current: Option<&Name>) -> ContextRow {
    let damaged = ContextRow {
        name: name.clone(),
        current: current == Some(name),
        user: None,
        cluster: None,
        managers: Vec::new(),
        expires: None,
    };
    match remote {
        None => damaged,
        Some(Remote::Bundle(bundle)) => ContextRow {
            user: Some(bundle.identity.name.clone()),
            cluster: Some(bundle.identity.cluster.to_string()),
            managers: bundle.managers.iter().map(ToString::to_string).collect(),
            expires: bundle.credentials.map(|it| Timestamp::from(it.not_after())),
            ..damaged
        },
        Some(Remote::Ssh(ssh)) => ContextRow {
            user: "root".parse().ok(),
            cluster: ssh.cluster,
            managers: ssh.destinations.iter().map(Destination::url).collect(),
            ..damaged
        },
    }
}
