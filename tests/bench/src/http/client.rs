//! Implements a non-blocking client of a proxy, with or without TLS.

use crate::http::codec::{Codec, Protocol};
use crate::http::site::HOST;
use anyhow::ensure;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use std::io::{BufRead, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::Arc;
use std::time::Instant;
use weft_tests::TIMEOUT;

/// Returns a client configuration that trusts this certificate. It offers one cipher suite, so that
/// all proxies use the same.
pub(super) fn tls_config(root: CertificateDer<'_>) -> anyhow::Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add(root)?;
    let provider = CryptoProvider {
        cipher_suites: vec![aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256],
        ..aws_lc_rs::default_provider()
    };
    let mut config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}

/// A connection to a proxy. Each request is identified by its start time.
pub(super) struct Client {
    pub(super) socket: TcpStream,
    tls: Option<ClientConnection>,
    codec: Codec<Instant>,
}

impl Client {
    /// Connects to one of the ports, for HTTP and HTTPS.
    pub(super) fn connect(
        [http, https]: [u16; 2],
        protocol: Protocol,
        config: &Arc<ClientConfig>,
    ) -> anyhow::Result<Self> {
        let (port, mut tls) = match protocol {
            Protocol::Http1 => (http, None),
            Protocol::Http2Tls => {
                let tls = ClientConnection::new(config.clone(), HOST.try_into()?)?;
                (https, Some(tls))
            }
        };
        let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        if let Some(tls) = &mut tls {
            tls.complete_io(&mut socket)?;
        }
        socket.set_nonblocking(true)?;
        Ok(Self { socket, tls, codec: Codec::new(protocol) })
    }

    /// Queues a request for the next `send`.
    pub(super) fn request(&mut self, started: Instant) {
        self.codec.request(started);
    }

    /// Sends the queued requests. The socket buffer always has space for a few.
    pub(super) fn send(&mut self) -> anyhow::Result<()> {
        let unsent = &mut self.codec.unsent;
        match &mut self.tls {
            None => self.socket.write_all(unsent)?,
            Some(tls) => {
                tls.writer().write_all(unsent)?;
                while tls.wants_write() {
                    tls.write_tls(&mut self.socket)?;
                }
            }
        }
        unsent.clear();
        Ok(())
    }

    /// Reads once from a readable socket, and appends the requests that have completed.
    pub(super) fn receive(&mut self, completed: &mut Vec<Instant>) -> anyhow::Result<()> {
        let Some(tls) = &mut self.tls else {
            let mut bytes = [0; 512];
            let count = self.socket.read(&mut bytes)?;
            ensure!(count > 0, "the proxy closed a connection");
            return self.codec.receive(&bytes[..count], completed);
        };
        let count = tls.read_tls(&mut self.socket)?;
        ensure!(count > 0, "the proxy closed a connection");
        tls.process_new_packets()?;
        loop {
            let mut reader = tls.reader();
            let bytes = match reader.fill_buf() {
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                bytes => bytes?,
            };
            let count = bytes.len();
            ensure!(count > 0, "the proxy closed the TLS session");
            self.codec.receive(bytes, completed)?;
            reader.consume(count);
        }
    }
}
