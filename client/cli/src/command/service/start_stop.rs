//! `weft service restart`, `weft service stop` and `weft service start`.

use crate::cli_context::CliContext;
use crate::conflict_retry::retry_on_conflict;
use crate::convergence::wait;
use crate::convergence::wait::WaitArgs;
use crate::multi_target::{both, each_together};
use crate::{fetch, output};
use clap::Args;
use weft_client::convergence::Intent;
use weft_client::{Client, Control, service_change};
use weft_proto::object::Service;
use weft_proto::wire;

/// Options of `weft service restart`, `stop` and `start`.
#[derive(Debug, Args)]
pub(crate) struct StartStopArgs {
    /// Service names, IDs or unique ID prefixes
    #[arg(required = true, value_name = "SERVICE")]
    targets: Vec<String>,
    #[command(flatten)]
    wait: WaitArgs,
}

/// The operation to apply to the services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    /// Replace their tasks, or start them if they are stopped.
    Restart,
    Stop,
    Start,
}

/// Applies the operation to all services first and waits afterwards, so that they converge
/// concurrently.
pub(super) async fn run(
    context: &CliContext,
    switch: Operation,
    args: &StartStopArgs,
) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let mut changed = Vec::with_capacity(args.targets.len());
    let change = async |target: &String| {
        let (service, intent) = match switch {
            Operation::Restart => {
                let restarted = retry_on_conflict(async || restart(context, &client, target).await);
                (restarted.await?, Intent::Run)
            }
            Operation::Stop => (stop(context, &client, target).await?, Intent::Stop),
            Operation::Start => (start(context, &client, target).await?, Intent::Run),
        };
        anyhow::Ok((service, intent))
    };
    let error = each_together(&args.targets, change, |(service, intent)| {
        let name = service.spec.name.to_string();
        changed.push((service, intent));
        output::text(&name)
    })
    .await;
    let converged = async |(service, intent): (Service, Intent)| {
        wait::converge(context, &client, &args.wait, &service, &intent).await
    };
    let waited = each_together(changed, converged, Ok);
    both(error, waited.await)
}

async fn restart(context: &CliContext, client: &Client, target: &str) -> anyhow::Result<Service> {
    let (old, _) = fetch::service(client, target).await?;
    if old.stopped {
        return start(context, client, old.id.as_str()).await;
    }
    let mut spec = wire::ServiceSpec::from(&old.spec);
    service_change::force_update(spec.task.get_or_insert_default());
    let request = wire::UpdateServiceRequest {
        target: old.id.to_string(),
        version: old.meta.version,
        spec: Some(spec),
        request_id: context.request_id(),
        ..wire::UpdateServiceRequest::default()
    };
    read(client.send(&request, Control::update_service).await?.service)
}

async fn stop(context: &CliContext, client: &Client, target: &str) -> anyhow::Result<Service> {
    let request =
        wire::StopServiceRequest { target: target.to_owned(), request_id: context.request_id() };
    read(client.send(&request, Control::stop_service).await?.service)
}

async fn start(context: &CliContext, client: &Client, target: &str) -> anyhow::Result<Service> {
    let request =
        wire::StartServiceRequest { target: target.to_owned(), request_id: context.request_id() };
    read(client.send(&request, Control::start_service).await?.service)
}

fn read(service: Option<wire::Service>) -> anyhow::Result<Service> {
    Ok(Service::try_from(service.unwrap_or_default())?)
}
