//! Connects the two nodes of a job. Both call the manager, so workers need no open port.

use futures::stream::BoxStream;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::Status;
use weft_proto::{VolumeJobId, wire};

/// How long a node waits for the other one, before it has to call again.
const MEET_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) type Frames = BoxStream<'static, Result<wire::RelayFrame, Status>>;

/// A node that has called first.
struct Waiting {
    job: VolumeJobId,
    accepts: bool,
    frames: Frames,
    deliver: oneshot::Sender<Frames>,
}

#[derive(Default)]
pub(super) struct Relay(Mutex<Vec<Waiting>>);

impl Relay {
    /// Waits for the other side, and returns its frames. They are read only as fast as this side takes
    /// them, so the manager buffers nothing.
    pub(super) async fn meet(
        &self,
        job: VolumeJobId,
        accepts: bool,
        mut frames: Frames,
    ) -> Result<Frames, Status> {
        let delivered = {
            let mut waiting = self.0.lock();
            while let Some(at) =
                waiting.iter().position(|it| it.job == job && it.accepts != accepts)
            {
                let other = waiting.remove(at);
                match other.deliver.send(frames) {
                    Ok(()) => return Ok(other.frames),
                    Err(returned) => frames = returned,
                }
            }
            waiting.retain(|other| !other.deliver.is_closed());
            let (deliver, delivered) = oneshot::channel();
            waiting.push(Waiting { job, accepts, frames, deliver });
            delivered
        };
        let met = timeout(MEET_TIMEOUT, delivered).await.ok().and_then(Result::ok);
        met.ok_or_else(|| Status::deadline_exceeded("the other node has not connected"))
    }
}
