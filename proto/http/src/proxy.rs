//! Reaches servers through the proxy that `HTTPS_PROXY` and `NO_PROXY` select.
//!
//! hyper-util's proxy support knows no ports in `NO_PROXY`, and hides the status of a refusal.

use crate::happy_eyeballs;
use crate::user_agent::USER_AGENT;
use anyhow::{Context, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use http::uri::Authority;
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use std::net::IpAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Maximum size of the head of a proxy's response in bytes.
const HEAD_MAX: usize = 16 << 10;

/// Reads an environment variable.
pub type Environment = fn(&str) -> Option<String>;

/// Whether a server, `HOST` or `HOST:PORT`, is this machine.
pub fn is_local(server: &str) -> bool {
    server.parse::<Authority>().is_ok_and(|server| {
        let host = host(&server);
        host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    })
}

/// Returns a server's name or address, without the brackets of IPv6.
pub(crate) fn host(server: &Authority) -> &str {
    server.host().trim_matches(['[', ']'])
}

/// Returns the proxy for a server; `None` if it is reached directly.
fn select(host: &str, port: u16, variable: impl Fn(&str) -> Option<String>) -> Option<String> {
    let either = |name: &str| {
        [name, &name.to_lowercase()].into_iter().filter_map(&variable).find(|set| !set.is_empty())
    };
    let (host, exempt) = (host.to_lowercase(), either("NO_PROXY").unwrap_or_default());
    let exempts = |entry: &str| {
        let entry = entry.trim().to_lowercase();
        if let (Ok(subnet), Ok(address)) = (entry.parse::<IpNet>(), host.parse::<IpAddr>()) {
            return subnet.contains(&address);
        }
        let name = entry.strip_suffix(&format!(":{port}")).unwrap_or(&entry);
        let domain = name.trim_start_matches(['*', '.']);
        name == "*"
            || host == domain
            || (!domain.is_empty() && host.ends_with(&format!(".{domain}")))
    };
    either("HTTPS_PROXY").filter(|_| !exempt.split(',').any(exempts))
}

/// Connects to an HTTPS server, through the proxy unless it is exempt or on this machine.
pub(crate) async fn connect(
    server: &Authority,
    environment: Environment,
) -> anyhow::Result<TcpStream> {
    let port = server.port_u16().unwrap_or(443);
    let proxy = select(host(server), port, environment).filter(|_| !is_local(server.as_str()));
    match proxy {
        Some(proxy) => tunnel(&proxy, &format!("{}:{port}", server.host())).await,
        None => Ok(happy_eyeballs::connect(host(server), port).await?),
    }
}

/// Opens a tunnel to `server`, which is `HOST:PORT`.
///
/// # Errors
/// The proxy is unreachable, or refuses.
async fn tunnel(proxy: &str, server: &str) -> anyhow::Result<TcpStream> {
    // Errors do not repeat the URL, which may contain a password.
    let url: Uri = proxy.parse().context("HTTPS_PROXY is not a URL")?;
    ensure!(url.scheme_str().is_none_or(|it| it == "http"), "HTTPS_PROXY is not an http:// URL");
    let authority = url.authority().context("HTTPS_PROXY has no host")?;

    let mut stream = happy_eyeballs::connect(host(authority), authority.port_u16().unwrap_or(80))
        .await
        .context("the proxy is unreachable")?;
    let mut request =
        format!("CONNECT {server} HTTP/1.1\r\nHost: {server}\r\nUser-Agent: {USER_AGENT}\r\n");
    if let Some((login, _)) = authority.as_str().rsplit_once('@') {
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let basic =
            STANDARD.encode(percent_decode_str(&format!("{user}:{password}")).collect::<Vec<u8>>());
        request.push_str(&format!("Proxy-Authorization: Basic {basic}\r\n"));
    }
    stream.write_all(format!("{request}\r\n").as_bytes()).await?;
    // One byte at a time: what follows the head belongs to the server.
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        ensure!(head.len() < HEAD_MAX, "the proxy's response is too long");
        head.push(stream.read_u8().await.context("the proxy closed the connection")?);
    }
    let head = String::from_utf8_lossy(&head);
    let status = head.split_whitespace().nth(1).unwrap_or_default();
    ensure!(status.starts_with('2'), "the proxy responded with {status}");
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[test]
    fn the_proxy_is_used_unless_the_server_is_exempt() {
        let uses = |host: &str, exempt: &str| {
            let variable = |name: &str| match name {
                "https_proxy" => Some("proxy.example:3128".to_owned()),
                "NO_PROXY" => Some(exempt.to_owned()),
                _ => None,
            };
            select(host, 5000, variable).is_some()
        };
        for exempt in ["*", "a, R.corp.example", ".corp.example", "corp.example:5000"] {
            assert!(!uses("r.corp.example", exempt), "{exempt}");
        }
        for exempt in ["", ",", "orp.example", "r.corp.example:443", "192.0.2.0/24"] {
            assert!(uses("r.corp.example", exempt), "{exempt}");
        }
        assert!(!uses("192.0.2.7", "192.0.2.0/24"));
        assert_eq!(select("r.example", 443, |_| None), None);
    }

    #[tokio::test]
    async fn a_tunnel_is_requested_with_the_proxys_login() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = format!("http://me:p%40ss@{}", listener.local_addr().unwrap());
        let serve = async |response: &str| {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(stream.read_u8().await.unwrap());
            }
            stream.write_all(response.as_bytes()).await.unwrap();
            String::from_utf8(request).unwrap()
        };
        let open = || tunnel(&proxy, "r.example:443");
        let (request, stream) = tokio::join!(serve("HTTP/1.1 200 OK\r\n\r\nx"), open());
        assert!(request.starts_with("CONNECT r.example:443 "), "{request}");
        assert!(request.contains("User-Agent: weft/"), "{request}");
        // "me:p@ss"
        assert!(request.contains("Proxy-Authorization: Basic bWU6cEBzcw=="), "{request}");
        assert_eq!(stream.unwrap().read_u8().await.unwrap(), b'x');
        let (_, refused) = tokio::join!(serve("HTTP/1.1 407 No\r\n\r\n"), open());
        assert_eq!(refused.unwrap_err().to_string(), "the proxy responded with 407");
    }
}
