//! `weft service update`.

use crate::cli_context::CliContext;
use crate::command::service::container_flags::ContainerChanges;
use crate::command::service::flags::ServiceFlags;
use crate::command::service::list_changes::{ListChanges, Networks, Warnings};
use crate::command::service::{image, vip_scheduler};
use crate::conflict_retry::retry_on_conflict;
use crate::convergence::wait;
use crate::convergence::wait::WaitArgs;
use crate::value::env::Lookup;
use crate::value::shell_words::Words;
use crate::{environment, fetch, output};
use clap::{Arg, Args};
use weft_client::convergence::Intent;
use weft_client::{Client, Control, RequestError, service_change};
use weft_proto::convert::TooLarge;
use weft_proto::object::Service;
use weft_proto::wire;

const EXAMPLES: &str = "\
Examples:
  # Change the command; other settings are preserved
  weft service update web -- nginx -c /etc/nginx/other.conf -g 'daemon off;'

  # Update the image
  weft service update shop --image shop:1.8

  # Raise the memory limit, set an environment variable, and stop publishing target port 80
  weft service update api --limit-memory 512M --env-add LEVEL=debug --publish-rm 80

  # Restart all tasks, one at a time
  weft service update web --force

  # Rebalance the running tasks after adding nodes, within the service's update limits
  weft service update web --rebalance

An update replaces tasks. Data written outside a mount is lost.";

/// Removes the default from the help of an option that is shared with `service create`: here, an
/// omitted option keeps its current value.
fn without_default(arg: Arg) -> Arg {
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    match help.split_once(" [default: ") {
        Some((description, _)) => arg.help(description.to_owned()),
        None => arg,
    }
}

/// Options of `weft service update`.
#[derive(Clone, Debug, Args)]
#[command(after_long_help = EXAMPLES, mut_args(without_default))]
pub(crate) struct UpdateArgs {
    /// Service name, ID or unique ID prefix
    #[arg(value_name = "SERVICE")]
    target: String,
    #[command(flatten)]
    flags: ServiceFlags,
    #[command(flatten)]
    lists: ListChanges,
    /// Force an update even if no changes require it, if a path gets other data, or if a published
    /// port bypasses the password or the address list of a route
    #[arg(long)]
    force: bool,
    /// Rebalance running tasks across the current nodes, starting replacements first
    #[arg(long)]
    rebalance: bool,
    /// Replace the command's arguments, keeping the executable; quotes and backslashes work as in a
    /// shell, but nothing is expanded
    #[arg(long, value_name = "ARGS", allow_hyphen_values = true, conflicts_with = "command")]
    args: Option<Words>,
    /// Store your "docker login" credentials for the image's registry with the service (see also
    /// "weft registry login")
    #[arg(long)]
    with_registry_auth: bool,
    #[command(flatten)]
    container: ContainerChanges,
    // Ends the heading of the container options.
    #[command(flatten, next_help_heading = None::<&str>)]
    wait: WaitArgs,
    /// Replace the command and its arguments
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// Applies the options to the service's spec.
fn spec(
    old: &Service,
    args: UpdateArgs,
    networks: &Networks,
    lookup: Lookup<'_>,
) -> anyhow::Result<(wire::ServiceSpec, Warnings)> {
    let mut spec = wire::ServiceSpec::from(&old.spec);
    args.flags.apply_counts(&mut spec)?;
    args.flags.apply(&mut spec)?;
    let mut warnings = args.lists.apply(&mut spec, networks, lookup)?;
    let task = spec.task.get_or_insert_default();
    args.container.apply(task, &mut warnings);
    if !args.command.is_empty() {
        task.command = args.command;
    }
    if let Some(Words(words)) = args.args {
        // With an image, the command consists of arguments only.
        task.command.truncate(usize::from(task.image.is_none()));
        task.command.extend(words);
    }
    if args.force {
        service_change::force_update(task);
    }
    TooLarge::check_unsent(&spec)?;
    Ok((spec, warnings))
}

async fn network_names(client: &Client) -> anyhow::Result<Networks> {
    let all = fetch::networks(client, "").await?;
    Ok(all
        .into_iter()
        .map(|network| (network.id.to_string(), network.spec.name.to_string()))
        .collect())
}

pub(super) async fn run(context: &CliContext, mut args: UpdateArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    image::complete_digest(context, args.flags.container.image.as_mut()).await?;
    let wait = std::mem::take(&mut args.wait);
    let rebalance = args.rebalance;
    let (old, response) = retry_on_conflict(async || send(context, &client, &args).await).await?;
    let service = Service::try_from(response.service.unwrap_or_default())?;
    output::text(service.id.as_str())?;
    output::warnings(&response.warnings);
    let before = old.spec.task.image.as_ref();
    image::warn_if_unresolved(service.spec.task.image.as_ref(), before, response.image_refused);
    if rebalance {
        let name = &service.spec.name;
        let note = match response.moving {
            0 => format!("{name} is already balanced: no task has to move."),
            1 => format!("Moving 1 task of {name}."),
            moving => format!("Moving {moving} tasks of {name}."),
        };
        eprintln!("{note}");
    }
    vip_scheduler::warn_unsupported(&client, &service).await;
    let intent = Intent::update(old);
    if args.force {
        return wait::converge_forced(context, &client, &wait, &service, &intent).await;
    }
    wait::converge(context, &client, &wait, &service, &intent).await
}

/// Applies the options to the service as it is now. Returns that, and the response.
async fn send(
    context: &CliContext,
    client: &Client,
    args: &UpdateArgs,
) -> anyhow::Result<(Service, wire::UpdateServiceResponse)> {
    let (old, _) = fetch::service(client, &args.target).await?;
    let names = network_names(client).await?;
    let (mut spec, warnings) = spec(&old, args.clone(), &names, &environment::variable)?;
    fetch::check_variables_work(client, &[&spec]).await?;
    image::attach_login(&mut spec, args.with_registry_auth)?;
    let request = wire::UpdateServiceRequest {
        target: old.id.to_string(),
        // Optimistic locking: a concurrent change makes this one fail.
        version: old.meta.version,
        spec: Some(spec),
        rebalance: args.rebalance,
        request_id: context.request_id(),
        // Resolve even an unchanged name: the tag may point to a newer image.
        resolve_image: args.flags.has_image(),
        force: args.force,
    };
    let response = client.send(&request, Control::update_service).await;
    if !response.as_ref().is_err_and(RequestError::is_outdated) {
        warnings.0.iter().for_each(|warning| eprintln!("weft: {warning}"));
    }
    Ok((old, response?))
}

impl UpdateArgs {
    /// Returns the target and wait options only.
    pub(super) fn without_changes(self) -> (String, bool, WaitArgs) {
        (self.target, self.force, self.wait)
    }
}

#[cfg(test)]
#[path = "update_tests.rs"]
mod tests;
