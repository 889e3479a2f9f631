//! `weft cluster info`.

use crate::cli_context::CliContext;
use crate::output::Format;
use crate::{output, render};
use clap::Args;
use weft_client::{Client, RequestError};
use weft_proto::wire;

/// Options of `weft cluster info`.
#[derive(Debug, Args)]
pub(crate) struct InfoArgs {
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// Shows the information of a remote manager, which has no section for the local node.
async fn remote_info(client: &Client, args: &InfoArgs) -> anyhow::Result<()> {
    let (cluster, problem) = state(client).await?;
    let local = wire::InfoResponse {
        note: problem.unwrap_or_default(),
        state: "remote".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster_id: cluster.id.clone(),
        leader_node_id: cluster.leader_node_id.clone(),
        manager_addrs: cluster.members.iter().map(|member| member.addr.clone()).collect(),
        ..wire::InfoResponse::default()
    };
    let info = render::cluster::info(local, Some(cluster));
    match args.format {
        Format::Json => output::json(&info),
        Format::Table => output::text(&render::cluster::text(&info)),
    }
}

/// Fetches the cluster state. Without a leader, falls back to the responding manager's copy and
/// notes the error.
async fn state(
    client: &Client,
) -> Result<(wire::GetClusterResponse, Option<String>), RequestError> {
    let ask = async |stale| {
        let read = Some(wire::ReadOptions { stale, min_revision: 0 });
        let request = wire::GetClusterRequest { read };
        client
            .control()
            .get_cluster(request)
            .await
            .map(tonic::Response::into_inner)
            .map_err(RequestError::from)
    };
    match ask(false).await {
        Ok(cluster) => Ok((cluster, None)),
        Err(error) if error.is_transient() => {
            let known = ask(true).await;
            known.map(|known| (known, Some(error.to_string())))
        }
        Err(error) => Err(error),
    }
}

pub(super) async fn run(context: &CliContext, args: &InfoArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    if context.context_in_use()?.is_some() {
        return remote_info(&client, args).await;
    }
    let mut local =
        client.local().info(wire::InfoRequest {}).await.map_err(RequestError::from)?.into_inner();
    let mut cluster = None;
    if local.state == "manager" {
        match state(&client).await {
            Ok((known, problem)) => {
                local.leader_node_id.clone_from(&known.leader_node_id);
                local.note = problem.unwrap_or(local.note);
                cluster = Some(known);
            }
            // Still show the daemon's local information.
            Err(error) => local.note = error.to_string(),
        }
    }
    let info = render::cluster::info(local, cluster);
    match args.format {
        Format::Json => output::json(&info),
        Format::Table => output::text(&render::cluster::text(&info)),
    }
}
