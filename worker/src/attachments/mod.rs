//! Connects standalone containers to overlay networks.
//!
//! The Docker API finds out which containers want that, and calls [`Attachments`]. It requests
//! addresses from a manager, and offers the container's network namespace to the data plane, which
//! treats it like that of a task.

mod managers;
mod network;
mod view;

pub use network::WithContainers;

use crate::agent::Dial;
use async_recursion::async_recursion as boxed;
use network::Connected;
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::Status;
use weft_desired::Desired;
use weft_kernel::netns::Netns;
use weft_proto::attachment::{Attachment, AttachmentSpec};
use weft_proto::error_chain::error_chain;
use weft_proto::object::Task;
use weft_proto::{TaskId, wire};
use weft_worker_network::NetnsPaths;

/// Timeout for a change to reach this node's kernel once the managers have stored it.
const APPLY_TIMEOUT: Duration = Duration::from_secs(20);

const NOT_A_MEMBER: &str = "this node is not part of a cluster";

/// Attaches and detaches the containers of this node while its worker runs. Clones share the worker.
#[derive(Clone, Default)]
pub struct Attachments(watch::Sender<Option<Arc<Worker>>>);

/// What attachments need of a running worker.
struct Worker {
    access: ManagerAccess,
    desired: watch::Receiver<Arc<Desired>>,
    offered: watch::Sender<BTreeMap<TaskId, Netns>>,
    connected: watch::Receiver<Connected>,
}

/// How this node reaches the managers.
pub(crate) struct ManagerAccess {
    /// `None` on a locked manager, which has no credentials.
    pub(crate) dial: Option<Dial>,
    /// On a manager: its own address, which is tried first.
    pub(crate) own: Option<SocketAddr>,
}

impl fmt::Debug for Attachments {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attachments").finish_non_exhaustive()
    }
}

impl Attachments {
    /// Serves requests with this data plane, until the result is dropped.
    pub(crate) fn serve<N>(
        &self,
        inner: N,
        paths: NetnsPaths,
        desired: watch::Receiver<Arc<Desired>>,
        access: ManagerAccess,
    ) -> WithContainers<N> {
        let (offer, offered) = watch::channel(BTreeMap::new());
        let (connected, results) = watch::channel(Connected::new());
        let worker = Worker { access, desired, offered: offer, connected: results };
        self.0.send_replace(Some(Arc::new(worker)));
        WithContainers { inner, paths, offered, connected, retry_at: None }
    }

    fn worker(&self) -> Option<Arc<Worker>> {
        self.0.borrow().clone().filter(|worker| !worker.offered.is_closed())
    }

    /// Lists the attachments of this node.
    pub fn list(&self) -> Vec<Attachment> {
        let Some(worker) = self.worker() else {
            return Vec::new();
        };
        let desired = worker.desired();
        desired.attachments.values().filter_map(|task| view::attachment(&desired, task)).collect()
    }

    /// Finds a network that containers of this node may attach to.
    ///
    /// # Errors
    /// The cluster has no such network, they may not attach to it, or no manager is available.
    #[boxed]
    pub async fn find_network(&self, target: &str) -> Result<wire::Network, Status> {
        let worker = self.worker().ok_or_else(|| Status::not_found(NOT_A_MEMBER))?;
        let request = &wire::FindAttachableNetworkRequest { target: target.to_owned() };
        let (dial, managers) = worker.managers()?;
        managers::call(dial, &managers, |mut manager| async move {
            manager.find_attachable_network(request.clone()).await
        })
        .await
    }

    /// Puts the container whose first process is `pid` on exactly these networks, and returns when
    /// it can use them. Needs no manager if nothing changes.
    ///
    /// # Errors
    /// The managers refuse, none is available, or the namespace cannot be connected.
    #[boxed]
    pub async fn attach(&self, spec: &AttachmentSpec, pid: u32) -> Result<(), Status> {
        let worker = self.worker().ok_or_else(|| Status::unavailable(NOT_A_MEMBER))?;
        let id = view::task_id(&spec.container, pid);
        let desired = worker.desired();
        let known = desired.attachments.get(&id);
        let known = known.filter(|task| view::spec_of(&desired, task).as_ref() == Some(spec));
        if known.is_some_and(|task| is_connected(&worker.connected.borrow(), task)) {
            return Ok(());
        }
        let netns = namespace_of(pid)?;
        let task = match known {
            Some(task) => task.clone(),
            None => worker.request(id, spec).await?,
        };
        let _offer = Offer::new(&worker.offered, id, netns);
        if worker.wait(|connected| is_connected(connected, &task)).await {
            return Ok(());
        }
        let why = worker.connected.borrow().get(&id).and_then(|(_, result)| result.clone().err());
        Err(Status::internal(format!(
            "cannot connect container {} to its overlay networks: {}",
            spec.container.name,
            why.as_deref().unwrap_or("no manager has sent them to this node: see \"weft doctor\"")
        )))
    }

    /// Takes a container off all overlay networks, and frees its addresses.
    ///
    /// # Errors
    /// No manager is available.
    #[boxed]
    pub async fn detach(&self, task: TaskId) -> Result<(), Status> {
        let worker = self.worker().ok_or_else(|| Status::unavailable(NOT_A_MEMBER))?;
        let request = &wire::DetachRequest { task_id: task.to_string() };
        let (dial, managers) = worker.managers()?;
        managers::call(dial, &managers, |mut manager| async move {
            manager.detach(request.clone()).await
        })
        .await?;
        if worker.wait(|connected| !connected.contains_key(&task)).await {
            return Ok(());
        }
        Err(Status::unavailable("no manager has sent the change to this node yet"))
    }
}

impl Worker {
    fn desired(&self) -> Arc<Desired> {
        Arc::clone(&self.desired.borrow())
    }

    fn managers(&self) -> Result<(&Dial, Vec<SocketAddr>), Status> {
        let locked = || Status::unavailable("this node is locked: run \"weft cluster unlock\"");
        let mut managers = self.desired().managers.clone();
        managers.sort_by_key(|addr| Some(*addr) != self.access.own);
        Ok((self.access.dial.as_ref().ok_or_else(locked)?, managers))
    }

    async fn request(&self, id: TaskId, spec: &AttachmentSpec) -> Result<Task, Status> {
        let request = &wire::AttachRequest { task_id: id.to_string(), ..spec.into() };
        let (dial, managers) = self.managers()?;
        let task = managers::call(dial, &managers, |mut manager| async move {
            manager.attach(request.clone()).await
        });
        Task::try_from(task.await?).map_err(|error| Status::internal(error.to_string()))
    }

    /// Waits for a round of the data plane with this result; false after the timeout.
    async fn wait(&self, done: impl FnMut(&Connected) -> bool) -> bool {
        let mut connected = self.connected.clone();
        matches!(timeout(APPLY_TIMEOUT, connected.wait_for(done)).await, Ok(Ok(_)))
    }
}

/// Offers a namespace to the data plane until it is dropped.
struct Offer<'a>(&'a watch::Sender<BTreeMap<TaskId, Netns>>, TaskId);

impl<'a> Offer<'a> {
    fn new(offered: &'a watch::Sender<BTreeMap<TaskId, Netns>>, id: TaskId, netns: Netns) -> Self {
        offered.send_modify(|offered| _ = offered.insert(id, netns));
        Offer(offered, id)
    }
}

impl Drop for Offer<'_> {
    fn drop(&mut self) {
        // The data plane needs no round for this.
        self.0.send_if_modified(|offered| {
            offered.remove(&self.1);
            false
        });
    }
}

fn is_connected(connected: &Connected, task: &Task) -> bool {
    connected.get(&task.id).is_some_and(|(applied, result)| {
        result.is_ok()
            && (&applied.addresses, &applied.spec, &applied.standalone)
                == (&task.addresses, &task.spec, &task.standalone)
    })
}

/// Opens the network namespace of a process, unless it is the node's own.
fn namespace_of(pid: u32) -> Result<Netns, Status> {
    let failed = |error| Status::failed_precondition(error_chain(&error));
    let netns = Netns::open(format!("/proc/{pid}/ns/net")).map_err(failed)?;
    if netns.id().map_err(failed)? == Netns::current().and_then(|own| own.id()).map_err(failed)? {
        return Err(Status::failed_precondition(
            "a container on the host's network cannot join an overlay network",
        ));
    }
    Ok(netns)
}
