//! Sends a blob to a manager, and gets over the loss of that manager.

use crate::cli_context::CliContext;
use crate::convergence::progress_reporter::TransferReporter;
use crate::error::is_transient;
use anyhow::bail;
use futures::stream;
use std::io::Read;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};
use weft_client::{Client, RequestError, Unreachable};
use weft_proto::object::Blob;
use weft_proto::wire;

/// Size of the chunks of an upload. Each is acknowledged, which keeps a slow connection alive.
const CHUNK_BYTES: u64 = 32 << 10;
/// Longest silence of a manager during an upload.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(90);
/// Failures in a row without progress, and the delay after each: longer than an election, and than
/// a manager holds on to an upload that broke off.
const MAX_FAILURES: u32 = 30;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The number of failures since the last progress.
#[derive(Default)]
pub(crate) struct Failures(u32);

impl Failures {
    /// Prepares the next attempt to `action`, with a new `client`, unless `error` is final.
    pub(crate) async fn recover(
        &mut self,
        error: anyhow::Error,
        action: &str,
        context: &CliContext,
        client: &mut Client,
        reporter: &mut TransferReporter,
    ) -> anyhow::Result<()> {
        self.0 += 1;
        if !is_transient(&error) {
            return Err(error.context(format!("cannot {action}")));
        } else if self.0 > MAX_FAILURES {
            let note = format!("cannot {action} (another attempt continues from here)");
            return Err(error.context(note));
        }
        reporter.say(&format!("{error:#}; retrying"));
        sleep(RETRY_DELAY).await;
        match context.connect().await {
            Ok(connected) => *client = connected,
            Err(error) if error.is::<Unreachable>() => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// Sends `data`, which is the blob from `offset` on. `progress` gets the bytes that the manager has.
pub(crate) async fn put_blob(
    client: &Client,
    blob: &Blob,
    offset: u64,
    mut data: impl Read + Send + 'static,
    mut progress: impl FnMut(u64),
) -> anyhow::Result<()> {
    let head = wire::PutLayerRequest { layer: Some(blob.into()), offset, ..Default::default() };
    // After an error of this disk, the manager reports that the upload broke off.
    let chunks = std::iter::from_fn(move || {
        let mut chunk = Vec::new();
        let count = data.by_ref().take(CHUNK_BYTES).read_to_end(&mut chunk).ok()?;
        (count > 0).then(|| wire::PutLayerRequest { data: chunk.into(), ..Default::default() })
    });
    let requests = stream::iter([head].into_iter().chain(chunks));
    let failed = |status: Status| {
        // What a manager kept through a power failure may be damaged. It has dropped that now.
        let starts_over = status.code() == Code::DataLoss && offset > 0;
        RequestError::from(if starts_over { Status::unavailable(status.message()) } else { status })
    };
    let response = unless_silent(client.control().put_layer(requests)).await;
    let mut acknowledgments = response.map_err(failed)?.into_inner();
    while let Some(response) = unless_silent(acknowledgments.message()).await.map_err(failed)? {
        progress(response.received);
        if response.stored {
            return Ok(());
        }
    }
    bail!(RequestError::from(Status::unavailable("the upload broke off")))
}

/// A connection that breaks within a stream has no status of the manager's.
pub(crate) async fn unless_silent<T>(
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let silent = || Err(Status::unavailable("the manager is not responding"));
    timeout(SILENCE_TIMEOUT, call).await.unwrap_or_else(|_| silent()).map_err(|status| {
        match std::error::Error::source(&status) {
            Some(_) => Status::unavailable("the connection to the manager broke"),
            None => status,
        }
    })
}
