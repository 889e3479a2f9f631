//! `weft notify`.

use crate::cli_context::CliContext;
use crate::output::{self, FormatArgs};
use crate::render::receiver::{self as render, ReceiverRow};
use crate::value::credentials::text_from_stdin;
use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use std::path::Path;
use weft_client::{Client, Control, RequestError, text_file};
use weft_proto::object::MessageFormat;
use weft_proto::wire;

const ADD_EXAMPLES: &str = "\
Examples:
  # The URL is a secret: this keeps it out of the shell's history
  weft notify add ops - < slack-webhook.txt

  # Only the problems of one stack, to a server of your own
  weft notify add shop https://ntfy.example.com/shop --format ntfy --stack shop

  # By email; the file has smtp://USER:PASSWORD@mail.example.com
  weft notify add mail - --from weft@example.com --to ops@example.com < smtp-url.txt

  # To a Telegram chat, with the last lines of failing tasks
  weft notify add chat 'https://api.telegram.org/botTOKEN/sendMessage?chat_id=ID' --logs

  # For a monitor that raises an alarm when requests stop
  weft notify add alive https://monitor.example.com/ping/TOKEN --heartbeat 1m

A receiver gets a message when a problem has lasted a minute, and one when it is over.";

/// Subcommands of `weft notify`.
#[derive(Debug, Subcommand)]
pub(crate) enum NotifyCommand {
    /// Add a receiver of notifications
    Add(Box<AddArgs>),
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
    /// URL of a webhook or a mail server (smtp:// or smtps://), or - to read it from standard input
    #[arg(value_name = "URL")]
    url: String,
    /// What the receiver expects: slack, discord, telegram, teams, ntfy, email or json [default: by
    /// the URL, otherwise json]
    #[arg(long, value_name = "KIND")]
    format: Option<MessageFormat>,
    /// Only report the problems of this stack
    #[arg(long, value_name = "STACK")]
    stack: Option<String>,
    /// Instead of problems, send a request at this interval while the cluster has a leader
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis, conflicts_with = "stack")]
    heartbeat: Option<u64>,
    /// HTTP method of heartbeats [default: POST]
    #[arg(long, value_parser = ["GET", "POST"], ignore_case = true, requires = "heartbeat")]
    method: Option<String>,
    /// Report a problem again at this interval while it lasts, from 1m to 30d; 0 for never [default:
    /// 12h, but never for json]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis, conflicts_with = "heartbeat")]
    remind: Option<u64>,
    /// Include the last lines of a failing task, with any secrets that it prints
    #[arg(long, conflicts_with = "heartbeat")]
    logs: bool,
    /// Header of each request, as "NAME: VALUE", or @FILE with one on each line; stored as a secret
    /// (repeatable)
    #[arg(long, value_name = "HEADER")]
    header: Vec<String>,
    /// Sender of emails [default: the user name in the URL]
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// Recipient of emails (repeatable)
    #[arg(long, value_name = "ADDRESS")]
    to: Vec<String>,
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
        NotifyCommand::Add(args) => add(context, &client, *args).await,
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
        url: if args.url == "-" { text_from_stdin("URL")? } else { args.url },
        format: args.format.map(|format| format.to_string()).unwrap_or_default(),
        stack: args.stack.unwrap_or_default(),
        heartbeat_ms: args.heartbeat,
        development_delay_ms: args.development_delay,
        remind_ms: args.remind,
        logs: args.logs,
        get: args.method.is_some_and(|method| method.eq_ignore_ascii_case("GET")),
        headers: read_headers(args.header)?,
        from: args.from.unwrap_or_default(),
        to: args.to,
        request_id: context.request_id(),
    };
    let sent = client.send(&request, Control::add_receiver);
    sent.await?;
    eprintln!("Receiver {name} is added. To try it, run \"weft notify test {name}\".");
    output::lines(&[name])
}

/// Replaces each `@FILE` by the lines of the file, as curl does.
fn read_headers(given: Vec<String>) -> anyhow::Result<Vec<String>> {
    let mut headers = Vec::new();
    for header in given {
        let Some(path) = header.strip_prefix('@') else {
            headers.push(header);
            continue;
        };
        let failed = || format!("cannot read headers from {path}");
        let text = text_file::read(Path::new(path)).with_context(failed)?;
        ensure!(!text.trim().is_empty(), "{}: it is empty", failed());
        let lines = text.split(['\r', '\n']).filter(|line| !line.trim().is_empty());
        headers.extend(lines.map(str::to_owned));
    }
    Ok(headers)
}

async fn ls(context: &CliContext, client: &Client, args: &LsArgs) -> anyhow::Result<()> {
    let request = wire::ListReceiversRequest {};
    let listed = client.read(&request, Control::list_receivers).await?.receivers;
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
    client.control().test_receiver(request).await.map_err(RequestError::from)?;
    output::lines(&[format!("Receiver {name} has accepted a test message.")])
}
