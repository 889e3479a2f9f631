//! Moves the volumes off nodes, for `weft node drain --move-volumes`.

use crate::cli_context::CliContext;
use crate::convergence::volume_job::JobRunner;
use crate::error::Interrupted;
use crate::fetch;
use weft_client::Client;
use weft_client::drain::VolumeMoves;

/// Moves the volumes off the nodes, which are left paused.
///
/// # Errors
/// A volume cannot move. The nodes then have their former availability again.
pub(super) async fn run(
    context: &CliContext,
    client: &Client,
    runner: &mut JobRunner<'_>,
    targets: &[String],
) -> anyhow::Result<()> {
    let listed = fetch::nodes(client).await?;
    let find = |target: &String| fetch::find_node(&listed.all, &listed.own, target).cloned();
    let nodes = targets.iter().map(find).collect::<anyhow::Result<_>>()?;
    let mut moves = VolumeMoves::new(client.clone(), nodes);
    let Err(error) = empty(context, runner, &mut moves).await else {
        return Ok(());
    };
    let notes = moves.give_up(|| context.request_id()).await;
    if error.is::<Interrupted>() {
        return Err(Interrupted(format!("{error}; {notes}")).into());
    }
    Err(error.context(notes))
}

async fn empty(
    context: &CliContext,
    runner: &mut JobRunner<'_>,
    moves: &mut VolumeMoves,
) -> anyhow::Result<()> {
    moves.begin(|| context.request_id()).await?;
    while let Some(request) = moves.next_move().await? {
        let started = runner.start(request).await?;
        let done = runner.wait(&started.job, false).await?;
        // Use standard error: scripts parse the IDs of the nodes.
        eprintln!("{}", done.outcome(context.now()));
        moves.record(&done.job);
    }
    Ok(())
}
