//! Sends the requests that the commands for backup targets share.

use crate::cli_context::CliContext;
use crate::fetch;
use crate::render::backup::TargetRow;
use anyhow::ensure;
use weft_client::{Client, Control, RequestError};
use weft_proto::wire::{self, UpdateBackupTargetRequest};

/// Fetches a target.
pub(super) async fn find(client: &Client, name: &str) -> anyhow::Result<Option<TargetRow>> {
    Ok(fetch::backup_targets(client).await?.into_iter().find(|target| target.name == name))
}

/// Rejects a manager that ignores the settings which targets got with release 0.4.0.
pub(super) fn check_release(target: Option<&TargetRow>) -> anyhow::Result<()> {
    ensure!(
        target.is_none_or(|target| target.access.is_some()),
        "the manager runs an older release, which lacks this option: upgrade it first"
    );
    Ok(())
}

/// Returns the name of the removed target.
pub(super) async fn remove(
    context: &CliContext,
    client: &Client,
    target: String,
    force: bool,
) -> Result<String, RequestError> {
    let request =
        wire::RemoveBackupTargetRequest { target, force, request_id: context.request_id() };
    let sent = client.send(&request, Control::remove_backup_target);
    Ok(sent.await?.name)
}

/// Changes a target.
pub(super) async fn send(
    context: &CliContext,
    client: &Client,
    name: &str,
    request: UpdateBackupTargetRequest,
) -> anyhow::Result<()> {
    let request = UpdateBackupTargetRequest {
        target: name.to_owned(),
        request_id: context.request_id(),
        ..request
    };
    let sent = client.send(&request, Control::update_backup_target);
    Ok(sent.await.map(drop)?)
}
