//! Reconciles the role of a running node with the one that the cluster assigned: promotes, demotes
//! or removes it.
//!
//! The desired role arrives with the agent's session, and managers also poll for it. The current
//! role is in the node file and the certificate. Each step towards the desired role can be repeated
//! after a crash.

use crate::node::handle::NodeHandle;
use anyhow::{Context, anyhow};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use weft_pki::{Expect, LiveCredentials, channel};
use weft_proto::time::next_poll_at;
use weft_proto::wire::membership_client::MembershipClient;
use weft_proto::{Role, wire};
use weft_worker::agent::{Membership, NodeAssignment};

/// Polling interval on managers. They poll because a demoted manager's own replica is the last to
/// learn of the demotion.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long another manager's answer lasts while nothing suggests a change: each costs a TLS handshake.
const CONFIRMED_FOR: Duration = Duration::from_secs(10);

/// Delay before the next step.
const STEP_DELAY: Duration = Duration::from_millis(200);
/// Timeout of a call to a manager.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Current role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CurrentRole {
    /// From the node file.
    raft_id: Option<u64>,
    /// The manager is running.
    manages: bool,
    /// From the certificate.
    certificate: Role,
}

/// Step from the current role towards the desired one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Send this node's address to the managers, and get a Raft ID.
    Announce,
    /// Get a certificate for the new role.
    Renew,
    /// Start the manager with this Raft ID.
    Start(u64),
    /// Stop the manager and delete its log.
    Stop,
}

/// Plans the next step. Pure.
fn plan(current: CurrentRole, wanted: NodeAssignment) -> Option<Step> {
    match (wanted.raft_id, current.raft_id) {
        // A Raft ID is never reused.
        (Some(wanted), Some(current)) if wanted != current => Some(Step::Stop),
        (Some(_), _) if current.certificate != Role::Manager => Some(Step::Renew),
        (Some(wanted), _) if !current.manages => Some(Step::Start(wanted)),
        (Some(_), _) => None,
        (None, Some(_)) => Some(Step::Stop),
        (None, None) if wanted.role == Role::Manager => Some(Step::Announce),
        (None, None) if current.certificate == Role::Manager => Some(Step::Renew),
        (None, None) => None,
    }
}

/// Credentials and addresses for calls to other managers.
struct Caller {
    credentials: Arc<LiveCredentials>,
    managers: Vec<SocketAddr>,
    advertise: SocketAddr,
    manages: bool,
    /// It is a manager that knows neither a leader nor other members.
    is_alone: bool,
}

/// Reconciles this node's role until `stop`.
pub(super) async fn follow(node: Arc<NodeHandle>, stop: CancellationToken) {
    let mut assigned_role = node.assigned_role.subscribe();
    let (mut turn, mut confirmed) = (0_usize, None);
    let work = async {
        loop {
            assigned_role.mark_unchanged();
            turn = turn.wrapping_add(1);
            let again = match node.step(turn, &mut confirmed).await {
                Ok(again) => again,
                Err(why) => {
                    tracing::warn!(why = format!("{why:#}"), "cannot change this node's role yet");
                    false
                }
            };
            let next =
                if again { Instant::now() + STEP_DELAY } else { next_poll_at(POLL_INTERVAL) };
            drop(timeout_at(next, assigned_role.changed()).await);
        }
    };
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {}
    }
}

impl NodeHandle {
    /// Takes one step; returns whether to continue soon.
    async fn step(&self, turn: usize, confirmed: &mut Option<Instant>) -> anyhow::Result<bool> {
        let Some(caller) = self.caller().await else {
            return Ok(false);
        };
        if let Err(why) = self.renew_own_certificate().await {
            tracing::warn!(why = format!("{why:#}"), "cannot renew this manager's certificate");
        }
        let stays = matches!(&*self.assigned_role.borrow(), Membership::Member(it) if it.role == Role::Manager);
        if caller.manages && !(stays && confirmed.is_some_and(|at| at.elapsed() < CONFIRMED_FOR)) {
            *confirmed = self.fetch_desired_role(&caller, turn).await;
        }
        // A manager announces a new address to the members in its log. One that the leader has never
        // reached has none.
        if caller.is_alone && self.is_listed_elsewhere(&caller) {
            self.announce(&caller).await?;
        }
        let assigned_role = self.assigned_role.borrow().clone();
        let wanted = match assigned_role {
            // All managers may be waiting for space on their disks, and then none says anything.
            Membership::Unknown => return self.resume_manager().await.map(|()| false),
            Membership::Removed(why) => {
                self.handle_removal(&why).await;
                return Ok(false);
            }
            Membership::Member(wanted) => wanted,
        };
        let step = {
            let running = self.running.lock().await;
            let Some(running) = running.as_ref() else {
                return Ok(false);
            };
            if wanted.version < running.file.standing {
                return Ok(false);
            }
            let current = CurrentRole {
                raft_id: running.file.raft_id,
                manages: running.manager.is_some(),
                certificate: running.credentials.current().identity().role,
            };
            plan(current, wanted)
        };
        let Some(step) = step else {
            return Ok(false);
        };
        tracing::info!(?step, ?wanted, "changing this node's role");
        match step {
            Step::Announce => self.announce(&caller).await?,
            Step::Renew => self.renewed(&caller).await,
            Step::Start(raft_id) => self.become_manager(raft_id, wanted.version).await?,
            Step::Stop => self.become_worker(wanted.version).await?,
        }
        Ok(true)
    }

    /// Triggers a certificate renewal, and waits briefly for it.
    async fn renewed(&self, caller: &Caller) {
        let role = || caller.credentials.current().identity().role;
        let before = role();
        self.renew.notify_one();
        let changed = async {
            while role() == before {
                sleep(STEP_DELAY).await;
            }
        };
        // No harm if it takes longer: the agent keeps trying, and so does the next step.
        drop(timeout(CALL_TIMEOUT, changed).await);
    }

    async fn caller(&self) -> Option<Caller> {
        let running = self.running.lock().await;
        let running = running.as_ref()?;
        let own = running.file.advertise_addr;
        let others = running.manager.iter().flat_map(|manager| manager.others());
        let mut managers: Vec<SocketAddr> = running.worker.managers();
        managers.extend(others);
        managers.sort_unstable();
        managers.dedup();
        managers.retain(|addr| !(running.is_manager() && *addr == own));
        Some(Caller {
            credentials: running.credentials.clone(),
            managers,
            advertise: own,
            manages: running.is_manager(),
            is_alone: running
                .manager
                .as_ref()
                .is_some_and(|manager| manager.leader().is_none() && manager.others().is_empty()),
        })
    }

    /// Returns true if the assignments have another address for this manager.
    fn is_listed_elsewhere(&self, caller: &Caller) -> bool {
        let me = caller.credentials.current().identity().node;
        let listed = self.assignments.current().and_then(|it| it.peers.get(&me)?.control_addr);
        listed.is_some_and(|addr| addr != caller.advertise)
    }

    /// Asks another manager for this node's desired role. Returns the time of its answer.
    async fn fetch_desired_role(&self, caller: &Caller, turn: usize) -> Option<Instant> {
        let addr = caller.managers.get(turn.checked_rem(caller.managers.len())?)?;
        let mut client = client(caller, *addr);
        let response =
            timeout(CALL_TIMEOUT, client.get_standing(wire::GetStandingRequest {})).await;
        match response {
            Ok(Ok(response)) => self.learn(response.into_inner().standing),
            Ok(Err(status)) if weft_pki::is_removed_status(&status) => {
                let why = status.message().to_owned();
                self.assigned_role.send_replace(Membership::Removed(why));
            }
            // It may be down, or have no quorum itself.
            Ok(Err(_)) | Err(_) => return None,
        }
        Some(Instant::now())
    }

    async fn announce(&self, caller: &Caller) -> anyhow::Result<()> {
        let mut last = anyhow!("no manager is known");
        for addr in &caller.managers {
            let request = wire::AnnounceRequest { advertise_addr: caller.advertise.to_string() };
            match timeout(CALL_TIMEOUT, client(caller, *addr).announce(request)).await {
                Ok(Ok(response)) => {
                    let response = response.into_inner();
                    self.lock_with(&response.unlock_key)?;
                    self.learn(response.standing);
                    return Ok(());
                }
                Ok(Err(status)) => {
                    let why =
                        weft_pki::explain(&status).unwrap_or_else(|| status.message().to_owned());
                    last = anyhow!("{addr}: {why}");
                }
                Err(_) => last = anyhow!("{addr} is not responding"),
            }
        }
        Err(last).context("no manager accepted this node as a manager")
    }

    fn learn(&self, standing: Option<wire::Standing>) {
        if let Some(standing) = standing.and_then(NodeAssignment::read) {
            self.assigned_role.send_if_modified(|assigned_role| assigned_role.learn(standing));
        }
    }
}

fn client(caller: &Caller, addr: SocketAddr) -> MembershipClient<tonic::transport::Channel> {
    let to = channel(addr, caller.credentials.clone(), Expect::any_manager());
    MembershipClient::new(to)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(role: Role, raft_id: Option<u64>) -> NodeAssignment {
        NodeAssignment { version: 1, role, raft_id, drained: false, isolated: false }
    }

    /// Simulates the steps on a node and on the cluster's state, with a crash after each.
    fn walk(mut current: CurrentRole, mut standing: NodeAssignment, crashes: bool) -> Vec<Step> {
        let mut steps = Vec::new();
        while let Some(step) = plan(current, standing) {
            steps.push(step);
            assert!(steps.len() < 9, "no end: {steps:?}");
            match step {
                Step::Announce => standing.raft_id = Some(7),
                Step::Renew => {
                    current.certificate =
                        if standing.raft_id.is_some() { Role::Manager } else { Role::Worker }
                }
                Step::Start(raft_id) => {
                    current.raft_id = Some(raft_id);
                    current.manages = true;
                }
                Step::Stop => {
                    current.raft_id = None;
                    current.manages = false;
                }
            }
            if crashes {
                current.manages = current.raft_id.is_some();
            }
        }
        steps
    }

    const WORKER: CurrentRole =
        CurrentRole { raft_id: None, manages: false, certificate: Role::Worker };
    const MANAGER: CurrentRole =
        CurrentRole { raft_id: Some(3), manages: true, certificate: Role::Manager };

    #[test]
    fn a_worker_becomes_a_manager_and_a_manager_a_worker() {
        for crashes in [false, true] {
            let up = walk(WORKER, wanted(Role::Manager, None), crashes);
            assert_eq!(up, [Step::Announce, Step::Renew, Step::Start(7)]);
            let down = walk(MANAGER, wanted(Role::Worker, None), crashes);
            assert_eq!(down, [Step::Stop, Step::Renew]);
        }
    }

    #[test]
    fn a_demoted_manager_keeps_running_until_it_is_removed_from_raft() {
        assert_eq!(plan(MANAGER, wanted(Role::Worker, Some(3))), None);
        assert_eq!(plan(MANAGER, wanted(Role::Manager, Some(3))), None);
    }

    #[test]
    fn a_new_raft_id_stops_the_old_manager_first() {
        let steps = walk(MANAGER, wanted(Role::Manager, Some(7)), false);
        assert_eq!(steps, [Step::Stop, Step::Start(7)]);
        let again = walk(MANAGER, wanted(Role::Manager, None), false);
        assert_eq!(again, [Step::Stop, Step::Announce, Step::Start(7)]);
    }

    #[test]
    fn a_manager_whose_start_failed_is_started_again() {
        let mut stopped = MANAGER;
        stopped.manages = false;
        let step = plan(stopped, wanted(Role::Manager, Some(3)));
        assert_eq!(step, Some(Step::Start(3)));
    }
}
