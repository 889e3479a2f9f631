//! Holds the state that the connections of one thread share.

use crate::completed_request::Recorder;
use crate::filter::Clients;
use crate::proxy::limits::Limits;
use crate::proxy::retry::RetryBudget;
use crate::proxy::routes::Routes;
use crate::proxy::timers::{TICK, Timers};
use crate::state::State;
use crate::tls::Certificates;
use crate::tls_failures::TlsFailures;
use crate::upstream::{LingeringBodies, Pool};
use crate::write_batcher::WriteBatcher;
use arc_swap::{ArcSwap, Cache};
use http::HeaderValue;
use rand::Rng;
use rand::rngs::SmallRng;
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
    pub(crate) tls_failures: Arc<TlsFailures>,
    pub(crate) certificates: Arc<ArcSwap<Certificates>>,
    /// The name of this node, for `X-Forwarded-Server`.
    pub(crate) host_name: Option<HeaderValue>,
    /// The last port that a `Host` header named. Most requests name the same one, if any.
    pub(crate) last_port: RefCell<HeaderValue>,
    pub(crate) timers: Timers,
    pub(crate) pool: Pool,
    pub(crate) batcher: WriteBatcher,
    pub(crate) budget: RetryBudget,
    pub(crate) lingering: Rc<LingeringBodies>,
    /// The routing table, swapped atomically when it changes.
    current: RefCell<Cache<Arc<ArcSwap<State>>, Arc<State>>>,
    routes: RefCell<Rc<Routes>>,
    random: RefCell<SmallRng>,
    ticking: Cell<bool>,
}

impl Worker {
    /// Creates the state of one thread. All threads share `state` and `clients`.
    pub(crate) fn new(
        state: Arc<ArcSwap<State>>,
        clients: Arc<Clients>,
        recorder: Rc<dyn Recorder>,
        batcher: WriteBatcher,
        shutdown: CancellationToken,
    ) -> Self {
        let routes = Rc::new(Routes::new(state.load_full()));
        Self {
            recorder,
            shutdown,
            clients,
            limits: Limits::default(),
            tls_failures: Arc::default(),
            certificates: Arc::default(),
            host_name: None,
            last_port: RefCell::new(HeaderValue::from_static("80")),
            timers: Timers::new(),
            pool: Pool::default(),
            batcher,
            budget: RetryBudget::default(),
            lingering: Rc::default(),
            current: RefCell::new(Cache::new(state)),
            routes: RefCell::new(routes),
            random: RefCell::new(rand::make_rng()),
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
    pub(crate) fn random(&self) -> u64 {
        self.random.borrow_mut().next_u64()
    }

    /// Starts the tick task, which runs as long as this thread has connections.
    pub(crate) fn start_ticking(self: &Rc<Self>) {
        self.timers.refresh();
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
        worker.lingering.drain(&worker.timers);
        let idle = worker.pool.sweep(worker.timers.now());
        let quiet = !worker.timers.tick(worker.shutdown.is_cancelled());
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
