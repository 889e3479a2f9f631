//! Connects to a proxy, with TLS or without, and never waits for it afterwards.

use crate::http::conversation::{Conversation, Protocol};
use crate::http::site::HOST;
use anyhow::ensure;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use std::io::{BufRead, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::Arc;
use std::time::Instant;
use weft_tests::CEILING;

/// Returns the settings of clients that trust this certificate. They offer one cipher, so all proxies use the same.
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

/// A connection to a proxy. Each request is known by its beginning.
pub(super) struct Client {
    pub(super) socket: TcpStream,
    tls: Option<ClientConnection>,
    conversation: Conversation<Instant>,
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
        socket.set_read_timeout(Some(CEILING))?;
        if let Some(tls) = &mut tls {
            tls.complete_io(&mut socket)?;
        }
        socket.set_nonblocking(true)?;
        Ok(Self { socket, tls, conversation: Conversation::new(protocol) })
    }

    /// Begins a request. It leaves with `send`.
    pub(super) fn ask(&mut self, began: Instant) {
        self.conversation.ask(began);
    }

    /// Sends what there is. The kernel always has room for a few requests.
    pub(super) fn send(&mut self) -> anyhow::Result<()> {
        let unsent = &mut self.conversation.unsent;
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

    /// Reads once, when there is something, and adds the requests that are answered now.
    pub(super) fn receive(&mut self, answered: &mut Vec<Instant>) -> anyhow::Result<()> {
        let Some(tls) = &mut self.tls else {
            let mut bytes = [0; 512];
            let count = self.socket.read(&mut bytes)?;
            ensure!(count > 0, "the proxy has closed a connection");
            return self.conversation.receive(&bytes[..count], answered);
        };
        let count = tls.read_tls(&mut self.socket)?;
        ensure!(count > 0, "the proxy has closed a connection");
        tls.process_new_packets()?;
        loop {
            let mut reader = tls.reader();
            let bytes = match reader.fill_buf() {
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                bytes => bytes?,
            };
            let count = bytes.len();
            ensure!(count > 0, "the proxy has ended TLS");
            self.conversation.receive(bytes, answered)?;
            reader.consume(count);
        }
    }
}
