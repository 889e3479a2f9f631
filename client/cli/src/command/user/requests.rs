//! The requests that several subcommands of `weft user` send.

use crate::cli_context::CliContext;
use weft_client::{Client, Control};
use weft_proto::object::{RefreshGrant, User};
use weft_proto::wire;

/// Users, and what their issuers mean for them.
pub(super) struct Listing {
    pub(super) users: Vec<User>,
    /// Names of those whose issuer was removed, or has moved.
    pub(super) without_issuer: Vec<String>,
    pub(super) grants: Vec<RefreshGrant>,
}

pub(super) async fn fetch(client: &Client, target: &str, stale: bool) -> anyhow::Result<Listing> {
    let request = wire::ListUsersRequest { target: target.to_owned(), stale };
    let listed = client.read(&request, Control::list_users).await?;
    Ok(Listing {
        users: listed.users.into_iter().map(User::try_from).collect::<Result<_, _>>()?,
        without_issuer: listed.without_issuer,
        grants: listed.grants.into_iter().map(RefreshGrant::try_from).collect::<Result<_, _>>()?,
    })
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
