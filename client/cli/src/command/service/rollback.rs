//! `weft service rollback`, and `weft service update --rollback`.

use crate::cli_context::CliContext;
use crate::command::service::update;
use crate::command::service::update::UpdateArgs;
use crate::convergence::wait;
use crate::convergence::wait::WaitArgs;
use crate::{fetch, output};
use clap::Args;
use weft_client::Control;
use weft_client::convergence::Intent;
use weft_client::terminal_text::one_line;
use weft_proto::object::Service;
use weft_proto::spec::ServiceSpec;
use weft_proto::wire;

/// Options of `weft service rollback`.
#[derive(Debug, Args)]
pub(crate) struct RollbackArgs {
    /// Service name, ID or unique ID prefix
    #[arg(value_name = "SERVICE")]
    target: String,
    /// Roll back even if a path then gets other data, or none
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

/// Options of `weft service update`, with `--rollback`.
#[derive(Debug, Args)]
pub(crate) struct UpdateOrRollback {
    #[command(flatten)]
    pub(super) update: UpdateArgs,
    /// Roll back to the previous spec, like "weft service rollback"; other changes are ignored
    #[arg(long)]
    rollback: bool,
}

pub(super) async fn update(context: &CliContext, args: UpdateOrRollback) -> anyhow::Result<()> {
    if !args.rollback {
        return update::run(context, args.update).await;
    }
    let (target, force, wait) = args.update.without_changes();
    run(context, &RollbackArgs { target, force, wait }).await
}

pub(super) async fn run(context: &CliContext, args: &RollbackArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    // The request reports what is wrong with the target.
    let before = fetch::service(&client, &args.target).await.ok();
    let request = wire::RollbackServiceRequest {
        target: args.target.clone(),
        version: 0,
        request_id: context.request_id(),
        force: args.force,
        docker: None,
    };
    let response = client.send(&request, Control::rollback_service).await?;
    let service = Service::try_from(response.service.unwrap_or_default())?;
    output::text(service.id.as_str())?;
    output::warnings(&response.warnings);
    if let Some((before, _)) = &before {
        let restored = service.spec.with_force_update(before.spec.task.force_update);
        eprintln!("{}", one_line(&summary(&before.spec, &restored)));
    }
    let intent = before.map_or(Intent::Run, |(old, _)| Intent::update(old));
    wait::converge(context, &client, &args.wait, &service, &intent).await
}

/// Says what a rollback changes, by the keys of a stack file.
fn summary(before: &ServiceSpec, after: &ServiceSpec) -> String {
    let (mut before, mut changes) = (before.clone(), Vec::new());
    if let (Some(old), Some(new)) = (&mut before.task.image, &after.task.image)
        && let (Some(from), Some(to)) = (&old.digest, &new.digest)
        && old.reference == new.reference
        && from != to
    {
        changes.push(format!("image: {} -> {}", from.short(), to.short()));
        old.digest.clone_from(&new.digest);
    }
    changes.extend(weft_stack::changes(&before, after));
    if changes.is_empty() {
        changes.push("the previous spec has the same settings".to_owned());
    }
    format!("Rolling back {}: {}", after.name, changes.join(", "))
}
