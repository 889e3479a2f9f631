//! Holds the state that the connections of one thread share.

use crate::exchange::Recorder;
use crate::filter::Clients;
use crate::proxy::limits::Limits;
use crate::proxy::retry::Budget;
use crate::proxy::routes::Routes;
use crate::proxy::timers::{TICK, Watch};
use crate::state::State;
use crate::upstream::{Leftovers, Pool};
use crate::write_batcher::Outbox;
use arc_swap::{ArcSwap, Cache};
use rand::rngs::SmallRng;
use rand::{RngCore, SeedableRng};
use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{Ordering, fence};
use tokio_util::sync::CancellationToken;

/// The state of one worker thread.
pub(crate) struct Worker {
    pub(crate) recorder: Rc<dyn Recorder>,
    /// Triggers a graceful shutdown of all connections.
    pub(crate) shutdown: CancellationToken,
    pub(crate) clients: Arc<Clients>,
    pub(crate) limits: Limits,
    pub(crate) watch: Watch,
    pub(crate) pool: Pool,
    pub(crate) outbox: Outbox,
    pub(crate) budget: Budget,
    pub(crate) leftovers: Rc<Leftovers>,
    /// The routing table, swapped atomically when it changes.
    current: RefCell<Cache<Arc<ArcSwap<State>>, Arc<State>>>,
    routes: RefCell<Rc<Routes>>,
    chance: RefCell<SmallRng>,
    ticking: Cell<bool>,
}

impl Worker {
    /// Creates the state of one thread. All threads share `state` and `clients`.
    pub(crate) fn new(
        state: Arc<ArcSwap<State>>,
        clients: Arc<Clients>,
        recorder: Rc<dyn Recorder>,
        outbox: Outbox,
        shutdown: CancellationToken,
    ) -> Self {
        let routes = Rc::new(Routes::new(state.load_full()));
        Self {
            recorder,
            shutdown,
            clients,
            limits: Limits::default(),
            watch: Watch::new(),
            pool: Pool::default(),
            outbox,
            budget: Budget::default(),
            leftovers: Rc::default(),
            current: RefCell::new(Cache::new(state)),
            routes: RefCell::new(routes),
            chance: RefCell::new(SmallRng::from_os_rng()),
            ticking: Cell::new(false),
        }
    }

    /// Returns the current routes.
    pub(crate) fn routes(&self) -> Rc<Routes> {
        let mut current = self.current.borrow_mut();
        let state = current.load();
        let mut routes = self.routes.borrow_mut();
        if !routes.is_of(state) {
            *routes = Rc::new(Routes::new(state.clone()));
        }
        routes.clone()
    }

    /// Returns false if the routes have been replaced. Call it after counting a request as active.
    /// An updater swaps the routes and then reads the count, so either it sees the request, or the
    /// request sees the new routes.
    pub(crate) fn is_current(&self, routes: &Routes) -> bool {
        fence(Ordering::SeqCst);
        routes.is_of(self.current.borrow_mut().load())
    }

    /// Returns a random number.
    pub(crate) fn chance(&self) -> u64 {
        self.chance.borrow_mut().next_u64()
    }

    /// Starts the tick task, which runs as long as this thread has connections.
    pub(crate) fn keep_time(self: &Rc<Self>) {
        self.watch.refresh();
        if !self.ticking.replace(true) {
            tokio::task::spawn_local(tick(Rc::downgrade(self)));
        }
    }
}

async fn tick(worker: Weak<Worker>) {
    loop {
        tokio::time::sleep(TICK).await;
        let Some(worker) = worker.upgrade() else {
            return;
        };
        // Releases removed tasks even when there is no traffic.
        drop(worker.routes());
        worker.leftovers.drain(&worker.watch);
        let idle = worker.pool.tidy(worker.watch.now());
        let quiet = !worker.watch.tick(worker.shutdown.is_cancelled());
        if quiet && idle {
            worker.ticking.set(false);
            return;
        }
    }
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker").finish_non_exhaustive()
    }
}
