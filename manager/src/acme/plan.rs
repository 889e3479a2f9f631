//! Decides which certificates to order, when to renew them, and which nodes an order waits for.
//! Pure.

use crate::acme::record::directory;
use crate::http_routing::{certificate_secret, cluster_of_router, ordered_by};
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_proto::command::Change;
use weft_proto::object::{AcmeCertificate, AcmeRecord, Feature, Meta, NodeState, SecretOrConfig};
use weft_proto::spec::{Labels, SecretOrConfigKind, SecretOrConfigSpec};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, SecretOrConfigId};

/// A certificate is renewed when one over this number of its lifetime is left, as Let's Encrypt
/// recommends.
const RENEW_AT: u32 = 3;
/// Maximum orders per `PERIOD`. Let's Encrypt allows 300 per account in three hours.
const MAX_ORDERS: usize = 200;
const PERIOD: Duration = Duration::from_secs(3 * 3600);

/// What to do about the certificates of HTTP routes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Adds certificates that routes now need, and removes unused ones.
    pub changes: Vec<Change>,
    /// The certificate to order now. Others wait until that is done.
    pub order: Option<SecretOrConfigId>,
    /// When to plan again even if the state does not change.
    pub wake_at: Option<Timestamp>,
}

/// Plans for a state. Does nothing until the cluster has an ACME e-mail address, or while an older
/// manager would drop the records. `new_id` generates IDs.
pub fn plan(state: &State, now: Timestamp, new_id: &mut dyn FnMut() -> SecretOrConfigId) -> Plan {
    let settings = state
        .cluster()
        .map(|cluster| &cluster.settings.http)
        .filter(|settings| settings.acme_email.is_some());
    let Some(settings) = settings else {
        return Plan::default();
    };
    if state.manager_without(Feature::HttpRouting).is_some() {
        return Plan::default();
    }
    let routed = state.routed_services();
    let mut wanted: BTreeSet<BTreeSet<String>> =
        routed.flat_map(|(_, routes)| ordered_by(routes)).collect();
    let (mut plan, mut due, mut tried) = (Plan::default(), Vec::new(), Vec::new());
    for secret in state.secrets_and_configs() {
        let Some(AcmeRecord::Certificate(certificate)) = &secret.acme else {
            continue;
        };
        tried.push(certificate.tried_at);
        if wanted.remove(&certificate.hosts) {
            due.push((due_at(certificate, directory(settings)), secret.id));
        } else if kept_until(certificate) <= now {
            let gone = SecretOrConfig::clone(secret).without_data();
            plan.changes.push(Change::remove(gone));
        }
    }
    let new = wanted
        .into_iter()
        .filter_map(|hosts| Some(Change::create(new_certificate(hosts, new_id())?)));
    plan.changes.extend(new);
    if !plan.changes.is_empty() {
        return plan;
    }
    if let Some((at, id)) = due.into_iter().min() {
        let at = at.max(next_order_at(tried, now));
        plan.order = (at <= now).then_some(id);
        plan.wake_at = Some(at);
    }
    plan
}

fn new_certificate(hosts: BTreeSet<String>, id: SecretOrConfigId) -> Option<SecretOrConfig> {
    Some(SecretOrConfig {
        meta: Meta::default(),
        id,
        kind: SecretOrConfigKind::Secret,
        spec: SecretOrConfigSpec {
            name: certificate_secret(&hosts).parse().ok()?,
            labels: Labels::new(),
            template: false,
        },
        versions: BTreeMap::new(),
        acme: Some(AcmeRecord::Certificate(AcmeCertificate {
            hosts,
            ..AcmeCertificate::default()
        })),
    })
}

/// Returns when to order or renew a certificate. One from a different CA is replaced immediately,
/// because users test with a staging CA whose certificates are not trusted.
fn due_at(certificate: &AcmeCertificate, directory: &str) -> Timestamp {
    if certificate.directory != directory {
        return Timestamp::default();
    }
    certificate
        .valid
        .map(|(begin, end)| {
            let left = end.since(begin) / RENEW_AT;
            end.before(left)
        })
        .unwrap_or_default()
        .max(certificate.retry_at)
}

/// Returns when an unused certificate may be deleted. Until then, a service that is removed and
/// re-created reuses it, and a failing host name keeps its backoff.
fn kept_until(certificate: &AcmeCertificate) -> Timestamp {
    let end = certificate.valid.map(|(_, end)| end).unwrap_or_default();
    end.max(certificate.retry_at)
}

/// Returns when the rate limit allows another order.
fn next_order_at(mut tried: Vec<Timestamp>, now: Timestamp) -> Timestamp {
    tried.retain(|at| at.after(PERIOD) > now);
    tried.sort_unstable();
    tried
        .len()
        .checked_sub(MAX_ORDERS)
        .and_then(|more| tried.get(more))
        .map_or_else(Timestamp::default, |at| at.after(PERIOD))
}

/// Returns the host name of a node whose router may not have applied a revision yet. `applied` is
/// the last revision that each node reported. Nodes that are down serve no requests and are
/// skipped.
pub fn awaited(state: &State, applied: &BTreeMap<NodeId, u64>, revision: u64) -> Option<String> {
    let behind = |node: &NodeId| applied.get(node).is_none_or(|at| *at < revision);
    let behind = state
        .nodes()
        .filter(|node| node.status.state == NodeState::Ready)
        .filter(|node| cluster_of_router(state, node.id).is_some())
        .find(|node| behind(&node.id))?;
    Some(behind.description.hostname.clone())
}
