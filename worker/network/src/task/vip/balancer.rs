//! Keeps the virtual IPs of tasks up to date: in full for one task, or by their changes for many.

use super::IpvsFault;
use super::local_routes::LocalRoutes;
use super::programmed::{Programmed, RouteChange};
use super::task_vips::SharedDiffs;
use crate::error::NetworkError;
use crate::node_networks::{TaskLink, TaskNet};
use futures::future::join_all;
use std::error::Error;
use tokio::task::spawn_blocking;
use tracing::debug;
use weft_kernel::netns::Netns;
use weft_kernel::nft::NftError;
use weft_proto::TaskId;
use weft_proto::error_chain::error_chain;
use weft_proto::object::VipBackend;

/// Maximum number of threads that update tasks together.
const THREADS: usize = 8;

/// Minimum number of tasks for which a thread is woken: that costs as much as updating a few.
const TASKS_PER_THREAD: usize = 32;

/// The load balancer in one task's namespace. It keeps one socket open, or three with IPVS.
#[derive(Debug)]
pub struct Balancer {
    netns: Netns,
    backend: VipBackend,
    /// `None` while it is unknown what the namespace has.
    programmed: Option<Programmed>,
    /// The task's links at the last sync.
    links: Vec<TaskLink>,
    routes: Option<LocalRoutes>,
}

impl Balancer {
    /// Changes nothing yet.
    pub fn new(netns: Netns, backend: VipBackend) -> Self {
        Self { netns, backend, programmed: None, links: Vec::new(), routes: None }
    }

    /// Returns false if it needs a [`sync`](Self::sync): at first, and after any failure.
    pub fn is_synced(&self) -> bool {
        self.programmed.is_some()
    }

    /// Returns true if nothing is left to do until the virtual IPs change.
    pub fn is_settled(&self) -> bool {
        self.programmed.as_ref().is_some_and(|programmed| !programmed.is_draining())
    }

    /// Makes the next [`update_balancers`] look for what causes no notification: changes of IPVS,
    /// and the task's first call to its own service.
    pub fn request_check(&mut self) {
        if let Some(programmed) = &mut self.programmed {
            programmed.check_due = true;
        }
    }

    /// Compares the namespace's rules, services and flows with `net`, and changes what differs. The
    /// local routes of IPVS follow once the task has its addresses.
    ///
    /// # Errors
    /// Fails if the kernel rejects a change. Earlier changes stay.
    pub async fn sync(&mut self, net: &TaskNet) -> Result<(), NetworkError> {
        let (known, place) = (self.programmed.take(), (net.id, self.netns.clone()));
        self.links.clone_from(&net.links);
        let (backend, vips) = (self.backend, net.services.vips.clone());
        let synced = spawn_blocking(move || Programmed::sync(known, place, backend, vips)).await;
        self.programmed = Some(synced.map_err(|source| NetworkError::Rules {
            of: format!("task {}", net.id),
            cause: NftError::Lost { source },
        })??);
        Ok(())
    }

    async fn set_routes(
        &mut self,
        changes: &[RouteChange],
        net: &TaskNet,
    ) -> Result<(), IpvsFault> {
        if self.routes.is_none() && !changes.is_empty() {
            self.routes = Some(LocalRoutes::open(&self.netns).await?);
        }
        if let Some(routes) = &self.routes {
            for (vip, exists) in changes {
                routes.set(*vip, *exists, &net.links).await?;
            }
        }
        Ok(())
    }
}

/// Applies the changes of their virtual IPs to those tasks whose links are as at their last
/// [`Balancer::sync`]. A task for which that fails, as after another program has changed its rules,
/// is no longer [synced](Balancer::is_synced).
pub async fn update_balancers(mut tasks: Vec<(&mut Balancer, &TaskNet)>) {
    tasks.retain(|(balancer, net)| {
        balancer.links == net.links
            && balancer.programmed.as_ref().is_some_and(|it| it.is_behind(&net.services.vips))
    });
    let per_thread = tasks.len().div_ceil(THREADS).max(TASKS_PER_THREAD);
    let threads: Vec<_> = tasks.chunks_mut(per_thread).map(update_on_one_thread).collect();
    join_all(threads).await;
}

async fn update_on_one_thread(tasks: &mut [(&mut Balancer, &TaskNet)]) {
    let jobs: Vec<_> = tasks
        .iter_mut()
        .map(|(balancer, net)| (net.id, balancer.programmed.take(), net.services.vips.clone()))
        .collect();
    let work = move || {
        let mut diffs = SharedDiffs::default();
        let mut done = Vec::new();
        for (task, programmed, vips) in jobs {
            done.push(programmed.and_then(|mut programmed| {
                let routes = programmed.update(vips, &mut diffs);
                Some((programmed, routes.inspect_err(|error| log_failure(task, error)).ok()?))
            }));
        }
        done
    };
    let done = spawn_blocking(work).await.unwrap_or_default();
    for ((balancer, net), done) in tasks.iter_mut().zip(done) {
        if let Some((programmed, routes)) = done {
            match balancer.set_routes(&routes, net).await {
                Ok(()) => balancer.programmed = Some(programmed),
                Err(error) => log_failure(net.id, &error),
            }
        }
    }
}

/// The sync that follows reports the error, if it lasts.
fn log_failure(task: TaskId, error: &(dyn Error + 'static)) {
    debug!(%task, error = error_chain(error), "cannot update virtual IPs; comparing all of them");
}
