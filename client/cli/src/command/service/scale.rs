//! `weft service scale`.

use crate::cli_context::CliContext;
use crate::conflict_retry::retry_on_conflict;
use crate::convergence::wait;
use crate::convergence::wait::WaitArgs;
use crate::multi_target::{both, each_together};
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
    let find = async |scale: &Scale| {
        let (service, _) = fetch::service(&client, &scale.service).await?;
        anyhow::Ok((service, scale.replicas))
    };
    let mut wanted: Vec<(Service, u32)> = Vec::new();
    let missing = each_together(&args.targets, find, |(service, replicas)| {
        // The last number for a service counts: two changes of it would race.
        wanted.retain(|(earlier, _)| earlier.id != service.id);
        wanted.push((service, replicas));
        Ok(())
    })
    .await;
    let change = async |(service, replicas): (Service, u32)| {
        let id = service.id;
        let mut fetched = Some(service);
        let scaled = retry_on_conflict(async || {
            let old = match fetched.take() {
                Some(old) => old,
                None => fetch::service(&client, id.as_str()).await?.0,
            };
            one(context, &client, old, replicas).await
        });
        anyhow::Ok((scaled.await?, replicas))
    };
    let mut changed = Vec::with_capacity(wanted.len());
    let error = each_together(wanted, change, |((response, intent), replicas)| {
        output::warnings(&response.warnings);
        let service = Service::try_from(response.service.unwrap_or_default())?;
        let name = service.spec.name.clone();
        changed.push((service, intent));
        output::text(&format!("{name} scaled to {replicas}"))
    })
    .await;
    let converged = async |(service, intent): (Service, Intent)| {
        wait::converge(context, &client, &args.wait, &service, &intent).await
    };
    let waited = each_together(changed, converged, Ok);
    both(both(missing, error), waited.await)
}

/// Scales one service, starting from its current spec.
async fn one(
    context: &CliContext,
    client: &Client,
    old: Service,
    replicas: u32,
) -> anyhow::Result<(wire::UpdateServiceResponse, Intent)> {
    let mut spec = wire::ServiceSpec::from(&old.spec);
    match (&mut spec.replicated, &mut spec.replicated_job) {
        (Some(mode), _) => mode.replicas = replicas,
        (None, Some(mode)) => mode.completions = replicas,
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
    Ok((response, Intent::update(old)))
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
