//! `weft stack history`, `diff`, `rollback`, `promote`, `cancel` and `forget`.

use crate::cli_context::CliContext;
use crate::command::stack::members;
use crate::command::stack::requests::Requests;
use crate::command::stack::unused_volumes::Before;
use crate::convergence::release::{conclude, watch};
use crate::convergence::wait::WaitArgs;
use crate::fetch::{self, cluster_name};
use crate::output::row_format::DisplayFields;
use crate::output::{self, FormatArgs};
use crate::render::release::{self as render, ChangeRow, ReleaseRow};
use clap::{Args, value_parser};
use weft_client::{Client, Control, RequestError, release};
use weft_proto::object::ReleaseKind;
use weft_proto::wire::update_release_request::Action;
use weft_proto::{Name, wire};

/// Options of `weft stack history`.
#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// Stack name
    #[arg(value_name = "STACK")]
    stack: Name,
    #[command(flatten)]
    output: FormatArgs,
}

/// Options of `weft stack diff`.
#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// Stack name
    #[arg(value_name = "STACK")]
    stack: Name,
    /// Number of a release [default: the one that a rollback would return to]
    #[arg(value_parser = value_parser!(u64).range(1..))]
    from: Option<u64>,
    /// Number of another release [default: the services as they are now]
    #[arg(value_parser = value_parser!(u64).range(1..))]
    to: Option<u64>,
    #[command(flatten)]
    output: FormatArgs,
}

/// Options of `weft stack rollback`.
#[derive(Debug, Args)]
pub(crate) struct RollbackArgs {
    /// Stack name
    #[arg(value_name = "STACK")]
    stack: Name,
    /// Number of the release to return to [default: the last good one before the current content]
    #[arg(value_parser = value_parser!(u64).range(1..))]
    release: Option<u64>,
    /// Description for the history
    #[arg(short, long, value_name = "TEXT", allow_hyphen_values = true)]
    message: Option<String>,
    /// Show what would change without making changes
    #[arg(long)]
    dry_run: bool,
    /// Roll back even if a path then gets other data, or none
    #[arg(long)]
    force: bool,
    /// Also bring back secrets that were replaced outside of a deployment, and versions that were rolled back
    #[arg(long)]
    with_secrets: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

/// Options of `weft stack promote` and `weft stack cancel`.
#[derive(Debug, Args)]
pub(crate) struct OpenReleaseArgs {
    /// Stack name
    #[arg(value_name = "STACK")]
    stack: Name,
    /// Number of the release [default: the one in progress]
    #[arg(value_parser = value_parser!(u64).range(1..))]
    release: Option<u64>,
    #[command(flatten)]
    wait: WaitArgs,
}

/// Options of `weft stack forget`.
#[derive(Debug, Args)]
pub(crate) struct ForgetArgs {
    /// Stack name
    #[arg(value_name = "STACK")]
    stack: Name,
    /// Number of the newest release to remove
    #[arg(value_parser = value_parser!(u64).range(1..))]
    release: u64,
}

/// Connects, and returns the releases of a stack that exists.
async fn connect(
    context: &CliContext,
    stack: &Name,
) -> anyhow::Result<(Client, Vec<wire::ReleaseListing>)> {
    let client = context.connect().await?;
    let releases = releases_of(&client, stack).await?;
    Ok((client, releases))
}

async fn releases_of(client: &Client, stack: &Name) -> anyhow::Result<Vec<wire::ReleaseListing>> {
    let history = release::history(client, stack.as_str()).await?;
    if history.releases.is_empty() {
        members::services(client, stack).await?;
    }
    Ok(history.releases)
}

pub(super) async fn history(context: &CliContext, args: HistoryArgs) -> anyhow::Result<()> {
    let (_, releases) = connect(context, &args.stack).await?;
    let rows: Vec<ReleaseRow> = releases.into_iter().map(ReleaseRow::from).collect();
    let table = |rows: &[ReleaseRow]| render::table(rows, args.stack.as_str(), context.now());
    args.output.print(&rows, |_| DisplayFields::new(), table)
}

pub(super) async fn diff(context: &CliContext, args: DiffArgs) -> anyhow::Result<()> {
    let (client, _) = connect(context, &args.stack).await?;
    let request = wire::DiffReleasesRequest {
        stack: args.stack.to_string(),
        from: args.from.unwrap_or_default(),
        to: args.to.unwrap_or_default(),
    };
    let compared = client.send(&request, Control::diff_releases).await?;
    let to = args.to.map_or("now".to_owned(), |number| format!("release {number}"));
    let what = if compared.changes.is_empty() { "no changes" } else { "changes" };
    eprintln!("weft: {what} from release {} to {to}", compared.from);
    let rows: Vec<ChangeRow> = compared.changes.into_iter().map(ChangeRow::from).collect();
    args.output.print(&rows, |_| DisplayFields::new(), |rows| render::changes("", rows))
}

pub(super) async fn roll_back(context: &CliContext, args: RollbackArgs) -> anyhow::Result<()> {
    let stack = &args.stack;
    let client = context.connect().await?;
    print_cluster(context, &client, stack).await?;
    releases_of(&client, stack).await?;
    let deployed = fetch::deployed(&client).await?;
    let listings = members::volume_listings(&client).await?;
    let request = wire::RollbackStackRequest {
        stack: stack.to_string(),
        to: args.release.unwrap_or_default(),
        message: args.message.unwrap_or_default(),
        dry_run: args.dry_run,
        request_id: context.request_id(),
        force: args.force,
        with_secrets: args.with_secrets,
    };
    let wire::RollbackStackResponse { number, to, changes, warnings } =
        client.send(&request, Control::rollback_stack).await?;
    if number == 0 && changes.is_empty() {
        eprintln!("weft: stack {stack} already runs the content of release {to}");
        output::warnings(&warnings);
        return Ok(());
    }
    eprintln!("weft: {} back to release {to}", if args.dry_run { "would roll" } else { "rolling" });
    output::warnings(&warnings);
    if number == 0 {
        return output::text(&render::changes(
            "would ",
            &Vec::from_iter(changes.into_iter().map(ChangeRow::from)),
        ));
    }
    let listed = watch(context, &client, &args.wait, stack, number).await?;
    let services = deployed.services.iter().map(|(service, _)| service);
    let before = Before::of(stack, services, &listings);
    // Without a file, only its mounts show what the stack has dropped.
    let requests = Requests { context, client: &client };
    before.leave_unused(requests, |name| !before.mounted(name)).await;
    conclude(&client, stack, &listed).await
}

pub(super) async fn promote(context: &CliContext, args: OpenReleaseArgs) -> anyhow::Result<()> {
    let stack = &args.stack;
    let client = context.connect().await?;
    print_cluster(context, &client, stack).await?;
    releases_of(&client, stack).await?;
    let number = update(context, &client, stack, args.release, Action::Promote).await?;
    conclude(&client, stack, &watch(context, &client, &args.wait, stack, number).await?).await
}

pub(super) async fn cancel(context: &CliContext, args: OpenReleaseArgs) -> anyhow::Result<()> {
    let stack = &args.stack;
    let (client, _) = connect(context, stack).await?;
    let number = update(context, &client, stack, args.release, Action::Cancel).await?;
    let listed = watch(context, &client, &args.wait, stack, number).await?;
    eprintln!("weft: release {number} of stack {stack} was cancelled");
    if !listed.steps.is_empty() {
        let back = format!(", or go back with \"weft stack rollback {stack}\"");
        let back = if listed.has_earlier { back.as_str() } else { "" };
        eprintln!("weft: its changes so far stay: deploy again{back}");
    }
    Ok(())
}

pub(super) async fn forget(context: &CliContext, args: ForgetArgs) -> anyhow::Result<()> {
    let (client, _) = connect(context, &args.stack).await?;
    let number = update(context, &client, &args.stack, Some(args.release), Action::Forget).await?;
    output::text(&format!("remove releases up to {number}"))
}

/// Cancels the open releases of a stack that is about to be removed, which would bring it back.
pub(super) async fn cancel_all(
    context: &CliContext,
    client: &Client,
    stack: &Name,
) -> anyhow::Result<()> {
    let releases = release::history(client, stack.as_str()).await?.releases;
    let is_open = |it: &&wire::ReleaseListing| {
        release::state(it).is_some_and(|state| !state.has_ended())
            && it.kind.parse() != Ok(ReleaseKind::Manual)
    };
    for open in releases.iter().rev().filter(is_open) {
        match update(context, client, stack, Some(open.number), Action::Cancel).await {
            Ok(number) => eprintln!("weft: release {number} was cancelled"),
            // It has ended by itself.
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

async fn update(
    context: &CliContext,
    client: &Client,
    stack: &Name,
    number: Option<u64>,
    action: Action,
) -> Result<u64, RequestError> {
    let request = wire::UpdateReleaseRequest {
        stack: stack.to_string(),
        number: number.unwrap_or_default(),
        action: action.into(),
        request_id: context.request_id(),
    };
    Ok(client.send(&request, Control::update_release).await?.number)
}

/// Says which cluster a command is about to change.
pub(super) async fn print_cluster(
    context: &CliContext,
    client: &Client,
    stack: &Name,
) -> anyhow::Result<()> {
    use weft_client::contexts::Remote;
    let cluster = match context.context_in_use()? {
        None => format!("the cluster of this machine ({})", context.socket().display()),
        Some((name, remote)) => {
            let managers: Vec<String> = match &remote {
                Remote::Bundle(bundle) => bundle.managers.iter().map(ToString::to_string).collect(),
                Remote::Ssh(ssh) => ssh.destinations.iter().map(ToString::to_string).collect(),
            };
            format!("context {name} ({})", managers.join(", "))
        }
    };
    match cluster_name(client).await {
        Some(name) => eprintln!("weft: stack {stack} in {name}, {cluster}"),
        None => eprintln!("weft: stack {stack} in {cluster}"),
    }
    Ok(())
}
