//! `weft top`.

use crate::cli_context::CliContext;
use crate::render::top as render;
use crate::terminal::RawTerminal;
use crate::{output, terminal};
use anyhow::Context as _;
use std::io;
use std::io::{IsTerminal, Write};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::time::sleep;
use weft_client::terminal_text::one_line;
use weft_client::{Client, RequestError};
use weft_console::{Lists, Overview};

/// Time between two frames.
const INTERVAL: Duration = Duration::from_secs(2);

/// Keys that quit: q, and Ctrl-C and Ctrl-D, which are ordinary input in raw mode.
const QUIT_KEYS: [u8; 4] = [b'q', b'Q', 3, 4];

/// Shows the cluster until the user quits, or prints it once if there is no terminal.
pub(super) async fn run(context: &CliContext) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let overview = read(context, &client).await?;
    if !io::stdout().is_terminal() || !io::stdin().is_terminal() {
        return output::text(&render::frame(&overview, None, context.now()));
    }
    let _screen = Screen::enter()?;
    let (mut client, mut overview) = (Some(client), overview);
    let mut error_line = String::new();
    let mut keys = tokio::io::stdin();
    let mut key = [0];
    loop {
        let frame = render::frame(&overview, Some(terminal::size()), context.now());
        draw(&frame, &error_line)?;
        tokio::select! {
            () = sleep(INTERVAL) => {}
            read = keys.read(&mut key) => {
                if read? == 0 || QUIT_KEYS.contains(&key[0]) {
                    return Ok(());
                }
            }
        }
        let newer = match &client {
            Some(client) => read(context, client).await,
            None => match context.connect().await {
                Ok(new) => read(context, client.insert(new)).await,
                Err(unreachable) => Err(unreachable),
            },
        };
        match newer {
            Ok(newer) => (overview, error_line) = (newer, String::new()),
            Err(error) => {
                client = None;
                error_line = format!("{error:#}; trying again");
            }
        }
    }
}

async fn read(context: &CliContext, client: &Client) -> anyhow::Result<Overview> {
    let lists = Lists::read(client.control(), 0).await.map_err(RequestError::from)?;
    Ok(Overview::new(&lists, context.now()))
}

/// Draws over the previous frame without clearing it first, to avoid flicker.
fn draw(frame: &str, error_line: &str) -> io::Result<()> {
    let mut lines: Vec<String> = frame.lines().map(one_line).collect();
    if let (false, Some(first)) = (error_line.is_empty(), lines.first_mut()) {
        *first = one_line(error_line);
    }
    let mut out = io::stdout().lock();
    write!(out, "\x1b[H{}\x1b[K\x1b[J", lines.join("\x1b[K\r\n"))?;
    out.flush()
}

/// The terminal's alternate screen. Dropping it restores the previous content.
struct Screen {
    /// Restores the terminal's mode on drop.
    _raw: RawTerminal,
}

impl Screen {
    fn enter() -> anyhow::Result<Self> {
        let _raw = RawTerminal::enter().context("cannot control the terminal")?;
        write!(io::stdout(), "\x1b[?1049h\x1b[?25l")?;
        Ok(Screen { _raw })
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        let mut out = io::stdout();
        // The terminal may already be gone.
        let _ = write!(out, "\x1b[?25h\x1b[?1049l").and_then(|()| out.flush());
    }
}
