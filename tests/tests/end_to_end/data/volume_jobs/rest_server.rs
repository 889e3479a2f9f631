//! A server of restic's REST protocol that needs a login, keeps its files in memory, and misbehaves on
//! request.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use weft_rig::Host;

/// The login, as restic's variables and as the header that they make.
pub(super) const CREDENTIALS: &str = "RESTIC_REST_USERNAME=me\nRESTIC_REST_PASSWORD=p@ss/word\n";
const AUTHORIZATION: &str = "Basic bWU6cEBzcy93b3Jk";

#[derive(Debug, Default)]
pub(super) struct Storage {
    pub(super) files: BTreeMap<String, Vec<u8>>,
    /// Nothing but locks can be deleted.
    pub(super) is_append_only: bool,
    /// Number of snapshots of volumes that it still stores; it accepts later ones, and drops them. Those
    /// of the cluster's state do not count, since they come at any time.
    pub(super) snapshots_left: Option<usize>,
    pub(super) refused_deletions: usize,
}

#[derive(Debug)]
pub(super) struct RestServer {
    pub(super) addr: SocketAddr,
    storage: Arc<Mutex<Storage>>,
}

impl RestServer {
    /// Serves on a host until the test ends.
    pub(super) fn start(host: &Host) -> anyhow::Result<Self> {
        let listener = host.netns().run(|| TcpListener::bind((host.addr(), 0)))??;
        let server = RestServer { addr: listener.local_addr()?, storage: Arc::default() };
        let storage = Arc::clone(&server.storage);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let storage = Arc::clone(&storage);
                thread::spawn(move || serve(&stream, &storage));
            }
        });
        Ok(server)
    }

    pub(super) fn storage(&self) -> MutexGuard<'_, Storage> {
        self.storage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts the files whose path has a text.
    pub(super) fn count(&self, text: &str) -> usize {
        self.storage().files.keys().filter(|path| path.contains(text)).count()
    }
}

/// Answers one request.
fn serve(mut stream: &TcpStream, storage: &Mutex<Storage>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let head = (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let head: Vec<String> = head.collect();
    let header =
        |name: &str| head.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    let mut body = vec![0; header("Content-Length").and_then(|it| it.parse().ok()).unwrap_or(0)];
    reader.read_exact(&mut body)?;
    let mut request = head.first().into_iter().flat_map(|line| line.split(' '));
    let (method, path) = (request.next().unwrap_or_default(), request.next().unwrap_or_default());
    let (mut status, mut body) = match header("Authorization") == Some(AUTHORIZATION) {
        true => storage.lock().unwrap_or_else(PoisonError::into_inner).answer(method, path, body),
        false => (401, Vec::new()),
    };
    let range = header("Range").and_then(|it| it.strip_prefix("bytes=")?.split_once('-'));
    if let Some((first, last)) = range.filter(|_| status == 200) {
        body.truncate(last.parse().map_or(usize::MAX, |last: usize| last + 1));
        (status, body) = (206, body.split_off(first.parse().unwrap_or(0).min(body.len())));
    }
    write!(
        stream,
        "HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {}\r\n\
         Content-Type: application/vnd.x.restic.rest.v2\r\n\r\n",
        body.len()
    )?;
    stream.write_all(if method == "HEAD" { &[] } else { &body })
}

impl Storage {
    fn answer(&mut self, method: &str, path: &str, body: Vec<u8>) -> (u16, Vec<u8>) {
        let status = match method {
            "GET" if path.ends_with('/') => {
                let listed = self.files.iter().filter_map(|(name, bytes)| {
                    Some(serde_json::json!({"name": name.strip_prefix(path)?, "size": bytes.len()}))
                });
                return (200, listed.collect::<serde_json::Value>().to_string().into_bytes());
            }
            "GET" | "HEAD" => {
                return self.files.get(path).map_or((404, Vec::new()), |it| (200, it.clone()));
            }
            "DELETE" if self.is_append_only && !path.contains("/locks/") => {
                self.refused_deletions += 1;
                403
            }
            "DELETE" => self.files.remove(path).map_or(404, |_| 200),
            _ => {
                let counts = path.contains("/volumes/") && path.contains("/snapshots/");
                let left = self.snapshots_left.as_mut().filter(|_| counts);
                let is_dropped =
                    left.is_some_and(|left| std::mem::replace(left, left.saturating_sub(1)) == 0);
                if !is_dropped && !path.contains('?') {
                    self.files.insert(path.to_owned(), body);
                }
                200
            }
        };
        (status, Vec::new())
    }
}
