//! Streams the log lines of a task, and follows them while it runs.

use super::reader::LogReader;
use super::{LogLine, LogLines, LogQuery};
use crate::RuntimeError;
use crate::dir_watch::DirWatch;
use crate::task_dir::TaskDir;
use futures::{StreamExt, TryStreamExt, stream};
use std::io;
use weft_proto::TaskId;

struct State {
    dir: TaskDir,
    reader: LogReader,
    /// Set while following the log.
    watch: Option<DirWatch>,
}

/// Streams the lines that a query selects. With `follow` the stream ends with the task.
pub(crate) async fn stream(task: TaskId, dir: TaskDir, query: LogQuery) -> io::Result<LogLines> {
    let path = dir.path().to_owned();
    let reader = blocking(move || LogReader::open(&path, query)).await?;
    Ok(resume(task, dir, reader, query.follow))
}

/// Streams the lines after the position of `reader`.
pub(super) fn resume(task: TaskId, dir: TaskDir, reader: LogReader, follow: bool) -> LogLines {
    // The watch starts before the next read, so that no write is missed.
    let watch = follow.then(|| DirWatch::new(dir.path()));
    stream::try_unfold(State { dir, reader, watch }, next_batch)
        .map_ok(|lines| stream::iter(lines.into_iter().map(Ok)))
        .try_flatten()
        .map_err(move |source| RuntimeError::Logs { task, source })
        .boxed()
}

async fn next_batch(mut state: State) -> io::Result<Option<(Vec<LogLine>, State)>> {
    loop {
        // Checked before reading: everything written before the exit is then certainly read.
        let ended = !state.dir.path().exists() || state.dir.exit()?.is_some();
        let (reader, batch) = blocking(move || {
            let mut reader = state.reader;
            let batch = reader.batch()?;
            Ok((reader, batch))
        })
        .await?;
        state.reader = reader;
        if !batch.is_empty() {
            return Ok(Some((batch, state)));
        }
        match &state.watch {
            Some(watch) if !ended => watch.changed().await,
            Some(_) | None => {
                let rest = state.reader.incomplete();
                return Ok((!rest.is_empty()).then_some((rest, state)));
            }
        }
    }
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}
