//! Generates the load: as much as the managers serve, or a fixed rate whatever they serve.

use crate::fleet::{is_transient, retried};
use crate::metrics::p31_overload::calls::{Call, Calls};
use crate::metrics::p31_overload::users::Operator;
use crate::peers::TIMEOUT;
use anyhow::Context;
use futures::StreamExt;
use futures::future::join_all;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Code, Status};
use weft_proto::reason::pushback;

/// Connections to all managers together. Each allows a user 64, including those just closed.
const MAX_CONNECTIONS: usize = 48;
/// Calls that are due within this time are sent together.
const TICK: Duration = Duration::from_millis(5);
/// Pause after a refused connection, so that the generator does not spin.
const RECONNECT_DELAY: Duration = Duration::from_millis(50);
/// Content type of a TLS record with a handshake message (RFC 8446, 5.1).
const HANDSHAKE_RECORD: u8 = 22;

/// What became of the calls of a flood. Those that were unanswered at its end are only `sent`.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) sent: usize,
    pub(super) served: usize,
    /// Told to come back later.
    pub(super) refused: usize,
    /// Told to try again, since other writes of the flood kept changing the service.
    pub(super) conflicts: usize,
    pub(super) failed: usize,
    /// The first error that an election or a lost connection explains, and the first other one.
    pub(super) transient: Option<String>,
    pub(super) permanent: Option<String>,
}

impl Tally {
    fn add(&mut self, response: Result<(), Status>) {
        match response {
            Ok(()) => self.served += 1,
            Err(status) if pushback(&status).is_some() => self.refused += 1,
            Err(status) if status.code() == Code::Aborted => self.conflicts += 1,
            Err(status) => {
                self.failed += 1;
                let first =
                    if is_transient(&status) { &mut self.transient } else { &mut self.permanent };
                first.get_or_insert_with(|| format!("{status:?}"));
            }
        }
    }
}

/// The user who overloads the managers. All methods block.
pub(super) struct Generator {
    pub(super) user: Operator,
    pub(super) calls: Arc<Calls>,
    pub(super) clients: usize,
}

impl Generator {
    /// Returns the calls per second that the managers serve in a closed loop, which runs for `time`
    /// and at least `least` calls.
    pub(super) fn capacity(&self, call: Call, time: Duration, least: usize) -> anyhow::Result<f64> {
        // Enough to keep the managers busy, and too few to overload them.
        let at_once = self.clients.min(match call {
            Call::Write => 64,
            Call::List => 6,
        });
        self.user.run(|| async {
            let channels = self.channels();
            let calls = channels.iter().cycle().map(|channel| self.call_patiently(call, channel));
            let mut responses = futures::stream::iter(calls).buffer_unordered(at_once);
            let (start, mut served) = (Instant::now(), 0_usize);
            while served < least || start.elapsed() < time {
                timeout(TIMEOUT, responses.next()).await?.context("no connection")??;
                served += 1;
            }
            anyhow::Ok(served as f64 / start.elapsed().as_secs_f64())
        })
    }

    async fn call_patiently(&self, call: Call, channel: &Channel) -> Result<(), Status> {
        retried(async || Arc::clone(&self.calls).call(call, channel.clone()).await).await
    }

    /// Starts `rate` calls per second in an open loop, and ignores requests to slow down. Calls
    /// that are due while too many are unanswered are left out.
    pub(super) fn offer(
        &self,
        call: Call,
        rate: f64,
        stop: &CancellationToken,
    ) -> anyhow::Result<Tally> {
        // By default, more than fit into the memory limit if the managers work on all at once.
        let unanswered = match call {
            Call::Write => self.clients * 96,
            Call::List => self.clients * 8,
        };
        self.user.run(|| async {
            let (channels, before) = (self.channels(), self.calls.sent());
            let (mut tally, mut running) = (Tally::default(), JoinSet::new());
            let (start, mut due) = (Instant::now(), 0_usize);
            while !stop.is_cancelled() {
                let wanted = start.elapsed().as_secs_f64() * rate;
                while (due as f64) < wanted {
                    if running.len() < unanswered {
                        let channel = channels[due % channels.len()].clone();
                        running.spawn(Arc::clone(&self.calls).call(call, channel));
                    }
                    due += 1;
                }
                sleep(TICK).await;
                while let Some(response) = running.try_join_next() {
                    tally.add(response?);
                }
            }
            anyhow::Ok(Tally { sent: self.calls.sent() - before, ..tally })
        })
    }

    /// Has each client begin one handshake after the other. They all send the same first message,
    /// so that only the managers exchange keys and sign.
    pub(super) fn handshakes(&self, stop: &CancellationToken) -> anyhow::Result<Tally> {
        let hello = client_hello(self.user.manager(0))?;
        self.user.run(|| async {
            let tally = RefCell::new(Tally::default());
            let clients = (0..self.clients).map(|n| greet(self.user.manager(n), &hello, &tally));
            stop.run_until_cancelled(join_all(clients)).await;
            anyhow::Ok(tally.take())
        })
    }

    fn channels(&self) -> Vec<Channel> {
        (0..self.clients.min(MAX_CONNECTIONS)).map(|n| self.user.channel(n)).collect()
    }
}

fn client_hello(manager: SocketAddr) -> anyhow::Result<Vec<u8>> {
    let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let (name, mut hello) = (ServerName::IpAddress(manager.ip().into()), Vec::<u8>::new());
    ClientConnection::new(Arc::new(config), name)?.write_tls(&mut hello)?;
    Ok(hello)
}

async fn greet(manager: SocketAddr, hello: &[u8], tally: &RefCell<Tally>) {
    loop {
        tally.borrow_mut().sent += 1;
        if matches!(first_byte(manager, hello).await, Ok(HANDSHAKE_RECORD)) {
            tally.borrow_mut().served += 1;
        } else {
            tally.borrow_mut().refused += 1;
            sleep(RECONNECT_DELAY).await;
        }
    }
}

/// Closing with unread data resets the connection, so that its port is free at once.
async fn first_byte(manager: SocketAddr, hello: &[u8]) -> io::Result<u8> {
    let mut stream = TcpStream::connect(manager).await?;
    stream.write_all(hello).await?;
    stream.read_u8().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_is_refused_only_if_it_is_told_when_to_come_back() {
        let mut later = Status::unavailable("busy");
        later.metadata_mut().insert("grpc-retry-pushback-ms", "20".parse().unwrap());
        let mut tally = Tally::default();
        for status in [later, Status::unavailable("no leader"), Status::internal("bug")] {
            tally.add(Err(status));
        }
        assert_eq!((tally.refused, tally.failed), (1, 2));
        assert!(tally.transient.is_some() && tally.permanent.is_some());
    }
}
