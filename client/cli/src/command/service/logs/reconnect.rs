//! Reads logs from a manager, and with `--follow` continues when the connection breaks.

use crate::cli_context::CliContext;
use anyhow::{Context, ensure};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::Streaming;
use weft_client::{Client, RequestError};
use weft_proto::log_order::ReadPosition;
use weft_proto::wire;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Long enough for a manager's machine to reboot.
const RETRY_FOR: Duration = Duration::from_secs(5 * 60);
/// How far the lines of one node may lag behind those of another, in milliseconds.
const OVERLAP_MS: i64 = 10_000;
const LOST: &str = "the connection to the manager was lost: run the command again, with --since to skip what you have";

pub(super) struct LogStream<'a> {
    context: &'a CliContext,
    /// For the names of tasks and nodes. It does not wait for a leader.
    pub(super) client: Client,
    lines: Streaming<wire::LogLine>,
    /// Asks for all that may not have come yet.
    rest: wire::ServiceLogsRequest,
    positions: BTreeMap<String, ReadPosition>,
    /// Nodes whose lines are missing, since a time that is not known here.
    away: BTreeSet<String>,
}

impl<'a> LogStream<'a> {
    pub(super) async fn open(
        context: &'a CliContext,
        client: Client,
        request: wire::ServiceLogsRequest,
    ) -> Result<Self, RequestError> {
        let since_ms = if request.all { request.since_ms } else { context.now().as_millis() };
        let rest = wire::ServiceLogsRequest { all: true, since_ms, ..request.clone() };
        let lines = weft_client::logs::open(client.control(), request).await?;
        Ok(LogStream {
            context,
            client: client.continued(),
            lines,
            rest,
            positions: BTreeMap::new(),
            away: BTreeSet::new(),
        })
    }

    pub(super) async fn next(&mut self) -> anyhow::Result<Option<wire::LogLine>> {
        loop {
            match self.lines.message().await.map_err(RequestError::from) {
                Ok(Some(line)) if line.note.is_empty() && !line.task_id.is_empty() => {
                    if self.positions.entry(line.task_id.clone()).or_default().advance(line.at_ms) {
                        return Ok(Some(line));
                    }
                }
                Ok(Some(note)) => {
                    self.note_node(&note);
                    return Ok(Some(note));
                }
                Ok(None) => return Ok(None),
                Err(error) if error.is_retryable() => {
                    ensure!(self.rest.follow, LOST);
                    self.reconnect().await.context(LOST)?;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn note_node(&mut self, note: &wire::LogLine) {
        let is_gap = matches!(note.mark(), wire::LogMark::Missing | wire::LogMark::Unreached);
        if is_gap && note.task_id.is_empty() {
            self.away.insert(note.node_id.clone());
        } else if note.mark() == wire::LogMark::Back {
            self.away.remove(&note.node_id);
        }
    }

    async fn reconnect(&mut self) -> anyhow::Result<()> {
        eprintln!("weft: the connection to the manager was lost; reconnecting");
        if self.away.is_empty() {
            let newest = self.positions.values().map(|it| it.at_ms).max().unwrap_or_default();
            self.rest.since_ms = self.rest.since_ms.max(newest.saturating_sub(OVERLAP_MS));
        }
        self.positions.values_mut().for_each(ReadPosition::resume);
        let deadline = Instant::now() + RETRY_FOR;
        loop {
            sleep(RETRY_DELAY).await;
            let opened = self.reopen().await;
            if opened.is_ok() || Instant::now() >= deadline {
                return opened;
            }
        }
    }

    async fn reopen(&mut self) -> anyhow::Result<()> {
        let client = self.context.connect().await?;
        self.lines = weft_client::logs::open(client.control(), self.rest.clone())
            .await
            .map_err(RequestError::from)?;
        self.client = client.continued();
        Ok(())
    }
}
