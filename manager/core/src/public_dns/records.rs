//! Decides what to write to the records of one name, and what to remember about them. Pure.

use crate::public_dns::nodes;
use crate::public_dns::provider::{DnsError, Mark, Records, Update};
use crate::store::State;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use weft_proto::object::{DnsFailure, ManagedName};
use weft_proto::time::Timestamp;

/// How long name servers may take to get a change.
pub const PROPAGATION: Duration = Duration::from_secs(120);
/// Pause between two checks of a name that is as it should be.
pub const CHECK_PERIOD: Duration = Duration::from_secs(60);
/// Longest pause after a failure while clients may be led to a dead node.
const URGENT_RETRY: Duration = Duration::from_secs(10);
/// Pause before the first check after a change or a failure.
const FIRST_CHECK: Duration = Duration::from_secs(1);

/// What the leader does about the records that it has found.
#[derive(Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names describe the variants")]
pub enum Step {
    Keep,
    Write(Update),
    /// Leaves the name to another cluster.
    Pause,
}

/// A TTL alone is no reason to write: providers round it, or report their own.
pub fn plan(state: &State, managed: &ManagedName, found: &Records, now: Timestamp) -> Step {
    if managed.pause.is_some() || managed.wanted.is_empty() {
        return Step::Keep;
    }
    if has_other_owner(state, found) {
        let may_be_former = found.may_lag && now.since(managed.claimed_at) < PROPAGATION;
        return if may_be_former { Step::Keep } else { Step::Pause };
    }
    let addresses = &managed.wanted | &foreign(state, managed, &found.addresses);
    let claims = found.marks.is_empty();
    if addresses == found.addresses && !claims {
        return Step::Keep;
    }
    Step::Write(Update { addresses, ttl: managed.ttl, mark: next_mark(state, found), claims })
}

fn owner(state: &State) -> String {
    state.cluster().map_or_else(String::new, |cluster| {
        cluster.public_dns.recovery.map_or_else(|| cluster.id.to_string(), |id| id.to_string())
    })
}

/// Checks whether the records have the mark of another cluster.
pub fn has_other_owner(state: &State, found: &Records) -> bool {
    found.marks.iter().any(|mark| mark.owner != owner(state))
}

/// Returns the mark for this cluster's next write.
pub fn next_mark(state: &State, found: &Records) -> Mark {
    let last = found.marks.iter().map(|mark| mark.serial).max().unwrap_or(0);
    Mark { owner: owner(state), serial: last.wrapping_add(1) }
}

/// Returns those addresses that belong to no node, and that the cluster has not published.
pub fn foreign(
    state: &State,
    managed: &ManagedName,
    addresses: &BTreeSet<IpAddr>,
) -> BTreeSet<IpAddr> {
    let is_ours = |address: &IpAddr| {
        managed.leaving.contains_key(address)
            || state.nodes().any(|node| nodes::addresses(node).contains(address))
    };
    addresses.difference(&managed.wanted).copied().filter(|it| !is_ours(it)).collect()
}

/// Records which addresses a name should list. Without any it keeps the last ones: they may work
/// again, whereas resolvers would cache an empty answer.
pub fn want(managed: &mut ManagedName, addresses: &BTreeSet<IpAddr>, now: Timestamp) {
    if !addresses.is_empty() && managed.wanted != *addresses {
        let former = std::mem::replace(&mut managed.wanted, addresses.clone());
        managed.leaving.extend(former.into_iter().map(|address| (address, None)));
        managed.differs_since.get_or_insert(now);
    }
    managed.leaving.retain(|address, until| {
        !managed.wanted.contains(address) && until.is_none_or(|until| now < until)
    });
}

/// Records that an update is about to replace what was found.
pub fn replace(managed: &mut ManagedName, found: &Records, update: &Update, now: Timestamp) {
    let removed = found.addresses.difference(&update.addresses);
    managed.leaving.extend(removed.map(|address| (*address, None)));
    managed.differs_since.get_or_insert(now);
    if found.ttl > managed.ttl {
        managed.former_ttl_ends = managed.former_ttl_ends.max(cached_until(found.ttl, now));
    }
}

/// Records what the zone's servers have. The TTL of an address runs once none of them has it.
pub fn observe(managed: &mut ManagedName, served: &Records, now: Timestamp) {
    let expiry = cached_until(managed.ttl.max(served.ttl), now).max(managed.former_ttl_ends);
    for (address, until) in &mut managed.leaving {
        *until = (!served.addresses.contains(address)).then(|| until.unwrap_or(expiry));
    }
    managed.served.clone_from(&served.addresses);
    let since = managed.differs_since.unwrap_or(now);
    managed.differs_since = (managed.served != managed.wanted).then_some(since);
    managed.failure = None;
}

/// Records a failure, which says nothing about the records.
pub fn fail(managed: &mut ManagedName, error: &DnsError, now: Timestamp) {
    managed.failure = Some(DnsFailure { error: error.to_string(), refused: error.refused });
    managed.differs_since.get_or_insert(now);
}

/// Returns the pause after a check, given whether its inputs have changed since, and what the provider
/// has `asked` for. While something is amiss, it doubles each time.
pub fn pause(managed: &ManagedName, has_news: bool, asked: Duration, now: Timestamp) -> Duration {
    let is_urgent = managed.failure.is_some() && managed.leaving.values().any(Option::is_none);
    let longest = if is_urgent { URGENT_RETRY } else { CHECK_PERIOD };
    let usual =
        managed.differs_since.map_or(longest, |at| now.since(at).clamp(FIRST_CHECK, longest));
    if has_news { asked } else { usual.max(asked) }
}

/// Resolvers count in whole seconds, and keep a record during the last one.
fn cached_until(ttl: u32, now: Timestamp) -> Timestamp {
    now.after(Duration::from_secs(u64::from(ttl) + 1))
}
