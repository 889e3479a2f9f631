//! Remembers the UDP clients of one relay, and decides which to forget.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::dns::quota::{Limit, Permit, Quota};

/// Each client takes a descriptor. A new one beyond the limit replaces the longest idle one.
pub(super) static CLIENTS: Limit = Limit::new(1_024, 8_192);

/// A client without a datagram in either direction is forgotten after this time, as in docker-proxy.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(90);

/// A client of one port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Flow {
    pub(super) client: SocketAddr,
    pub(super) port: u16,
}

/// `T` is a client's way to the task, which ends when it is dropped.
pub(super) struct Clients<T> {
    known: HashMap<Flow, Client<T>>,
    quota: Arc<Quota>,
}

struct Client<T> {
    upstream: T,
    last_used: Instant,
    _permit: Permit,
}

impl<T> Clients<T> {
    pub(super) fn new(quota: Arc<Quota>) -> Self {
        Self { known: HashMap::new(), quota }
    }

    /// Notes a datagram from or to the client, if it is known.
    pub(super) fn touch(&mut self, flow: Flow, now: Instant) -> Option<&T> {
        let client = self.known.get_mut(&flow)?;
        client.last_used = now;
        Some(&client.upstream)
    }

    /// Adds a client, at the cost of the longest idle ones if the relay has its share already.
    pub(super) fn insert(&mut self, flow: Flow, upstream: T, now: Instant) {
        loop {
            if let Some(permit) = self.quota.try_acquire() {
                self.known.insert(flow, Client { upstream, last_used: now, _permit: permit });
                return;
            }
            let idlest = self.known.iter().min_by_key(|(_, client)| client.last_used);
            let Some((&idlest, _)) = idlest else { return };
            self.known.remove(&idlest);
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        self.known.retain(|_, client| now < client.last_used + IDLE_TIMEOUT);
    }

    pub(super) fn remove_port(&mut self, port: u16) {
        self.known.retain(|flow, _| flow.port != port);
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn flow(source_port: u16) -> Flow {
        Flow { client: (Ipv6Addr::LOCALHOST, source_port).into(), port: 53 }
    }

    fn source_ports(clients: &Clients<()>) -> Vec<u16> {
        let mut ports: Vec<_> = clients.known.keys().map(|flow| flow.client.port()).collect();
        ports.sort_unstable();
        ports
    }

    #[test]
    fn a_client_beyond_the_limit_replaces_the_longest_idle_one() {
        static LIMIT: Limit = Limit::new(3, 100);
        let (mut clients, start) = (Clients::new(Quota::of(&LIMIT)), Instant::now());
        for port in 1..=3 {
            clients.insert(flow(port), (), start + SECOND * u32::from(port));
        }
        assert!(clients.touch(flow(1), start + SECOND * 4).is_some());
        clients.insert(flow(4), (), start + SECOND * 5);
        assert_eq!(source_ports(&clients), [1, 3, 4]);
    }

    #[test]
    fn only_idle_clients_expire() {
        static LIMIT: Limit = Limit::new(3, 100);
        let (mut clients, start) = (Clients::new(Quota::of(&LIMIT)), Instant::now());
        clients.insert(flow(1), (), start);
        clients.insert(flow(2), (), start);
        assert!(clients.touch(flow(2), start + SECOND).is_some());
        clients.expire(start + IDLE_TIMEOUT);
        assert_eq!(source_ports(&clients), [2]);
    }
}
