//! `weft service scale`.

use crate::cli_context::CliContext;
use crate::conflict_retry::retry_on_conflict;
use crate::convergence::wait;
use crate::convergence::wait::WaitArgs;
use crate::multi_target::{both, each};
use crate::value::amount;
use crate::{fetch, output};
use anyhow::bail;
use clap::Args;
use std::str::FromStr;
use weft_client::convergence::Intent;
use weft_client::{Client, Control};
use weft_proto::object::Service;
use weft_proto::wire;

/// Options of `weft service scale`.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  weft service scale web=5 api=2")]
pub(crate) struct ScaleArgs {
    /// Service and the desired number of replicas
    #[arg(required = true, value_name = "SERVICE=N")]
    targets: Vec<Scale>,
    #[command(flatten)]
    wait: WaitArgs,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Scale {
    service: String,
    replicas: u32,
}

impl FromStr for Scale {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (service, replicas) = text
            .split_once('=')
            .filter(|(service, _)| !service.is_empty())
            .ok_or("expected SERVICE=N")?;
        let replicas = amount::replicas(replicas)
            .map_err(|error| format!("invalid number of replicas {replicas:?}: {error}"))?;
        Ok(Scale { service: service.to_owned(), replicas })
    }
}

pub(super) async fn run(context: &CliContext, args: &ScaleArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let mut changed = Vec::with_capacity(args.targets.len());
    let error = each(&args.targets, async |scale| {
        let (service, intent) =
            retry_on_conflict(async || one(context, &client, scale).await).await?;
        let name = service.spec.name.clone();
        changed.push((service, intent));
        output::text(&format!("{name} scaled to {}", scale.replicas))
    })
    .await;
    let waited = each(&changed, async |(service, intent)| {
        wait::converge(context, &client, &args.wait, service, intent).await
    });
    both(error, waited.await)
}

/// Scales one service, starting from its current spec.
async fn one(
    context: &CliContext,
    client: &Client,
    scale: &Scale,
) -> anyhow::Result<(Service, Intent)> {
    let (old, _) = fetch::service(client, &scale.service).await?;
    let mut spec = wire::ServiceSpec::from(&old.spec);
    match (&mut spec.replicated, &mut spec.replicated_job) {
        (Some(mode), _) => mode.replicas = scale.replicas,
        (None, Some(mode)) => mode.completions = scale.replicas,
        (None, None) => bail!(
            "service {} cannot be scaled: its mode is {}, with one task on every eligible node",
            old.spec.name,
            old.spec.mode
        ),
    }
    let request = wire::UpdateServiceRequest {
        target: old.id.to_string(),
        version: old.meta.version,
        spec: Some(spec),
        request_id: context.request_id(),
        ..wire::UpdateServiceRequest::default()
    };
    let response = client.send(&request, Control::update_service).await?;
    output::warnings(&response.warnings);
    Ok((Service::try_from(response.service.unwrap_or_default())?, Intent::update(old)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_scaled_to_a_number() {
        let scale = |text: &str| text.parse::<Scale>();
        assert_eq!(scale("web=3"), Ok(Scale { service: "web".to_owned(), replicas: 3 }));
        for bad in ["web", "=3", "web=", "web=-1", "web=many", "web=10001"] {
            assert!(scale(bad).is_err(), "{bad}");
        }
    }
}
