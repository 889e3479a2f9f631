//! Logs in to a machine once, and runs commands there as root.

use anyhow::{Context, anyhow, ensure};
use serde::de::DeserializeOwned;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::Output;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::net::lookup_host;
use tokio::process::{Child, ChildStdin};
use weft_client::ssh::{self, Destination, Login};

/// Precedes the output of a command. Anything before it comes from the startup files of the shell.
const MARK: &str = "weft-output:";

/// A connection that stays open until this is dropped, or this process ends.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) login: Login,
    /// The machine's own address of the connection.
    pub(crate) reached: Option<SocketAddr>,
    _keeps_it_open: ChildStdin,
}

impl Session {
    /// Logs in; `ssh` may prompt on the terminal. Its socket is created in `dir`.
    pub(crate) async fn open(destination: &Destination, dir: &Path) -> anyhow::Result<Session> {
        let socket = dir.join(format!("{:08x}", rand::random::<u32>()));
        let login = Login::shared(destination.clone(), &socket);
        // Not as root: sudo removes this variable.
        let line = format!("sh -c 'echo {MARK} $SSH_CONNECTION; exec cat >/dev/null'");
        let mut master = ssh::spawn(login.master(&line))?;
        let (input, output) = master.stdin.take().zip(master.stdout.take()).context("no pipes")?;
        let ended = tokio::spawn(master.wait_with_output());
        let mut lines = BufReader::new(output).split(b'\n');
        while let Some(line) = lines.next_segment().await? {
            if let Some((_, connection)) = String::from_utf8_lossy(&line).split_once(MARK) {
                let mut words = connection.split_whitespace().skip(2);
                let ip: Option<IpAddr> = words.next().and_then(|ip| ip.parse().ok());
                let port: Option<u16> = words.next().and_then(|port| port.parse().ok());
                let reached = ip.zip(port).map(SocketAddr::from);
                return Ok(Session { login, reached, _keeps_it_open: input });
            }
        }
        drop(input);
        Err(failure(&ended.await??))
    }

    pub(crate) fn destination(&self) -> &Destination {
        self.login.destination()
    }

    /// Returns the addresses of the destination as `ssh` sees them. Behind NAT, the machine has
    /// none of them.
    pub(crate) async fn dialed(&self) -> Option<Vec<SocketAddr>> {
        let output = self.login.settings().output().await.ok()?;
        let settings = String::from_utf8(output.stdout).ok()?;
        let get = |key: &str| settings.lines().find_map(|line| line.strip_prefix(key));
        let (host, port) = (get("hostname ")?, get("port ")?.parse::<u16>().ok()?);
        // Behind a jump host, a name may mean another machine than it does here.
        let is_proxied = get("proxyjump ").or(get("proxycommand ")).is_some();
        if is_proxied && host.parse::<IpAddr>().is_err() {
            return None;
        }
        let addrs: Vec<SocketAddr> = lookup_host((host, port)).await.ok()?.collect();
        Some(addrs)
    }

    /// Starts a program, with pipes as its standard streams.
    pub(crate) fn start(&self, words: &[&str]) -> anyhow::Result<Child> {
        let line = format!("echo {MARK}; {}", ssh::as_root(words));
        Ok(ssh::spawn(self.login.command(&line))?)
    }

    /// Runs a program, and passes each line that it prints to `on_line`.
    pub(crate) async fn stream(
        &self,
        words: &[&str],
        mut input: impl AsyncRead + Unpin,
        mut on_line: impl FnMut(&str),
    ) -> anyhow::Result<()> {
        let mut child = self.start(words)?;
        let (mut stdin, stdout) =
            child.stdin.take().zip(child.stdout.take()).context("no pipes")?;
        let write = async move {
            // A program that stops reading reports the reason itself.
            drop(tokio::io::copy(&mut input, &mut stdin).await);
        };
        let read = async {
            let mut lines = BufReader::new(stdout).split(b'\n');
            let mut has_begun = false;
            while let Ok(Some(line)) = lines.next_segment().await {
                let line = String::from_utf8_lossy(&line);
                if has_begun {
                    on_line(&line);
                }
                has_begun |= line.ends_with(MARK);
            }
        };
        let ((), (), ended) = tokio::join!(write, read, child.wait_with_output());
        let ended = ended.context("cannot wait for ssh")?;
        ensure!(ended.status.success(), failure(&ended));
        Ok(())
    }

    /// Runs a program, and returns what it printed.
    pub(crate) async fn run(&self, words: &[&str], input: &[u8]) -> anyhow::Result<String> {
        let mut output = String::new();
        self.stream(words, input, |line| output.extend([line, "\n"])).await?;
        Ok(output)
    }

    /// Runs a command of the machine's own `weft`, which may be an older release.
    pub(crate) async fn weft_json<T: DeserializeOwned>(&self, args: &[&str]) -> anyhow::Result<T> {
        let output = self.run(&[&["weft"], args, &["--format", "json"]].concat(), b"").await?;
        serde_json::from_str(&output)
            .with_context(|| format!("cannot read the output of \"weft {}\"", args.join(" ")))
    }
}

/// Describes why `ssh` or its command failed.
pub(crate) fn failure(ended: &Output) -> anyhow::Error {
    anyhow!(ssh::explain(&String::from_utf8_lossy(&ended.stderr)))
}
