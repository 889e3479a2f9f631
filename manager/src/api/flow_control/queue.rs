//! Queues calls by flow: the calls of one caller to one RPC. No flow waits for another.

use crate::api::flow_control::window::Window;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;

/// Maximum size of all waiting requests of a caller, in bytes: eight of the largest, releases aside.
pub(super) const MAX_WAITING_BYTES: usize = 32 << 20;
/// Time after which an idle flow starts again with a small window.
const IDLE: Duration = Duration::from_secs(2);

/// The flows that are or have just been in use, by caller and RPC.
#[derive(Debug, Default)]
pub(super) struct Flows {
    callers: BTreeMap<String, BTreeMap<String, Arc<Flow>>>,
    pruned: Option<Instant>,
}

impl Flows {
    pub(super) fn get(&mut self, caller: String, rpc: &str, now: Instant) -> Arc<Flow> {
        if self.pruned.is_none_or(|at| now >= at + IDLE) {
            self.pruned = Some(now);
            self.callers.retain(|_, flows| {
                flows.retain(|_, flow| {
                    Arc::strong_count(flow) > 1 || now < flow.state.lock().used + IDLE
                });
                !flows.is_empty()
            });
        }
        let flows = self.callers.entry(caller).or_default();
        if let Some(flow) = flows.get(rpc) {
            return Arc::clone(flow);
        }
        let memory = flows.values().next().map(|other| Arc::clone(&other.memory));
        let flow = Arc::new(Flow {
            memory: memory.unwrap_or_else(|| Arc::new(Semaphore::new(MAX_WAITING_BYTES))),
            state: Mutex::new(FlowState {
                window: Window::default(),
                running: 0,
                used: now,
                was_cancelled: false,
            }),
            head: tokio::sync::Mutex::default(),
            finished: Notify::new(),
        });
        flows.insert(rpc.to_owned(), Arc::clone(&flow));
        flow
    }
}

#[derive(Debug)]
pub(super) struct Flow {
    /// Bytes that are left for the waiting requests of its caller.
    pub(super) memory: Arc<Semaphore>,
    state: Mutex<FlowState>,
    /// Held by the call that runs next. The others wait for it in order.
    head: tokio::sync::Mutex<()>,
    finished: Notify,
}

#[derive(Debug)]
struct FlowState {
    window: Window,
    running: u32,
    used: Instant,
    /// True if the last call that ended had no response.
    was_cancelled: bool,
}

/// How many calls of a flow may run at once.
#[derive(Clone, Copy, Debug)]
pub(super) enum Limit {
    /// As many as its window allows, but at most these.
    Window(u32),
    Fixed(u32),
}

impl Flow {
    /// Waits until another call may run.
    pub(super) async fn enter(self: &Arc<Self>, limit: Limit) -> Running {
        let _head = self.head.lock().await;
        loop {
            {
                let mut state = self.state.lock();
                let has_room = match limit {
                    Limit::Window(max) => {
                        state.running < max && state.window.has_room(state.running)
                    }
                    Limit::Fixed(max) => state.running < max,
                };
                if has_room {
                    state.running += 1;
                    return Running {
                        flow: Arc::clone(self),
                        since: Instant::now(),
                        follows_cancelled: state.was_cancelled,
                        is_answered: false,
                    };
                }
            }
            self.finished.notified().await;
        }
    }
}

/// Counts a call until it is dropped.
#[derive(Debug)]
pub(super) struct Running {
    flow: Arc<Flow>,
    since: Instant,
    pub(super) follows_cancelled: bool,
    pub(super) is_answered: bool,
}

impl Drop for Running {
    fn drop(&mut self) {
        let (now, others_wait) = (Instant::now(), self.flow.head.try_lock().is_err());
        let mut state = self.flow.state.lock();
        state.window.record(now - self.since, others_wait);
        state.running -= 1;
        state.used = now;
        state.was_cancelled = !self.is_answered;
        self.flow.finished.notify_one();
    }
}
