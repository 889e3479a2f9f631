//! Ends the join tokens that a revoked machine has, since it could join again with them.

use crate::cluster;
use crate::error::ApiError;
use weft_core::store::State;
use weft_pki::{EntropyError, JoinToken, TokenSecret};
use weft_proto::Role;
use weft_proto::command::Change;
use weft_proto::object::{Cluster, IssuedToken, Node, Object};

/// The secrets of the default tokens that may replace the current ones.
#[derive(Debug)]
pub struct NewSecrets {
    worker: TokenSecret,
    manager: TokenSecret,
}

impl NewSecrets {
    /// Takes each from a source of random ones.
    pub fn from_source(
        random: impl Fn() -> Result<TokenSecret, EntropyError>,
    ) -> Result<Self, EntropyError> {
        Ok(Self { worker: random()?, manager: random()? })
    }
}

/// Adds the end of those tokens to the `changes` that remove a node. Returns a sentence about each.
pub(super) fn end(
    state: &State,
    node: &Node,
    secrets: &NewSecrets,
    changes: &mut Vec<Change>,
) -> Result<Vec<String>, ApiError> {
    let host = &node.description.hostname;
    // A manager may have been promoted, and its state has both default tokens.
    let manages = node.manager.is_some() || node.spec.role == Role::Manager;
    let may_have = |role, id| match node.join_token {
        Some(known) => id == Some(known),
        None => manages || role == Role::Worker,
    };
    let mut notes = Vec::new();
    let stored = cluster::get(state)?;
    for (role, token, secret) in [
        (Role::Worker, &stored.worker_token, &secrets.worker),
        (Role::Manager, &stored.manager_token, &secrets.manager),
    ] {
        let id = JoinToken::parse(token.expose()).ok().map(|token| token.secret().id());
        if manages || may_have(role, id) {
            change_cluster(changes, &stored, |it| cluster::replace_token(it, role, secret))?;
            notes.push(format!(
                "the default {role} token is replaced, so that {host} cannot join with it: \
                 \"weft cluster join-token {role}\" prints the new one"
            ));
        }
    }
    let usable = state.join_tokens().filter(|token| !token.is_used_up());
    for token in usable.filter(|token| may_have(token.role, Some(token.id))) {
        changes.push(Change::remove(IssuedToken::clone(token)));
        let name = if token.name.is_empty() { token.id.to_string() } else { token.name.clone() };
        notes.push(format!("join token {name} is removed, so that {host} cannot join with it"));
    }
    Ok(notes)
}

/// A transaction writes the cluster at most once, and a removal may do so already.
fn change_cluster(
    changes: &mut Vec<Change>,
    stored: &Cluster,
    change: impl FnOnce(&mut Cluster) -> Result<(), ApiError>,
) -> Result<(), ApiError> {
    for written in changes.iter_mut() {
        if let Change::Put { object: Object::Cluster(cluster), .. } = written {
            return change(cluster);
        }
    }
    let mut cluster = stored.clone();
    change(&mut cluster)?;
    changes.push(Change::update(cluster));
    Ok(())
}
