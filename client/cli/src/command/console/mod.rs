//! `weft console`.

mod shared;

use crate::cli_context::CliContext;
use anyhow::Context as _;
use clap::{Args, Subcommand};
use futures::FutureExt;
use std::io::{IsTerminal, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio_util::sync::CancellationToken;
use weft_client::contexts::Remote;
use weft_console::{Cluster, Console, Site};

const EXAMPLES: &str = "\
Examples:
  weft --context prod console

  # Over SSH: run the first command on the remote machine and the second locally, then open the link
  weft console --port 8090
  ssh -L 8090:127.0.0.1:8090 MACHINE

  # For a team: people sign in at https://ops.example.com
  weft console enable ops.example.com
  weft user password alice";

/// Options of `weft console`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub(crate) struct ConsoleArgs {
    #[command(subcommand)]
    command: Option<ConsoleCommand>,
    /// Port to listen on, on the loopback address [default: any free port]
    #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    port: u16,
    /// Open the console in the default browser
    #[arg(long)]
    open: bool,
}

/// Subcommands of `weft console`, for the console that a team shares.
#[derive(Debug, Subcommand)]
enum ConsoleCommand {
    /// Serve the console over HTTPS at a host name, for users who sign in
    Enable(shared::EnableArgs),
    /// Stop serving the console at its host name
    Disable,
    /// Serve the shared console; its tasks run this
    #[command(hide = true)]
    Serve,
}

pub(super) async fn run(context: &CliContext, args: &ConsoleArgs) -> anyhow::Result<()> {
    match &args.command {
        None => serve_locally(context, args).await,
        Some(ConsoleCommand::Enable(args)) => shared::enable(context, args).await,
        Some(ConsoleCommand::Disable) => shared::disable(context).await,
        Some(ConsoleCommand::Serve) => shared::serve(context).await,
    }
}

/// Serves the console until Ctrl-C.
async fn serve_locally(context: &CliContext, args: &ConsoleArgs) -> anyhow::Result<()> {
    // Report connection errors in the terminal rather than in the browser.
    context.connect().await?;
    let listener = listen(args.port).await?;
    let port = listener.local_addr().context("cannot read the console's port")?.port();
    let console = Console::new(Site::loopback(port), context.clock(), rand::random);
    let connect_as_user = connect_as_user(context)?;
    let invite = || format!("http://127.0.0.1:{port}{}", console.invite(connect_as_user.clone()));
    let link = invite();
    print_link(&link)?;
    let _link_file = if args.open { Some(open(&link).await?) } else { None };
    let serving = weft_console::serve(listener, console.clone(), CancellationToken::new());
    tokio::select! {
        served = serving => served.context("the console server failed"),
        told = print_link_on_enter(invite) => told,
        pressed = tokio::signal::ctrl_c() => pressed.context("cannot handle SIGINT"),
    }
}

async fn listen(port: u16) -> anyhow::Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(|error| {
        if error.kind() == io::ErrorKind::AddrInUse {
            return anyhow::anyhow!("local port {port} is in use: choose another one with --port");
        }
        anyhow::Error::new(error).context(format!("cannot listen on 127.0.0.1:{port}"))
    })
}

/// Returns a connection with the current user's credentials, which fails over to another manager.
fn connect_as_user(context: &CliContext) -> anyhow::Result<Cluster> {
    let name = match context.context_in_use()? {
        Some((name, Remote::Ssh(_))) => format!("root over SSH, {name}"),
        Some((name, Remote::Bundle(bundle))) => {
            display_name(bundle.identity.name.as_str(), name.as_str())
        }
        None => "local socket".to_owned(),
    };
    let context = context.clone();
    let connect = move || {
        let context = context.clone();
        let connecting = async move {
            let client = context.connect().await;
            client.map(|client| client.channel()).map_err(|error| format!("{error:#}"))
        };
        connecting.boxed()
    };
    Ok(Cluster::new(&name, Arc::new(connect)))
}

/// Names a user and their context, which is often named after them.
fn display_name(user: &str, context: &str) -> String {
    if user == context { user.to_owned() } else { format!("{user}, {context}") }
}

/// Prints a login link. Standard output gets only the link, for scripts.
fn print_link(link: &str) -> anyhow::Result<()> {
    let minutes = Console::LINK_TTL.as_secs() / 60;
    eprintln!(
        "Open this link within {minutes} minutes. It works once and grants your permissions:"
    );
    println!("{link}");
    io::stdout().flush()?;
    Ok(())
}

/// Prints a new link each time the user presses Enter.
async fn print_link_on_enter(invite: impl Fn() -> String) -> anyhow::Result<()> {
    if !io::stdin().is_terminal() {
        return std::future::pending().await;
    }
    eprintln!("Press Enter for another link, or Ctrl-C to exit.");
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while lines.next_line().await?.is_some() {
        print_link(&invite())?;
    }
    // Standard input is closed; keep serving.
    std::future::pending().await
}

/// Opens a link in the browser through a file that only this user can read. Other users can see
/// command-line arguments and could use the link first.
async fn open(link: &str) -> anyhow::Result<TemporaryFile> {
    let name = format!("weft-console-{:016x}.html", rand::random::<u64>());
    let file = TemporaryFile(std::env::temp_dir().join(name));
    let path = file.0.display();
    let page = format!("<!doctype html><meta http-equiv=\"refresh\" content=\"0; url={link}\">\n");
    fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&file.0)
        .and_then(|mut new| new.write_all(page.as_bytes()))
        .with_context(|| format!("cannot write {path}"))?;
    let opened = Command::new("xdg-open").arg(&file.0).status().await;
    if !opened.is_ok_and(|status| status.success()) {
        eprintln!("weft: cannot start a browser with xdg-open: open the link manually");
    }
    Ok(file)
}

/// File that is removed on drop.
struct TemporaryFile(PathBuf);

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        // Best effort: the link has been used or expires soon.
        drop(fs::remove_file(&self.0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_context_that_is_named_after_its_user_is_not_repeated() {
        assert_eq!(display_name("otto", "otto"), "otto");
        assert_eq!(display_name("otto", "prod"), "otto, prod");
    }
}
