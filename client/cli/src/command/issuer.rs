//! `weft issuer`.

use crate::cli_context::CliContext;
use crate::multi_target::each;
use crate::output::{self, FormatArgs};
use crate::render::table;
use crate::value::credentials::text_from_stdin;
use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde::Serialize;
use std::path::PathBuf;
use weft_client::terminal_text::one_line;
use weft_client::{Client, Control, text_file};
use weft_proto::object::Issuer;
use weft_proto::wire;

const EXAMPLES: &str = "\
Examples:
  # For people
  weft issuer add team https://id.example.com --client-id weft --client-secret-stdin
  weft user create devs --role operator --stack shop --issuer team --claim groups=dev

  # For pipelines
  weft issuer add github https://token.actions.githubusercontent.com
  weft user create ci --role operator --stack shop --issuer github \\
      --claim repository_id=4711 --claim ref=refs/heads/main --claim event_name=push";

/// Subcommands of `weft issuer`.
#[derive(Debug, Subcommand)]
pub(crate) enum IssuerCommand {
    /// Trust an OpenID Connect provider; only users with its name and matching claims get access
    Add(AddArgs),
    /// List issuers
    #[command(visible_alias = "list")]
    Ls {
        #[command(flatten)]
        output: FormatArgs,
    },
    /// Remove one or more issuers, and end the sessions of their users
    Rm {
        /// Names of the issuers
        #[arg(required = true, value_name = "ISSUER")]
        names: Vec<String>,
    },
}

/// Options of `weft issuer add`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct AddArgs {
    /// Name of the issuer (lowercase letters, digits and '-')
    name: String,
    /// Its URL, as in the claim iss of its tokens
    url: String,
    /// ID of the client that is registered for Weft; without it, the issuer is for pipelines
    #[arg(long, value_name = "ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    client_id: Option<String>,
    /// Read the client secret from standard input
    #[arg(long, requires = "client_id")]
    client_secret_stdin: bool,
    /// Scopes to ask for, separated by commas [default: email, profile, groups and offline_access, if
    /// supported]
    #[arg(long, value_name = "LIST", value_delimiter = ',', requires = "client_id")]
    scope: Vec<String>,
    /// Trust only these root certificates (PEM) for the provider's HTTPS
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Replace all settings of the issuer with this name and URL, and keep its sessions
    #[arg(long)]
    replace: bool,
    /// Keep the users of the issuer with this name although its URL has changed; they sign in again
    #[arg(long)]
    move_users: bool,
}

/// Issuer in a list. The keys of its JSON are stable.
#[derive(Serialize)]
struct Row {
    name: String,
    url: String,
    kind: &'static str,
    audience: String,
    scopes: Vec<String>,
}

pub(super) async fn run(context: &CliContext, command: IssuerCommand) -> anyhow::Result<()> {
    let client = context.connect().await?;
    match command {
        IssuerCommand::Add(args) => add(context, &client, args).await,
        IssuerCommand::Ls { output } => ls(&client, &output).await,
        IssuerCommand::Rm { names } => {
            each(names, async |name: String| {
                let request = wire::RemoveIssuerRequest { name, request_id: context.request_id() };
                let users = client.send(&request, Control::remove_issuer).await?.users;
                if !users.is_empty() {
                    output::warnings(&[format!(
                        "these users can no longer sign in: {}",
                        users.join(", ")
                    )]);
                }
                output::text(&request.name)
            })
            .await
        }
    }
}

async fn add(context: &CliContext, client: &Client, args: AddArgs) -> anyhow::Result<()> {
    let read = |file: PathBuf| {
        text_file::read(&file).with_context(|| format!("cannot read {} as PEM", file.display()))
    };
    let name = args.name;
    let issuer = wire::Issuer {
        name: name.clone(),
        url: args.url,
        client_id: args.client_id.clone().unwrap_or_default(),
        scopes: args.scope,
        // An empty file must not mean the system's roots.
        ca_pem: args
            .ca_file
            .map(read)
            .transpose()?
            .map(|pem| format!("{}\n", *pem))
            .unwrap_or_default(),
        required_claim: String::new(),
    };
    let request = wire::AddIssuerRequest {
        issuer: Some(issuer),
        client_secret: args
            .client_secret_stdin
            .then(|| text_from_stdin("client secret"))
            .transpose()?
            .unwrap_or_default(),
        replace: args.replace,
        move_users: args.move_users,
        request_id: context.request_id(),
    };
    let wire::AddIssuerResponse { audience, warnings, moved_users } =
        client.send(&request, Control::add_issuer).await?;
    output::warnings(&warnings);
    if !moved_users.is_empty() {
        eprintln!("These users now sign in at the new URL: {}", one_line(&moved_users.join(", ")));
    } else if args.move_users {
        output::warnings(&["no user was moved".to_owned()]);
    }
    let (port, path) = (Issuer::LOGIN_PORT, Issuer::CALLBACK_PATH);
    match args.client_id {
        Some(_) => eprintln!(
            "Register these redirect URIs at the provider:\n  http://localhost:{port}{path}{name}\n  \
             https://CONSOLE{path}{name}, with the host name of the shared console"
        ),
        None => {
            eprintln!("This issuer is for pipelines. Their tokens need the audience {audience}")
        }
    }
    output::text(&name)
}

async fn ls(client: &Client, output: &FormatArgs) -> anyhow::Result<()> {
    let listed = client.send(&wire::ListIssuersRequest {}, Control::list_issuers).await?;
    let row = |it: wire::Issuer| {
        let (kind, audience) = if it.client_id.is_empty() {
            ("pipelines", listed.audience.clone())
        } else {
            ("people", it.client_id)
        };
        Row { name: it.name, url: it.url, kind, audience, scopes: it.scopes }
    };
    let rows: Vec<Row> = listed.issuers.into_iter().map(row).collect();
    let line = |row: &Row| {
        [
            row.name.clone(),
            row.url.clone(),
            row.kind.to_owned(),
            row.audience.clone(),
            row.scopes.join(","),
        ]
    };
    output.print(
        &rows,
        |_| Vec::new(),
        |rows| table::table(["NAME", "URL", "FOR", "AUDIENCE", "SCOPES"], rows.iter().map(line)),
    )
}
