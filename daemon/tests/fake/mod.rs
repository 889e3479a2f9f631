//! Runs a [`FakeCluster`] on a socket, as the manager of a single-node cluster.
//!
//! Tasks run immediately, except that those with the command `fail` have failed three times and
//! those with `wait` find no node. Jobs wait for their client if they have one, and otherwise have
//! finished, with exit code 3 if the command is `fail`.

mod cluster;
mod objects;
mod services;
mod untrusted;

pub(crate) use untrusted::{FORGED, UNTRUSTED};

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use tokio::net::UnixListener;
use tokio::runtime::{Builder, Runtime};
use tonic::Status;
use weft_client::fake::FakeCluster;
use weft_proto::resumable::Remark;
use weft_proto::wire;
use weft_proto::wire::access_frame::Kind;

/// State of the fake daemon, which tests set up and inspect.
#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) worker: bool,
    /// The caller is a remote user who is restricted to a stack.
    pub(crate) limited: bool,
    /// Autolock is on, and the manager has not been unlocked.
    pub(crate) locked: bool,
    /// The cluster's protocol, as the listing of services has it.
    pub(crate) protocol: u32,
    /// What the node's availability was last set to.
    pub(crate) availability: Option<i32>,
    pub(crate) init: Option<wire::InitRequest>,
    pub(crate) services: Vec<wire::Service>,
    pub(crate) networks: Vec<wire::Network>,
    /// Names and data of the created secrets. They are never listed.
    pub(crate) secrets: Vec<(String, Vec<u8>)>,
    pub(crate) tokens: Vec<wire::JoinToken>,
    /// Number of join requests that are still to be told to wait for approval.
    pub(crate) pending_joins: u32,
    version: u64,
    /// Stages of a CA rotation that the next polls will see, in reverse order.
    rotation: Vec<wire::root_rotation::Stage>,
}

impl State {
    fn require_manager(&self) -> Result<(), Status> {
        if self.worker {
            return Err(Status::failed_precondition(
                "this node is a worker: ask a manager, there is one at 192.0.2.9:2377",
            ));
        }
        Ok(())
    }

    fn require_unlimited(&self, remedy: &str) -> Result<(), Status> {
        if self.limited {
            return Err(Status::permission_denied(format!("not for you: {remedy}")));
        }
        Ok(())
    }
}

/// The state, shared between a test and the handlers.
#[derive(Clone, Default)]
struct Shared(Arc<Mutex<State>>);

impl Shared {
    /// Binds the handler of a call that every node serves.
    fn local<Q, R>(
        &self,
        handler: fn(&mut State, Q) -> Result<R, Status>,
    ) -> impl Fn(Q) -> Result<R, Status> + use<Q, R> {
        let state = Arc::clone(&self.0);
        move |request| handler(&mut state.lock().unwrap(), request)
    }

    /// Binds the handler of a call that only managers serve.
    fn control<Q, R>(
        &self,
        handler: fn(&mut State, Q) -> Result<R, Status>,
    ) -> impl Fn(Q) -> Result<R, Status> + use<Q, R> {
        let state = Arc::clone(&self.0);
        move |request| {
            let mut state = state.lock().unwrap();
            state.require_manager()?;
            handler(&mut state, request)
        }
    }
}

/// The running fake daemon. It stops when dropped.
pub(crate) struct Fake {
    pub(crate) state: Arc<Mutex<State>>,
    pub(crate) cluster: FakeCluster,
    dir: tempfile::TempDir,
    _runtime: Runtime,
}

impl Fake {
    pub(crate) fn start() -> Fake {
        let dir = tempfile::tempdir().unwrap();
        let state = Shared::default();
        let cluster = cluster::register(FakeCluster::default(), &state);
        let cluster = services::register(cluster, &state);
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let listener = runtime.block_on(async { UnixListener::bind(dir.path().join("weft.sock")) });
        runtime.spawn(cluster.clone().serve(listener.unwrap()));
        Fake { state: state.0, cluster, dir, _runtime: runtime }
    }

    /// Queues the streams of commands that each print a line and an error, and exit with these codes.
    pub(crate) fn runs_commands_that_exit_with(&self, codes: &[i32]) {
        for &code in codes {
            let frames = [
                Kind::Begun(wire::AccessBegun::default()),
                Kind::Data("hello\n".into()),
                Kind::Errors(Remark::Errors("oh no\n".into()).encode()),
                Kind::Ended(wire::AccessEnded { code, message: String::new() }),
            ];
            self.cluster.clone().streams("Access", &frames.map(wire::AccessFrame::from));
        }
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.dir.path().join("weft.sock")
    }
}
