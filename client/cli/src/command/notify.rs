//! `weft notify`.

use crate::cli_context::CliContext;
use crate::output::{self, FormatArgs};
use crate::render::receiver::{self as render, ReceiverRow};
use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use std::io::{self, IsTerminal, Read};
use weft_client::{Client, Control, text_file};
use weft_proto::object::MessageFormat;
use weft_proto::wire;
use zeroize::Zeroizing;

const ADD_EXAMPLES: &str = "\
Examples:
  # The URL is a secret: this keeps it out of the shell's history
  weft notify add ops - < slack-webhook.txt

  # Only the problems of one stack, to a server of your own
  weft notify add shop https://ntfy.example.com/shop --format ntfy --stack shop

  # For a monitor that raises an alarm when requests stop
  weft notify add alive https://monitor.example.com/ping/TOKEN --heartbeat 1m

A receiver gets one message when a problem has lasted a minute, and one when it is over.";

/// Subcommands of `weft notify`.
#[derive(Debug, Subcommand)]
pub(crate) enum NotifyCommand {
    /// Add a receiver of notifications
    Add(AddArgs),
    /// List receivers, with their waiting messages and errors
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Remove a receiver, with the messages that wait for it
    #[command(visible_alias = "remove")]
    Rm(NameArgs),
    /// Send a test message to a receiver
    Test(NameArgs),
}

/// Options of `weft notify add`.
#[derive(Debug, Args)]
#[command(after_long_help = ADD_EXAMPLES)]
pub(crate) struct AddArgs {
    /// Name of the receiver
    #[arg(value_name = "NAME")]
    name: String,
    /// URL that messages are posted to, or - to read it from standard input
    #[arg(value_name = "URL")]
    url: String,
    /// What the receiver expects: slack, discord, ntfy or json [default: by the host of the URL,
    /// otherwise json]
    #[arg(long, value_name = "KIND")]
    format: Option<MessageFormat>,
    /// Only report the problems of this stack
    #[arg(long, value_name = "STACK")]
    stack: Option<String>,
    /// Instead of problems, send a request at this interval while the cluster has a leader
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis, conflicts_with = "stack")]
    heartbeat: Option<u64>,
    /// Report problems after less than a minute (only for testing Weft itself)
    #[arg(long, hide = true, value_name = "DURATION", value_parser = weft_units::millis)]
    development_delay: Option<u64>,
}

/// Options of `weft notify ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    #[command(flatten)]
    output: FormatArgs,
}

/// Options of the commands about one receiver.
#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// Name of the receiver
    #[arg(value_name = "NAME")]
    name: String,
}

pub(super) async fn run(context: &CliContext, command: NotifyCommand) -> anyhow::Result<()> {
    let client = context.connect().await?;
    match command {
        NotifyCommand::Add(args) => add(context, &client, args).await,
        NotifyCommand::Ls(args) => ls(context, &client, &args).await,
        NotifyCommand::Rm(args) => remove(context, &client, args.name).await,
        NotifyCommand::Test(args) => test(&client, args.name).await,
    }
}

async fn add(context: &CliContext, client: &Client, args: AddArgs) -> anyhow::Result<()> {
    // A variable that is not set must not send a stack's users the problems of the whole cluster.
    ensure!(args.stack.as_deref() != Some(""), "--stack is empty: name a stack, or omit it");
    let name = args.name;
    let request = wire::AddReceiverRequest {
        name: name.clone(),
        url: if args.url == "-" { url_from_stdin()? } else { args.url },
        format: args.format.map(|format| format.to_string()).unwrap_or_default(),
        stack: args.stack.unwrap_or_default(),
        heartbeat_ms: args.heartbeat,
        development_delay_ms: args.development_delay,
        request_id: context.request_id(),
    };
    let sent = client.send(&request, Control::add_receiver);
    sent.await?;
    eprintln!("Receiver {name} is added. To try it, run \"weft notify test {name}\".");
    output::lines(&[name])
}

fn url_from_stdin() -> anyhow::Result<String> {
    if io::stdin().is_terminal() {
        eprintln!("Enter the URL, then press Enter and Ctrl-D:");
    }
    let failed = "cannot read the URL from standard input";
    let mut bytes = Zeroizing::new(Vec::new());
    io::stdin().read_to_end(&mut bytes).context(failed)?;
    let text = text_file::decode(&bytes).context(failed)?;
    ensure!(!text.trim().is_empty(), "{failed}: it is empty");
    Ok(text.trim().to_owned())
}

async fn ls(context: &CliContext, client: &Client, args: &LsArgs) -> anyhow::Result<()> {
    let listed = match client.control().list_receivers(wire::ListReceiversRequest {}).await {
        Ok(response) => response.into_inner().receivers,
        Err(status) => return Err(client.older_manager(status).await.into()),
    };
    let rows: Vec<ReceiverRow> = listed.into_iter().map(ReceiverRow::from).collect();
    args.output.print(&rows, |_| Vec::new(), |rows| render::table(rows, context.now()))
}

async fn remove(context: &CliContext, client: &Client, name: String) -> anyhow::Result<()> {
    let request = wire::RemoveReceiverRequest { name, request_id: context.request_id() };
    let sent = client.send(&request, Control::remove_receiver);
    sent.await?;
    output::lines(&[&request.name])
}

/// Not retried, since each attempt may send a message.
async fn test(client: &Client, name: String) -> anyhow::Result<()> {
    let request = wire::TestReceiverRequest { name: name.clone() };
    match client.control().test_receiver(request).await {
        Ok(_) => output::lines(&[format!("Receiver {name} has accepted a test message.")]),
        Err(status) => Err(client.older_manager(status).await.into()),
    }
}
