//! Sends requests to the proxy on ports 80 and 443, byte for byte.

use super::answer::Answer;
use super::requests::Request;
use super::rules::HOSTS;
use super::servers::Head;
use crate::tests::fixture::TIMEOUT;
use crate::tls::fixture::{TestCertificate, make};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

/// The response headers that are compared, and their fields in an answer.
const COMPARED: &[(&str, &str)] = &[
    ("location", "location"),
    ("access-control-allow-origin", "allow-origin"),
    ("access-control-allow-methods", "allow-methods"),
];

type Connection = BufReader<Either<TcpStream, TlsStream<TcpStream>>>;

/// Keeps its connections open, since handshakes would take most of the time.
pub(super) struct Client {
    /// What the proxy must present.
    pub(super) certificate: TestCertificate,
    connector: TlsConnector,
    idle: HashMap<(Ipv4Addr, Option<&'static str>), Connection>,
}

impl Client {
    pub(super) fn new() -> Self {
        let certificate = make(HOSTS, 0);
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(certificate.issuer.as_bytes()).unwrap()).unwrap();
        let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self { certificate, connector: Arc::new(config).into(), idle: HashMap::new() }
    }

    pub(super) async fn ask(&mut self, request: &Request) -> Answer {
        let asking = async {
            // The proxy may have closed an idle connection.
            if let Some(connection) = self.idle.remove(&(request.client, request.tls))
                && let Ok(answer) = self.exchange(connection, request).await
            {
                return Ok(answer);
            }
            let connection = self.connect(request).await?;
            self.exchange(connection, request).await
        };
        let answer = timeout(TIMEOUT, asking).await.unwrap_or_else(|_| panic!("{request} hangs"));
        answer.unwrap_or_else(|error: io::Error| Answer {
            status: 0,
            fields: [("error".to_owned(), error.to_string())].into(),
        })
    }

    async fn connect(&self, request: &Request) -> io::Result<Connection> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((request.client, 0).into())?;
        let port = if request.tls.is_some() { 443 } else { 80 };
        let stream = socket.connect((Ipv4Addr::LOCALHOST, port).into()).await?;
        stream.set_nodelay(true)?;
        Ok(BufReader::new(match request.tls {
            None => Either::Left(stream),
            Some(name) => {
                Either::Right(self.connector.connect(name.try_into().unwrap(), stream).await?)
            }
        }))
    }

    async fn exchange(
        &mut self,
        mut connection: Connection,
        request: &Request,
    ) -> io::Result<Answer> {
        connection.write_all(request.head().as_bytes()).await?;
        connection.flush().await?;
        let head = Head::read(&mut connection).await?;
        let length = head.get("content-length").map(|length| length.parse().unwrap());
        if let Some(length) = if request.method == "HEAD" { Some(0) } else { length } {
            connection.read_exact(&mut vec![0; length]).await?;
            self.idle.insert((request.client, request.tls), connection);
        }
        Ok(answer(&head))
    }
}

fn answer(head: &Head) -> Answer {
    let mut fields: BTreeMap<String, String> = head
        .headers()
        .filter_map(|(name, value)| Some((name.strip_prefix("field-")?.into(), value.into())))
        .collect();
    for (header, field) in COMPARED {
        fields.extend(head.get(header).map(|value| ((*field).to_owned(), value)));
    }
    // Each guard with passwords has a realm of its own.
    let challenge = head.get("www-authenticate").unwrap_or_default();
    let realm = challenge.split_once("realm=\"").and_then(|(_, rest)| rest.split('"').next());
    fields.extend(realm.map(|realm| ("guard".to_owned(), realm.to_owned())));
    Answer { status: head.second_word().parse().unwrap(), fields }
}
