//! Races the addresses of a server, so that a silent one does not use up the caller's time (RFC 8305).
//!
//! hyper-util's connector races only the two families, and only for HTTP.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

/// The head start that the RFC recommends.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

pub(crate) async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    race(host, port, ATTEMPT_DELAY, TcpStream::connect).await?
}

/// Returns the first attempt that succeeds, or else the last error. Each starts `delay` after the one
/// before it, or when that fails.
///
/// # Errors
/// The name cannot be resolved.
pub async fn race<T, E, F: Future<Output = Result<T, E>>>(
    host: &str,
    port: u16,
    delay: Duration,
    attempt: impl Fn(SocketAddr) -> F,
) -> io::Result<Result<T, E>> {
    let addrs = interleaved(lookup_host((host, port)).await?);
    first_success(addrs, delay, attempt)
        .await
        .ok_or_else(|| io::Error::other("the name has no address"))
}

/// Alternates between the families, and otherwise keeps the resolver's order.
fn interleaved(addrs: impl Iterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let (mut counts, mut ranked) = ([0, 0], Vec::new());
    for addr in addrs {
        let count = &mut counts[usize::from(addr.is_ipv6())];
        ranked.push((*count, addr));
        *count += 1;
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, addr)| addr).collect()
}

async fn first_success<T, E, F: Future<Output = Result<T, E>>>(
    addrs: Vec<SocketAddr>,
    delay: Duration,
    attempt: impl Fn(SocketAddr) -> F,
) -> Option<Result<T, E>> {
    let (mut waiting, mut running, mut error) = (addrs.into_iter(), FuturesUnordered::new(), None);
    loop {
        running.extend(waiting.next().map(&attempt));
        match timeout(delay, running.next()).await {
            Ok(Some(Ok(connection))) => return Some(Ok(connection)),
            Ok(Some(Err(last))) => error = Some(last),
            Ok(None) => return error.map(Err),
            Err(_elapsed) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn silent_and_refusing_addresses_do_not_keep_another_from_being_tried() {
        let addrs = ["[::1]:1", "[::1]:1", "[::1]:4", "127.0.0.1:2", "127.0.0.1:3"]
            .map(|it| it.parse().unwrap());
        let attempt = |addr: SocketAddr| async move {
            match addr.port() {
                1 => std::future::pending().await,
                2 => Err("refused"),
                port => Ok(port),
            }
        };
        let delay = Duration::from_millis(1);
        assert_eq!(
            first_success(interleaved(addrs.into_iter()), delay, attempt).await,
            Some(Ok(3))
        );
        assert_eq!(first_success(vec![addrs[3]], delay, attempt).await, Some(Err("refused")));
    }
}
