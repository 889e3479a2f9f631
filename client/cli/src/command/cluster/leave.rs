//! `weft cluster leave`.

use crate::cli_context::CliContext;
use crate::output;
use clap::Args;
use weft_client::RequestError;
use weft_proto::wire;

/// Options of `weft cluster leave`.
#[derive(Debug, Args)]
pub(crate) struct LeaveArgs {
    /// Force this node to leave, even if the cluster may lose its quorum or no manager is
    /// reachable; on the last manager, this deletes the cluster
    #[arg(short, long)]
    force: bool,
}

/// Runs `weft cluster leave` and `weft leave`.
pub(crate) async fn run(context: &CliContext, args: &LeaveArgs) -> anyhow::Result<()> {
    let request = wire::LeaveRequest { force: args.force };
    let wire::LeaveResponse { note, warnings } = context
        .connect_to_node()
        .await?
        .local()
        .leave(request)
        .await
        .map_err(RequestError::from)?
        .into_inner();
    output::warnings(&warnings);
    if note.is_empty() {
        return output::text("This node left the cluster.");
    }
    output::text(&format!("This node left the cluster. Remaining: {note}."))
}
