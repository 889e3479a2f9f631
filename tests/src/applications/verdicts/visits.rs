//! Uses a stack from outside of the cluster.

use super::stack::Stack;
use super::table::Release;
use anyhow::ensure;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// A site works if so many visits in a row succeed, within this time.
const SUCCESSES: usize = 12;
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// PostgreSQL's startup message: its length of 23 bytes, the protocol 3.0, and a user.
const POSTGRES_STARTUP: &[u8] = b"\0\0\0\x17\0\x03\0\0user\0postgres\0\0";
/// The type of the answer of a server that accepts connections.
const POSTGRES_AUTHENTICATION: u8 = b'R';

/// Visits of one stack. Each has a `turn`, which chooses the node.
pub(super) struct Visits<'a> {
    pub(super) stack: &'a Stack<'a>,
    pub(super) release: &'a Release,
}

impl Visits<'_> {
    pub(super) fn work(&self) -> bool {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        while Instant::now() < deadline {
            if (0..SUCCESSES).all(|turn| self.visit(turn).is_ok()) {
                return true;
            }
            thread::sleep(RETRY_DELAY);
        }
        false
    }

    /// Asks for the first page, or connects to the database.
    pub(super) fn visit(&self, turn: usize) -> anyhow::Result<()> {
        if !self.release.postgres {
            return self.get(turn, self.release.page.as_deref().unwrap_or("/"));
        }
        let mut stream = self.connect(turn)?;
        stream.write_all(POSTGRES_STARTUP)?;
        let mut answer = [0];
        stream.read_exact(&mut answer)?;
        ensure!(answer == [POSTGRES_AUTHENTICATION], "the database refuses connections");
        Ok(())
    }

    /// Asks for a page, and follows one redirect.
    pub(super) fn get(&self, turn: usize, path: &str) -> anyhow::Result<()> {
        let host = format!("{}.test", self.stack.name);
        let request = |path: &str| -> anyhow::Result<String> {
            let mut stream = self.connect(turn)?;
            stream.write_all(
                format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")
                    .as_bytes(),
            )?;
            let mut response = String::new();
            stream.read_to_string(&mut response)?;
            Ok(response.to_lowercase())
        };
        let mut response = request(path)?;
        if let Some(location) = response.lines().find_map(|line| line.strip_prefix("location: ")) {
            response = request(location.rsplit(&host).next().unwrap_or(location))?;
        }
        ensure!(response.starts_with("http/1.1 200"), "{response}");
        Ok(())
    }

    fn connect(&self, turn: usize) -> anyhow::Result<TcpStream> {
        let (site, port) = (self.stack.site, self.stack.port);
        let ports = if self.release.published { vec![port, port + 1] } else { vec![80] };
        let address = site.address(turn);
        let targets =
            Vec::from_iter(ports.into_iter().map(|port| SocketAddr::from((address, port))));
        let stream = site.client()?.netns().run(|| TcpStream::connect(&targets[..]))??;
        stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
        Ok(stream)
    }
}
