//! Runs a shell in a task, over a WebSocket: keys and sizes come in, and frames of its screen go out.

use crate::error::ApiError;
use crate::screen::{self, Screen};
use crate::state::{Console, User};
use crate::stream::KEEP_ALIVE;
use axum::Router;
use axum::body::Bytes;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::extract::{Path, Query};
use axum::response::Response;
use axum::routing::get;
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt, StreamExt};
use serde::Serialize;
use serde_json::json;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex, sink};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, interval};
use weft_client::task_stream::{StreamError, TaskStream};
use weft_proto::access::{AccessOperation, CHUNK, ExecSpec, TerminalSize};
use weft_proto::wire;
use weft_proto::wire::access_frame::Kind;

/// Starts the better shell that the task has.
const COMMAND: [&str; 3] = ["sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"];
/// Minimum interval between two frames.
const FRAME_INTERVAL: Duration = Duration::from_millis(25);
/// Maximum interval between two frames while there is output.
const MAX_FRAME_INTERVAL: Duration = Duration::from_millis(250);
/// Bytes of output that are interpreted at once. Eight of them can ask for 65,535 characters.
const STEP: usize = 128;
/// Maximum size of a message from the page.
const MESSAGE_MAX: usize = 1 << 20;

type Page = SplitSink<WebSocket, Message>;

pub(crate) fn routes() -> Router<Console> {
    Router::new().route("/api/tasks/{id}/shell", get(open))
}

async fn open(
    user: User,
    Path(task): Path<String>,
    Query(size): Query<TerminalSize>,
    upgrade: WebSocketUpgrade,
) -> Response {
    // Errors are sent as messages, since browsers do not show why an upgrade has failed.
    upgrade.max_message_size(MESSAGE_MAX).on_upgrade(async move |socket| {
        let (mut page, keys) = socket.split();
        let ended = tokio::select! {
            ended = run(&user, &task, screen::limited(size), &mut page, keys) => ended,
            () = user.clone().session_ended() => Err(ApiError::signed_out()),
        };
        let ended = ended.unwrap_or_else(|error| error.message);
        send(&mut page, &json!({ "ended": ended })).await;
        drop(page.close().await);
    })
}

/// Returns how the shell has ended. Dropping the future ends it.
async fn run(
    user: &User,
    task: &str,
    size: TerminalSize,
    page: &mut Page,
    keys: SplitStream<WebSocket>,
) -> Result<String, ApiError> {
    let screen = Screen::new(size).ok_or_else(|| ApiError::invalid("the terminal has no size"))?;
    let exec = operation(Some(size));
    let client = user.cluster.client().await?;
    let stream = TaskStream::open(&client, task, &exec).await.map_err(|error| failure(&error))?;
    let ((to_input, input), (output, from_output)) = (duplex(CHUNK), duplex(CHUNK));
    let ((events, queue), (resize, sizes)) = (mpsc::channel(1), watch::channel(size));
    let running = async {
        let passing = stream.pass_on(input, output, sink(), queue);
        tokio::join!(passing, draw(screen, from_output, sizes, page)).0
    };
    tokio::select! {
        ended = running => match ended.map_err(|error| failure(&error))? {
            wire::AccessEnded { code, message } if message.is_empty() => {
                Ok(format!("the shell exited with code {code}"))
            }
            ended => Ok(ended.message),
        },
        () = read_keys(keys, to_input, events, resize) => Ok("the page was closed".to_owned()),
    }
}

/// What a task is asked to do for a shell.
pub(crate) fn operation(terminal: Option<TerminalSize>) -> AccessOperation {
    AccessOperation::Exec(ExecSpec {
        command: COMMAND.map(str::to_owned).into(),
        environment: vec!["TERM=xterm-256color".to_owned()],
        user: None,
        working_dir: None,
        input: true,
        terminal,
    })
}

fn failure(error: &StreamError) -> ApiError {
    ApiError::unavailable(error.to_string())
}

/// Passes keys and sizes on, until the page is closed.
async fn read_keys(
    mut keys: SplitStream<WebSocket>,
    mut input: DuplexStream,
    events: mpsc::Sender<Kind>,
    resize: watch::Sender<TerminalSize>,
) {
    // Writes fail only once the shell has ended, which `run` reports.
    while let Some(Ok(message)) = keys.next().await {
        if let Message::Binary(bytes) = message {
            drop(input.write_all(&bytes).await);
        } else if let Message::Text(text) = message
            && let Ok(size) = serde_json::from_str(&text).map(screen::limited)
        {
            resize.send_replace(size);
            drop(events.send(Kind::Size(size.into())).await);
        }
    }
}

/// Sends frames until the output ends.
async fn draw(
    mut screen: Screen,
    mut output: DuplexStream,
    mut sizes: watch::Receiver<TerminalSize>,
    page: &mut Page,
) {
    let (mut frames, mut pings) = (interval(FRAME_INTERVAL), interval(KEEP_ALIVE));
    pings.reset();
    let (mut buffer, mut changed) = ([0; STEP], true);
    loop {
        tokio::select! {
            biased;
            Ok(()) = sizes.changed() => screen.resize(*sizes.borrow_and_update()),
            _ = frames.tick(), if changed => {
                let started = Instant::now();
                send(page, &screen.frame()).await;
                // Most time is left for reading a flood, whose end Ctrl-C waits for.
                frames.reset_after(FRAME_INTERVAL.max(started.elapsed() * 4).min(MAX_FRAME_INTERVAL));
                changed = false;
                continue;
            }
            _ = pings.tick() => {
                drop(page.send(Message::Ping(Bytes::new())).await);
                continue;
            }
            read = output.read(&mut buffer) => match read {
                Ok(0) | Err(_) => break,
                Ok(count) => screen.feed(buffer.get(..count).unwrap_or_default()),
            },
        }
        changed = true;
    }
    send(page, &screen.frame()).await;
}

/// A page that is gone is noticed by `read_keys`.
async fn send(page: &mut Page, message: &(impl Serialize + Sync)) {
    if let Ok(text) = serde_json::to_string(message) {
        drop(page.send(Message::text(text)).await);
    }
}
