//! Finds and changes receivers in the state.

use crate::http_routing::acme::only_version;
use crate::store::State;
use weft_proto::SecretOrConfigId;
use weft_proto::command::Change;
use weft_proto::object::{Data, Meta, Receiver, SecretOrConfig};
use weft_proto::spec::{Labels, SecretOrConfigKind, SecretOrConfigSpec};

/// Prefix of the name of a receiver's secret. The store keeps such names unique.
const SECRET_PREFIX: &str = "weft.notify.";
/// Maximum length of a receiver's name: what the prefix leaves of a secret's 64 characters.
pub const MAX_NAME: usize = 64 - SECRET_PREFIX.len();

/// Returns all receivers, with their secrets.
pub fn receivers(state: &State) -> impl Iterator<Item = (&SecretOrConfig, &Receiver)> {
    state.secret_records().filter_map(|secret| Some((&**secret, secret.receiver.as_deref()?)))
}

/// Returns a receiver, with its secret.
pub fn receiver(state: &State, id: SecretOrConfigId) -> Option<(&SecretOrConfig, &Receiver)> {
    let secret: &SecretOrConfig = state.secret_or_config(id)?;
    Some((secret, secret.receiver.as_deref()?))
}

/// Returns the secret of a new receiver; `None` if its name is too long.
pub fn new_secret(
    id: SecretOrConfigId,
    receiver: Receiver,
    url: &str,
    headers: &[String],
) -> Option<SecretOrConfig> {
    let name = format!("{SECRET_PREFIX}{}", receiver.name).parse().ok()?;
    let lines: Vec<&str> = [url].into_iter().chain(headers.iter().map(|it| it.trim())).collect();
    Some(SecretOrConfig {
        meta: Meta::default(),
        id,
        kind: SecretOrConfigKind::Secret,
        spec: SecretOrConfigSpec { name, labels: Labels::new(), template: false },
        versions: only_version(1, &Data::new(lines.join("\n").into_bytes())),
        acme: None,
        issuer: None,
        grant: None,
        rollouts: Default::default(),
        receiver: Some(Box::new(receiver)),
    })
}

/// Returns the change that replaces the record of a receiver. The store keeps its URL.
pub fn update(secret: &SecretOrConfig, receiver: Receiver) -> Change {
    let mut secret = secret.clone().without_data();
    secret.receiver = Some(Box::new(receiver));
    Change::update(secret)
}
