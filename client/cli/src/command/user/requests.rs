//! The requests that several subcommands of `weft user` send.

use crate::cli_context::CliContext;
use weft_client::{Client, Control, RequestError};
use weft_proto::object::User;
use weft_proto::wire;

pub(super) async fn fetch(client: &Client, target: &str, stale: bool) -> anyhow::Result<Vec<User>> {
    let request = wire::ListUsersRequest { target: target.to_owned(), stale };
    let users =
        client.control().list_users(request).await.map_err(RequestError::from)?.into_inner().users;
    let users: Result<_, _> = users.into_iter().map(User::try_from).collect();
    Ok(users?)
}

pub(super) async fn send_update(
    context: &CliContext,
    request: wire::UpdateUserRequest,
) -> anyhow::Result<wire::UpdateUserResponse> {
    let request = wire::UpdateUserRequest { request_id: context.request_id(), ..request };
    let client = context.connect().await?;
    let updated = client.send(&request, Control::update_user).await?;
    crate::output::warnings(&updated.warnings);
    Ok(updated)
}
