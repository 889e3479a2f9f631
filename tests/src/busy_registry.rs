//! Runs a registry that turns every request for an image away with status 429, on the loopback
//! interface of a host.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use weft_rig::Host;

/// The first byte of a TLS handshake, with which engines try every registry first.
const TLS_HANDSHAKE: u8 = 0x16;

/// A registry that asks its clients to come back in an hour. It ends with the test's process.
#[derive(Debug)]
pub struct BusyRegistry {
    refused: Arc<AtomicUsize>,
}

impl BusyRegistry {
    /// Its address, as used in image names.
    pub const ADDR: &str = "127.0.0.1:5001";

    /// Starts it.
    ///
    /// # Errors
    /// Its port is taken.
    pub fn start(host: &Host) -> anyhow::Result<BusyRegistry> {
        let listener = host.netns().run(|| TcpListener::bind(Self::ADDR))??;
        let refused = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&refused);
        std::thread::spawn(move || {
            // A client that hangs up needs no response.
            listener.incoming().flatten().for_each(|stream| drop(respond(&stream, &count)));
        });
        Ok(BusyRegistry { refused })
    }

    /// The number of requests that it has turned away.
    pub fn refused(&self) -> usize {
        self.refused.load(Ordering::SeqCst)
    }
}

fn respond(mut stream: &TcpStream, refused: &AtomicUsize) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream);
    let (status, body) = if reader.fill_buf()?.first() == Some(&TLS_HANDSHAKE) {
        ("400 Bad Request", "")
    } else {
        let lines = reader.lines().map_while(Result::ok);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        if !head.iter().any(|line| line.to_lowercase().starts_with("user-agent:")) {
            // As the firewalls of public registries do.
            ("403 Forbidden", "")
        } else if head.first().is_some_and(|line| line.contains("/manifests/")) {
            refused.fetch_add(1, Ordering::SeqCst);
            let body = r#"{"errors": [{"code": "TOOMANYREQUESTS", "message": "slow down"}]}"#;
            ("429 Too Many Requests\r\nRetry-After: 3600", body)
        } else {
            ("200 OK", "{}")
        }
    };
    write!(
        stream,
        "HTTP/1.1 {status}\r\nDocker-Distribution-Api-Version: registry/2.0\r\nContent-Type: \
         application/json\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
}
