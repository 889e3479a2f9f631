//! `weft cluster unlock` and `unlock-key`, and `cluster update --autolock`.

use crate::cli_context::CliContext;
use crate::error::Interrupted;
use crate::{output, render};
use anyhow::{Context as _, bail};
use clap::Args;
use nix::sys::termios;
use nix::sys::termios::{LocalFlags, SetArg, Termios};
use std::io;
use std::io::{BufRead, IsTerminal, Read, Stdin};
use std::path::{Path, PathBuf};
use weft_client::{RequestError, text_file};
use weft_pki::UnlockKey;
use weft_proto::wire;
use zeroize::Zeroizing;

/// Autolock option of `weft cluster update`.
#[derive(Debug, Args)]
pub(super) struct AutolockArgs {
    /// Enable or disable manager autolocking, which requires an unlock key to start a stopped
    /// manager
    #[arg(long, value_name = "true|false", num_args = 0..=1, default_missing_value = "true")]
    pub(super) autolock: Option<bool>,
}

/// Options of `weft cluster unlock`.
#[derive(Debug, Args)]
pub(crate) struct UnlockArgs {
    /// Read the unlock key from a file, or - for standard input [default: prompt for the key]
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

/// Options of `weft cluster unlock-key`.
#[derive(Debug, Args)]
pub(crate) struct UnlockKeyArgs {
    /// Rotate the unlock key, invalidating the old one
    #[arg(long)]
    rotate: bool,
    /// Only display the key
    #[arg(short, long)]
    quiet: bool,
}

impl AutolockArgs {
    /// Applies the option if it was given, and returns the message for the user.
    pub(super) async fn apply(&self, context: &CliContext) -> anyhow::Result<Option<String>> {
        let Some(autolock) = self.autolock else {
            return Ok(None);
        };
        let request = wire::SetAutolockRequest { autolock };
        let client = context.connect().await?;
        let response =
            client.control().set_autolock(request).await.map_err(RequestError::from)?.into_inner();
        let key = Zeroizing::new(response.unlock_key);
        warn_lagging_managers(&response.behind);
        Ok(Some(if autolock {
            format!(
                "Autolock is on: managers are locked after a restart.\n\n{}",
                render::cluster::unlock_key(&key)
            )
        } else {
            "Autolock is off: managers unlock themselves after a restart.".to_owned()
        }))
    }
}

pub(super) async fn unlock(context: &CliContext, args: &UnlockArgs) -> anyhow::Result<()> {
    let client = context.connect_to_node().await?;
    // Check first, so that the user is not prompted for a key needlessly.
    let info = client.local().info(wire::InfoRequest {}).await;
    if info.is_ok_and(|info| info.into_inner().state != "locked") {
        bail!("this node is not locked: there is nothing to unlock");
    }
    let key = read_key(args.key_file.as_deref())?;
    // A mistyped key is detected here, and never sent.
    let key = UnlockKey::parse(&key)?;
    let request = wire::UnlockRequest { unlock_key: key.reveal().as_str().to_owned() };
    client.local().unlock(request).await.map_err(RequestError::from)?;
    output::text("This manager is unlocked and back in the cluster.")
}

pub(super) async fn unlock_key(context: &CliContext, args: &UnlockKeyArgs) -> anyhow::Result<()> {
    let request = wire::GetUnlockKeyRequest { rotate: args.rotate };
    let client = context.connect().await?;
    let response =
        client.control().get_unlock_key(request).await.map_err(RequestError::from)?.into_inner();
    let key = Zeroizing::new(response.unlock_key);
    warn_lagging_managers(&response.behind);
    if args.quiet {
        return output::text(&key);
    }
    let shown = render::cluster::unlock_key(&key);
    if !args.rotate {
        return output::text(&shown);
    }
    output::text(&format!(
        "The unlock key was rotated. Running managers have the new key. A manager that is down or \
         locked needs the old key until it has caught up, so keep the old key until \
         then, and as long as you keep backup files from before now.\n\n{shown}"
    ))
}

/// Warns about managers that have not applied the autolock change yet.
fn warn_lagging_managers(managers: &[String]) {
    if !managers.is_empty() {
        eprintln!(
            "weft: not yet on {}: a manager that is down, unreachable or locked applies the \
             change when it is back",
            managers.join(", ")
        );
    }
}

/// Reads an unlock key from a file, from standard input, or at a prompt.
pub(super) fn read_key(file: Option<&Path>) -> anyhow::Result<Zeroizing<String>> {
    let stdin = io::stdin();
    match file {
        Some(path) if path.as_os_str() != "-" => {
            text_file::read(path).with_context(|| format!("cannot read {}", path.display()))
        }
        None if stdin.is_terminal() => prompt(&stdin),
        Some(_) | None => {
            let mut bytes = Zeroizing::new(Vec::new());
            let read = stdin.lock().take(MAX_KEY_BYTES).read_to_end(&mut bytes);
            read.context("cannot read the unlock key from standard input")?;
            text_file::decode(&bytes).context("invalid unlock key")
        }
    }
}

/// Maximum number of bytes to read; longer than any key.
const MAX_KEY_BYTES: u64 = 4096;

/// Prompts for the key on the terminal, without echo.
fn prompt(stdin: &Stdin) -> anyhow::Result<Zeroizing<String>> {
    eprint!("Unlock key: ");
    let quiet = HiddenInput::begin(stdin).context("cannot turn off the terminal's echo")?;
    let typed = read_line(stdin.lock());
    drop(quiet);
    eprintln!();
    typed
}

/// Reads one line from a terminal in raw mode.
fn read_line(from: impl BufRead) -> anyhow::Result<Zeroizing<String>> {
    let mut line = Zeroizing::new(Vec::with_capacity(128));
    for byte in from.bytes() {
        match byte.context("cannot read the unlock key")? {
            b'\n' | b'\r' | 0x04 => break,
            0x03 => return Err(Interrupted("not unlocked".to_owned()).into()),
            0x08 | 0x7f => drop(line.pop()),
            byte => line.push(byte),
        }
    }
    let text = std::str::from_utf8(&line).context("invalid unlock key: expected UTF-8 text")?;
    Ok(Zeroizing::new(text.to_owned()))
}

/// Disables echo and line editing of a terminal until dropped.
struct HiddenInput<'a> {
    terminal: &'a Stdin,
    before: Termios,
}

impl<'a> HiddenInput<'a> {
    fn begin(terminal: &'a Stdin) -> nix::Result<Self> {
        let before = termios::tcgetattr(terminal)?;
        let mut quiet = before.clone();
        quiet.local_flags.remove(LocalFlags::ECHO | LocalFlags::ICANON | LocalFlags::ISIG);
        termios::tcsetattr(terminal, SetArg::TCSAFLUSH, &quiet)?;
        Ok(HiddenInput { terminal, before })
    }
}

impl Drop for HiddenInput<'_> {
    fn drop(&mut self) {
        // `drop` cannot report an error.
        let _ = termios::tcsetattr(self.terminal, SetArg::TCSAFLUSH, &self.before);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_prompt_reads_one_line_with_backspace_and_cancel() {
        let typed = |text: &[u8]| read_line(text).map(|text| text.to_string());
        assert_eq!(typed(b"WFLK\r\nmore").unwrap(), "WFLK");
        assert_eq!(typed(b"\x7fWX\x7fF\n").unwrap(), "WF");
        assert_eq!(typed(b"no end").unwrap(), "no end");
        assert!(typed(b"WF\x03LK\n").unwrap_err().is::<Interrupted>());
    }

    #[test]
    fn a_key_is_read_from_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        std::fs::write(&path, "WFLK_1_x\n").unwrap();
        assert_eq!(read_key(Some(&path)).unwrap().trim(), "WFLK_1_x");
        let missing = read_key(Some(&dir.path().join("none"))).unwrap_err();
        assert!(missing.to_string().contains("none"), "{missing}");
    }
}
