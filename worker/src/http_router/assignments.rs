//! Selects what the router needs of the node's desired state. Pure.

use std::collections::BTreeMap;
use weft_desired::{Desired, compare};
use weft_proto::SecretOrConfigId;
use weft_proto::assignment::{Assignment, Assignments, SecretOrConfigRecord};

/// Returns what changed for the router between two states: settings, routes, and the secrets that
/// they reference. The router gets no other secrets.
pub(super) fn delta(earlier: &Desired, now: &Desired) -> Assignments {
    let mut delta = Assignments {
        revision: now.revision,
        snapshot: false,
        upserts: Vec::new(),
        removals: Vec::new(),
        receipt: Vec::new(),
        managers: Vec::new(),
    };
    now.compare_http(earlier, &mut delta);
    let secret = |record: &SecretOrConfigRecord| Assignment::SecretOrConfig(record.clone());
    compare(&mut delta, &secrets(earlier), &secrets(now), secret);
    delta
}

fn secrets(desired: &Desired) -> BTreeMap<(SecretOrConfigId, u64), &SecretOrConfigRecord> {
    let record = |key| Some((key, desired.secrets_and_configs.get(&key)?));
    named(desired).filter_map(record).collect()
}

fn named(desired: &Desired) -> impl Iterator<Item = (SecretOrConfigId, u64)> {
    desired
        .http_services
        .values()
        .flat_map(|service| &service.secrets)
        .map(|secret| (secret.id, secret.version))
}
