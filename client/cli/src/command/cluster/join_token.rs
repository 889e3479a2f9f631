//! `weft cluster join-token`.

use crate::cli_context::CliContext;
use crate::multi_target::each_together;
use crate::output::FormatArgs;
use crate::output::row_format::DisplayFields;
use crate::render::join_token::TokenRow;
use crate::value::label::Label;
use crate::{output, render};
use anyhow::bail;
use clap::{Args, Subcommand};
use weft_client::{Control, RequestError};
use weft_proto::time::Timestamp;
use weft_proto::{Role, wire};

/// Options of `weft cluster join-token`.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    after_help = "Each role has a default token, which is valid until it is rotated with --rotate. Passing \
         --ttl, --uses, --label, --approve or --name creates an additional token, like \"weft \
         cluster join-token create\"; that token is shown only once."
)]
pub(crate) struct JoinTokenArgs {
    #[command(subcommand)]
    command: Option<TokenCommand>,
    /// Role of nodes that join with the token: worker or manager
    #[arg(value_name = "ROLE", required = true)]
    role: Option<Role>,
    /// Rotate the default token, invalidating the old one
    #[arg(long, conflicts_with_all = ["ttl", "uses", "label", "approve", "name"])]
    rotate: bool,
    #[command(flatten)]
    limits: TokenLimits,
    /// Only display the token
    #[arg(short, long)]
    quiet: bool,
}

/// Subcommands of `weft cluster join-token`.
#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// Create a restricted join token; it is shown only once
    Create(CreateArgs),
    /// List the tokens created with `weft cluster join-token create`
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Revoke one or more join tokens; nodes that already joined are not affected
    Rm(RmArgs),
}

/// Limits of a token, and settings of nodes that join with it.
#[derive(Debug, Args)]
struct TokenLimits {
    /// Validity period, e.g. 30m or 24h [default: no expiry]
    #[arg(long, value_name = "DURATION", value_parser = ttl)]
    ttl: Option<u64>,
    /// Maximum number of nodes that can join with the token [default: unlimited]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    uses: Option<u32>,
    /// Add a label to nodes that join with the token (repeatable)
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<Label>,
    /// Require approval with "weft node accept" for nodes that join with the token
    #[arg(long)]
    approve: bool,
    /// Name of the token
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    name: String,
}

impl TokenLimits {
    fn none(&self) -> bool {
        self.ttl.is_none()
            && self.uses.is_none()
            && self.label.is_empty()
            && !self.approve
            && self.name.is_empty()
    }
}

/// Options of `weft cluster join-token create`.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  weft cluster join-token create --role worker --ttl 1h --uses 3 --label \
                  zone=a"
)]
struct CreateArgs {
    /// Role of nodes that join with the token: worker or manager
    #[arg(long, value_name = "ROLE")]
    role: Role,
    #[command(flatten)]
    limits: TokenLimits,
    /// Only display the token
    #[arg(short, long)]
    quiet: bool,
}

/// Options of `weft cluster join-token ls`.
#[derive(Debug, Args)]
struct LsArgs {
    #[command(flatten)]
    output: FormatArgs,
    /// Only display IDs
    #[arg(short, long)]
    quiet: bool,
}

/// Options of `weft cluster join-token rm`.
#[derive(Debug, Args)]
struct RmArgs {
    /// Token names, IDs or unique ID prefixes
    #[arg(required = true, value_name = "TOKEN")]
    targets: Vec<String>,
}

/// Parses a validity period, which must not be zero.
fn ttl(text: &str) -> Result<u64, String> {
    match weft_units::millis(text)? {
        0 => Err("expected more than 0; omit --ttl for a token that does not expire".to_owned()),
        millis => Ok(millis),
    }
}

pub(super) async fn run(context: &CliContext, args: JoinTokenArgs) -> anyhow::Result<()> {
    match args.command {
        Some(TokenCommand::Create(args)) => {
            create(context, args.role, args.limits, args.quiet).await
        }
        Some(TokenCommand::Ls(args)) => ls(context, &args).await,
        Some(TokenCommand::Rm(args)) => rm(context, args).await,
        None => match args.role {
            None => bail!("missing role: expected worker or manager"),
            Some(role) if args.limits.none() => {
                default_token(context, role, args.rotate, args.quiet).await
            }
            Some(role) => create(context, role, args.limits, args.quiet).await,
        },
    }
}

/// Shows or rotates the default token of a role.
async fn default_token(
    context: &CliContext,
    role: Role,
    rotate: bool,
    quiet: bool,
) -> anyhow::Result<()> {
    let request = wire::GetJoinTokenRequest {
        request_id: context.request_id(),
        role: wire::NodeRole::from(role).into(),
        rotate,
    };
    let response = context.connect().await?.send(&request, Control::get_join_token).await?;
    if quiet {
        return output::text(&response.token);
    }
    let command =
        render::cluster::join_command(&role.to_string(), &response.token, &response.manager_addrs);
    if rotate {
        output::text(&format!(
            "The {role} token was rotated; the old one no longer works.\n\n{command}"
        ))
    } else {
        output::text(&command)
    }
}

async fn create(
    context: &CliContext,
    role: Role,
    limits: TokenLimits,
    quiet: bool,
) -> anyhow::Result<()> {
    let request = wire::CreateJoinTokenRequest {
        role: wire::NodeRole::from(role).into(),
        name: limits.name,
        ttl_ms: limits.ttl.unwrap_or(0),
        uses: limits.uses.unwrap_or(0),
        labels: limits.label.into_iter().map(Into::into).collect(),
        approve: limits.approve,
    };
    let client = context.connect().await?;
    let response =
        client.control().create_join_token(request).await.map_err(RequestError::from)?.into_inner();
    if quiet {
        return output::text(&response.token);
    }
    let created = response.made.unwrap_or_default();
    let row = render::join_token::row(created, context.now());
    output::text(&format!(
        "{}\n\n{}",
        render::cluster::join_command(&role.to_string(), &response.token, &response.manager_addrs),
        render::join_token::created(&row)
    ))
}

async fn ls(context: &CliContext, args: &LsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let request = wire::ListJoinTokensRequest {};
    let response = client.read(&request, Control::list_join_tokens).await?;
    let now = Timestamp::from_millis(response.now_ms);
    let rows: Vec<TokenRow> =
        response.tokens.into_iter().map(|token| render::join_token::row(token, now)).collect();
    if args.quiet && !args.output.is_json() {
        return output::lines(&rows.iter().map(|row| &row.id).collect::<Vec<_>>());
    }
    let none = |_: &TokenRow| DisplayFields::new();
    let whole = args.output.shows_all();
    let table = |rows: &[TokenRow]| render::join_token::table(rows, now, whole);
    args.output.print(&rows, none, table)
}

async fn rm(context: &CliContext, args: RmArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let remove = async |target: String| {
        let request = wire::RemoveJoinTokenRequest { target };
        let response = client.control().remove_join_token(request).await;
        anyhow::Ok(response.map_err(RequestError::from)?.into_inner().id)
    };
    each_together(args.targets, remove, |id| output::text(&id)).await
}
