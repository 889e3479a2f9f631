//! `weft node drain --dry-run`.

use crate::cli_context::CliContext;
use crate::convergence::volume_job::JobRunner;
use crate::{fetch, output};
use anyhow::bail;
use tonic::Code;
use weft_client::drain::VolumeMoves;
use weft_client::terminal_text::one_line;
use weft_client::{Client, Control};
use weft_proto::object::Node;
use weft_proto::wire;

/// Prints what would happen to the volumes and the tasks of some nodes.
pub(super) async fn run(
    context: &CliContext,
    client: &Client,
    targets: &[String],
    moves_volumes: bool,
) -> anyhow::Result<()> {
    let moved_volumes =
        if moves_volumes { try_moves(context, client, targets).await? } else { Vec::new() };
    let request = wire::PreviewDrainRequest { targets: targets.to_vec(), moved_volumes };
    let preview = match client.send(&request, Control::preview_drain).await {
        Err(error) if error.code() == Code::Unimplemented => {
            bail!(
                "this manager is too old for a dry run of a drain: upgrade it; nothing has changed"
            )
        }
        answer => answer?,
    };
    let names = targets.join(" ");
    if preview.effects.is_empty() {
        return output::text(&format!("Would drain {names}, where no task runs."));
    }
    output::text(&format!("Would drain {names}:"))?;
    for effect in &preview.effects {
        output::text(&format!("  {}", one_line(effect)))?;
    }
    if !moves_volumes && preview.volumes_can_move {
        eprintln!("To move volumes with their tasks: weft node drain {names} --move-volumes");
    }
    Ok(())
}

/// Has each move measured and prints it. Returns the names of the volumes.
async fn try_moves(
    context: &CliContext,
    client: &Client,
    targets: &[String],
) -> anyhow::Result<Vec<String>> {
    let listed = fetch::nodes(client).await?;
    let find = |target: &String| fetch::find_node(&listed.all, &listed.own, target).cloned();
    let nodes: Vec<Node> = targets.iter().map(find).collect::<anyhow::Result<_>>()?;
    let mut moves = VolumeMoves::new(client.clone(), nodes.clone());
    let mut runner = JobRunner::new(context, client)?;
    let mut moved = Vec::new();
    while let Some(request) = moves.next_move().await? {
        let job =
            runner.run(wire::StartVolumeJobRequest { dry_run: true, ..request }, false).await?;
        // A drain pauses all of them first, which a dry run must not.
        if let Some(node) = nodes.iter().find(|node| job.to == Some(node.id)) {
            let host = one_line(&node.description.hostname);
            eprintln!("weft: {host} is drained too, so this move would need another node");
        }
        moves.record(&job);
        moved.extend(job.names().map(str::to_owned));
    }
    Ok(moved)
}
