//! Runs the servers behind both proxies: tasks that report what they got, and an authentication
//! service.

use super::labels::PORTS;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

/// The address of the service `auth`.
pub(super) const AUTH: Ipv4Addr = Ipv4Addr::new(127, 0, 8, 1);

/// The request headers that tasks report, and their fields in an answer.
const REPORTED: &[(&str, &str)] = &[
    ("host", "host"),
    ("x-forwarded-for", "for"),
    ("x-forwarded-proto", "proto"),
    ("x-forwarded-host", "forwarded-host"),
    ("x-forwarded-port", "port"),
    ("x-forwarded-prefix", "prefix"),
    ("x-forwarded-uri", "uri"),
    ("x-forwarded-method", "method"),
    ("x-real-ip", "real-ip"),
    ("x-replaced-path", "replaced"),
    ("x-auth-saw", "auth"),
    ("authorization", "authorization"),
    ("remote-user", "remote-user"),
];

/// The head of a request or a response.
pub(super) struct Head(Vec<String>);

impl Head {
    pub(super) async fn read(stream: &mut BufReader<impl AsyncRead + Unpin>) -> io::Result<Self> {
        let mut lines = Vec::new();
        loop {
            let mut line = String::new();
            if stream.read_line(&mut line).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if line == "\r\n" {
                return Ok(Self(lines));
            }
            lines.push(line);
        }
    }

    /// Returns the target of a request, or the status of a response.
    pub(super) fn second_word(&self) -> &str {
        self.0[0].split_whitespace().nth(1).unwrap()
    }

    pub(super) fn headers(&self) -> impl Iterator<Item = (String, &str)> {
        let pairs = self.0.iter().skip(1).filter_map(|line| line.split_once(':'));
        pairs.map(|(name, value)| (name.to_ascii_lowercase(), value.trim()))
    }

    /// Returns the values of a header as one list.
    pub(super) fn get(&self, name: &str) -> Option<String> {
        let pairs = self.0.iter().skip(1).filter_map(|line| line.split_once(':'));
        let named = pairs.filter(|(key, _)| key.eq_ignore_ascii_case(name));
        let values: Vec<_> = named.map(|(_, value)| value.trim()).collect();
        (!values.is_empty()).then(|| values.join(", "))
    }
}

/// Responds to requests without bodies, until the connection is closed.
pub(super) async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    respond: impl Fn(&Head) -> String,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let response = respond(&Head::read(&mut stream).await?);
        stream.write_all(response.as_bytes()).await?;
    }
}

/// Returns the address of a service's only task.
pub(super) fn task_address(service: usize) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 9, u8::try_from(service).unwrap())
}

/// Starts all servers. They put the fields of an answer into headers that start with `field-`.
pub(super) async fn start() {
    for port in PORTS {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await.unwrap();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let local = stream.local_addr().unwrap();
                tokio::spawn(serve(stream, move |request| respond(local, request)));
            }
        });
    }
}

fn respond(local: SocketAddr, request: &Head) -> String {
    let head = match local.ip() {
        IpAddr::V4(AUTH) => authenticate(request),
        IpAddr::V4(addr) => report(&format!("s{}:{}", addr.octets()[3], local.port()), request),
        IpAddr::V6(_) => unreachable!("the servers listen on IPv4"),
    };
    format!("HTTP/1.1 {head}content-length: 0\r\n\r\n")
}

fn report(task: &str, request: &Head) -> String {
    let line = |(header, field): &(&str, &str)| {
        Some(format!("field-{field}: {}\r\n", request.get(header)?))
    };
    let (target, lines) = (request.second_word(), REPORTED.iter().filter_map(line));
    format!(
        "200 OK\r\nfield-task: {task}\r\nfield-target: {target}\r\n{}",
        lines.collect::<String>()
    )
}

/// Admits clients with a session, and everybody to `/public`, as the rules of Authelia can.
fn authenticate(request: &Head) -> String {
    let [method, proto, host, uri, client] = ["method", "proto", "host", "uri", "for"]
        .map(|name| request.get(&format!("x-forwarded-{name}")).unwrap_or_default());
    let saw = format!("{} {method} {proto}://{host}{uri} {client}", request.second_word());
    if request.get("cookie").is_some_and(|cookie| cookie == "session=valid") {
        format!("200 OK\r\nremote-user: alice\r\nx-auth-saw: {saw}\r\n")
    } else if uri.starts_with("/public/") {
        format!("200 OK\r\nx-auth-saw: {saw}\r\n")
    } else if method == "GET" {
        format!("302 Found\r\nlocation: https://login.test/\r\nfield-guard: {saw}\r\n")
    } else {
        format!("401 Unauthorized\r\nfield-guard: {saw}\r\n")
    }
}
