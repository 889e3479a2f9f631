//! Reaches a site on the port of a task, where the connections to a published port arrive.

use crate::visit::{Answer, NoAnswer, Site};
use http::{Request, Response, Uri};
use hyper::body::Incoming;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use weft_proto::TaskId;

/// The port of a task. The host of a URL is only a name to ask it for, and is never resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Port {
    /// The task.
    pub task: TaskId,
    /// Its address, with the port that it listens on.
    pub addr: SocketAddr,
}

impl Site for Port {
    fn task(&self) -> TaskId {
        self.task
    }

    /// A program may name the port that it listens on, instead of the one that the visitor has called.
    fn contains(&self, from: &Uri, to: &Uri) -> bool {
        from.scheme() == to.scheme() && [port(from), self.addr.port()].contains(&port(to))
    }

    async fn send(&self, url: &Uri, request: Request<Vec<u8>>) -> Result<Answer, NoAnswer> {
        let stream = TcpStream::connect(self.addr).await.map_err(|error| {
            let refusals = [ErrorKind::ConnectionRefused, ErrorKind::ConnectionReset];
            if refusals.contains(&error.kind()) { NoAnswer::Closed } else { NoAnswer::Unsent }
        })?;
        let response = if is_tls(url) {
            send_over_tls(stream, url, request).await
        } else {
            weft_http::send(stream, request).await
        };
        response
            .map(|response| Answer { response, task: Some(self.task) })
            .map_err(|_| NoAnswer::Closed)
    }
}

fn is_tls(url: &Uri) -> bool {
    url.scheme_str() == Some("https")
}

fn port(url: &Uri) -> u16 {
    url.port_u16().unwrap_or(if is_tls(url) { 443 } else { 80 })
}

/// The certificate is for a name that the cluster may not know, and the connection stays on the node.
async fn send_over_tls(
    stream: TcpStream,
    url: &Uri,
    request: Request<Vec<u8>>,
) -> anyhow::Result<Response<Incoming>> {
    let name = ServerName::try_from(url.host().unwrap_or_default().to_owned())?;
    let tls = TlsConnector::from(Arc::new(weft_http::any_certificate()?));
    weft_http::send(tls.connect(name, stream).await?, request).await
}
