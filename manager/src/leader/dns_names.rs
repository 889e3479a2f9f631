//! Keeps public DNS names pointing at the nodes that can serve. One loop stores the wanted addresses,
//! and each name has a loop that writes them, so that a broken zone delays no other.

use crate::dns_provider::known_zones::KnownZones;
use crate::dns_provider::{Dns, probe};
use crate::leader::leadership::{LeaderTerm, Outcome};
use crate::leader::membership::answering;
use futures::future::{join, join_all};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use weft_core::http_routing::find_dns;
use weft_core::public_dns;
use weft_core::public_dns::provider::{DnsError, Records, Update};
use weft_core::public_dns::records::Step;
use weft_core::public_dns::{Choice, records};
use weft_core::store::State;
use weft_proto::object::{CertificateSettings, DnsPause, ManagedName, PublicName};
use weft_proto::time::Timestamp;
use weft_proto::wire::ProbePublicAddressesRequest;

const NAME: &str = "dns";
/// Period at which the loops look at the state.
const TICK: Duration = Duration::from_millis(500);
/// Pause between two probes of the nodes' public addresses.
const PROBE_PERIOD: Duration = Duration::from_secs(10);

impl LeaderTerm {
    /// Runs until leadership is lost; the next leader continues from the state.
    pub(super) async fn follow_nodes_in_dns(mut self) {
        let mut views = self.loops.store.subscribe();
        let me = self.loops.raft.status().borrow().me.node_id;
        let (mut keepers, turn) = (JoinSet::new(), Arc::new(Mutex::new(())));
        let mut kept: BTreeMap<PublicName, AbortHandle> = BTreeMap::new();
        let (mut closed, mut probe_at) = (BTreeSet::new(), Instant::now());
        loop {
            sleep(TICK).await;
            let view = views.borrow_and_update().clone();
            if public_dns::active(&view).next().is_none() {
                drop(view);
                _ = views.changed().await;
                continue;
            }
            if probe_at <= Instant::now() {
                let others = probe::closed_nodes(&view, me, self.loops.clock.timestamp());
                let is_closed;
                (closed, is_closed) = join(others, self.is_closed_for_others(&view)).await;
                closed.extend(is_closed.then_some(me));
                probe_at = Instant::now() + PROBE_PERIOD;
            }
            let _turn = turn.lock().await;
            let (view, now) = (self.loops.store.view(), self.loops.clock.timestamp());
            let choice = Choice::new(&view, &closed, now);
            self.propose(NAME, &view, public_dns::changes(&view, |it| choice.apply(it, now))).await;

            while keepers.try_join_next().is_some() {}
            kept.retain(|_, keeper| !keeper.is_finished());
            for (name, managed) in public_dns::active(&view) {
                kept.entry(name.clone()).or_insert_with(|| {
                    let keeper = Keeper {
                        leader: self.clone(),
                        turn: Arc::clone(&turn),
                        name: name.clone(),
                        claimed_at: managed.claimed_at,
                        written: None,
                        confirmed: None,
                        zones: KnownZones::default(),
                    };
                    keepers.spawn(keeper.run())
                });
            }
        }
    }

    /// Checks whether all followers that answer find this node's public ports closed. Without any, other
    /// nodes are asked.
    async fn is_closed_for_others(&self, state: &State) -> bool {
        let status = self.loops.raft.status().borrow().clone();
        let (me, answering) = (status.me.node_id, answering(&status, Instant::now()));
        let followers = status
            .members
            .values()
            .filter(|member| member.node_id != me && answering.contains(&member.raft_id.0));
        let verdicts = followers.map(|member| async move {
            let mut peer = self.loops.proposer.peer(*member);
            let asked = peer.probe_public_addresses(ProbePublicAddressesRequest {});
            let closed = timeout(probe::TIMEOUT, asked).await.ok()?.ok()?.into_inner().closed;
            Some(closed.iter().any(|node| node == me.as_str()))
        });
        let mut verdicts: Vec<bool> = join_all(verdicts).await.into_iter().flatten().collect();
        if verdicts.is_empty() {
            let now = self.loops.clock.timestamp();
            verdicts = probe::verdicts_of_nodes(&self.loops.nodes, state, me, now).await;
        }
        !verdicts.is_empty() && !verdicts.contains(&false)
    }
}

/// Keeps the records of one name, until that is removed, paused or added anew.
struct Keeper {
    leader: LeaderTerm,
    /// All names are in one object, so concurrent changes would conflict.
    turn: Arc<Mutex<()>>,
    name: PublicName,
    claimed_at: Timestamp,
    /// The last update, which name servers may not show yet.
    written: Option<(Update, Instant)>,
    confirmed: Option<Confirmed>,
    zones: KnownZones,
}

/// When the provider itself was last known to have the wanted addresses.
struct Confirmed {
    wanted: BTreeSet<IpAddr>,
    at: Instant,
}

impl Keeper {
    async fn run(mut self) -> Option<()> {
        let mut last_provider = None;
        loop {
            let before = self.leader.loops.store.view();
            let (wanted, provider) = (self.managed(&before)?.wanted.clone(), provider_of(&before));
            drop(before);
            if provider != last_provider {
                self.confirmed = None;
                self.zones = KnownZones::default();
                last_provider.clone_from(&provider);
            }
            let mut retry_after = Duration::ZERO;
            if let Err(error) = self.check(&wanted).await {
                tracing::warn!(name = %self.name, %error, "cannot keep a DNS name up to date");
                self.store(|managed, now| records::fail(managed, &error, now)).await;
                retry_after = error.retry_after;
            }
            let (checked, now) = (Instant::now(), self.leader.loops.clock.timestamp());
            loop {
                sleep(TICK).await;
                let view = self.leader.loops.store.view();
                let managed = self.managed(&view)?;
                let has_news = managed.wanted != wanted || provider_of(&view) != provider;
                if checked.elapsed() >= records::pause(managed, has_news, retry_after, now) {
                    break;
                }
            }
        }
    }

    fn managed<'a>(&self, state: &'a State) -> Option<&'a ManagedName> {
        public_dns::find(state, &self.name)
            .filter(|it| it.pause.is_none() && it.claimed_at == self.claimed_at)
    }

    async fn check(&mut self, wanted: &BTreeSet<IpAddr>) -> Result<(), DnsError> {
        let dns = self.leader.dns().await?.with_zones(&self.zones);
        // Checks are frequent while a change propagates, and providers limit their requests.
        if self.is_confirmed(wanted) {
            return self.observe_name_servers(&dns).await;
        }
        self.confirmed = None;
        let mut found = dns.read(&self.name).await?;
        let (view, now) = (self.leader.loops.store.view(), self.leader.loops.clock.timestamp());
        let Some(managed) = self.managed(&view) else { return Ok(()) };
        match records::plan(&view, managed, &found, now) {
            Step::Pause => {
                tracing::warn!(name = %self.name, "another cluster has taken a DNS name over");
                self.store(|managed, _| managed.pause = Some(DnsPause::OtherOwner)).await;
                return Ok(());
            }
            Step::Write(update) if !self.is_on_its_way(&found, &update) => {
                // Only a leader with a quorum gets past this, and it then knows of any removal.
                self.leader.barrier().await;
                if !self.store(|it, now| records::replace(it, &found, &update, now)).await {
                    return Ok(());
                }
                dns.write(&self.name, &found, &update).await?;
                tracing::info!(name = %self.name, addresses = ?update.addresses, "DNS name updated");
                found.addresses.clone_from(&update.addresses);
                self.written = Some((update, Instant::now()));
            }
            Step::Write(_) | Step::Keep => {}
        }
        if found.proxied {
            // The name servers have only the addresses of the proxy.
            self.store(|managed, now| records::observe(managed, &found, now)).await;
            return Ok(());
        }
        if !found.may_lag {
            self.confirmed = Some(Confirmed { wanted: managed.wanted.clone(), at: Instant::now() });
        }
        self.observe_name_servers(&dns).await
    }

    async fn observe_name_servers(&mut self, dns: &Dns) -> Result<(), DnsError> {
        let served = dns.served(&self.name).await?;
        self.store(|managed, now| records::observe(managed, &served, now)).await;
        Ok(())
    }

    fn is_confirmed(&self, wanted: &BTreeSet<IpAddr>) -> bool {
        self.confirmed
            .as_ref()
            .is_some_and(|it| it.wanted == *wanted && it.at.elapsed() < records::CHECK_PERIOD)
    }

    fn is_on_its_way(&self, found: &Records, update: &Update) -> bool {
        let recent = self.written.as_ref().filter(|(_, at)| at.elapsed() < records::PROPAGATION);
        found.may_lag && recent.is_some_and(|(last, _)| last == update)
    }

    /// Returns false if the name is no longer this keeper's.
    async fn store(&mut self, edit: impl Fn(&mut ManagedName, Timestamp)) -> bool {
        let _turn = self.turn.lock().await;
        loop {
            let view = self.leader.loops.store.view();
            let Some(mut managed) = self.managed(&view).cloned() else { return false };
            edit(&mut managed, self.leader.loops.clock.timestamp());
            let changes = public_dns::changes(&view, |dns| {
                dns.names.insert(self.name.clone(), managed);
            });
            if self.leader.propose(NAME, &view, changes).await != Outcome::Retry {
                return true;
            }
        }
    }
}

/// Returns what changes when an administrator corrects the provider or its credentials.
fn provider_of(state: &State) -> Option<(CertificateSettings, u64)> {
    Some((state.cluster()?.settings.certificates.clone(), find_dns(state)?.0.current()))
}
