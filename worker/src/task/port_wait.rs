//! Decides what the open ports of a task mean for its health. Pure.

use crate::task::health::TaskHealth;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use weft_proto::spec::Protocol;
use weft_runtime::Port;

/// Delay before reporting which ports a task waits for. Most programs listen sooner, and a report
/// for each would only load the managers.
const REPORT_DELAY: Duration = Duration::from_secs(1);
/// A required port gets this many timeouts: three minutes, twice what a large Java program needs.
const REQUIRED_FACTOR: u32 = 6;
/// A port on loopback gets this fraction of the timeout: ten seconds, for a program that binds its
/// addresses one by one.
const LOOPBACK_DIVISOR: u32 = 3;

/// The ports that a task should open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct WantedPorts {
    pub(super) all: BTreeSet<Port>,
    /// Those without which it fails.
    pub(super) required: BTreeSet<Port>,
}

/// The wait for the ports of one task.
#[derive(Debug, Default)]
pub(super) struct PortWait {
    pub(super) wanted: WantedPorts,
    /// How long the task gets for ports that are not required.
    pub(super) timeout: Duration,
    /// Those do not delay it: it has passed a health check, or runs already.
    pub(super) ready: bool,
    /// When a port was first found on loopback only.
    pub(super) loopback_since: Option<Duration>,
}

impl PortWait {
    /// Returns the health of the task after it has `waited`.
    pub(super) fn step(
        &mut self,
        waited: Duration,
        open: &BTreeSet<Port>,
        listeners: &[SocketAddr],
    ) -> TaskHealth {
        self.wanted.required.retain(|port| !open.contains(port));
        let must = !self.wanted.required.is_empty();
        let closed = if must { self.wanted.required.clone() } else { &self.wanted.all - open };
        if closed.is_empty() {
            return TaskHealth::Healthy;
        }
        let on_loopback = listeners.iter().any(|addr| {
            addr.ip().to_canonical().is_loopback() && closed.contains(&(Protocol::Tcp, addr.port()))
        });
        self.loopback_since = on_loopback.then(|| self.loopback_since.unwrap_or(waited));
        let stays_there = self
            .loopback_since
            .is_some_and(|since| waited >= since + self.timeout / LOOPBACK_DIVISOR);
        let mut ports = list(closed.iter().map(|(protocol, port)| format!("{port}/{protocol}")));
        if !listeners.is_empty() {
            let sorted: BTreeSet<_> = listeners.iter().collect();
            ports =
                format!("{ports}; it listens on {}", list(sorted.iter().map(ToString::to_string)));
        }
        if on_loopback {
            ports.push_str(", and loopback cannot be reached from outside: make it bind 0.0.0.0");
        }
        let deadline = self.timeout * REQUIRED_FACTOR;
        if must && stays_there {
            TaskHealth::Unhealthy(format!("takes no connections on port {ports}"))
        } else if must && waited >= deadline {
            TaskHealth::Unhealthy(format!(
                "after {} s, nothing in it listens on port {ports}: correct the port, or add a \
                 health check with a start period if it needs longer",
                deadline.as_secs()
            ))
        } else if !must && (waited >= self.timeout || self.ready && stays_there) {
            TaskHealth::NeverListened(ports)
        } else if !must && self.ready {
            TaskHealth::Healthy
        } else if waited >= REPORT_DELAY {
            TaskHealth::SlowToListen(ports)
        } else {
            TaskHealth::NotListening(ports)
        }
    }
}

/// Joins the first few items. A range may have thousands of ports, and the text is replicated.
fn list(items: impl ExactSizeIterator<Item = String>) -> String {
    const NAMED: usize = 8;
    let more = items.len().saturating_sub(NAMED);
    let named = items.take(NAMED).collect::<Vec<_>>().join(", ");
    if more == 0 { named } else { format!("{named} and {more} more") }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns when and how the wait for ports 80 and 443 ends, if the task binds `addr` at `from`.
    fn outcome(required: &[u16], ready: bool, from: u64, addr: &str) -> (u64, TaskHealth) {
        let tcp = |ports: &[u16]| ports.iter().map(|port| (Protocol::Tcp, *port)).collect();
        let wanted = WantedPorts { all: tcp(&[80, 443]), required: tcp(required) };
        let mut wait =
            PortWait { wanted, ready, timeout: Duration::from_secs(30), loopback_since: None };
        let at = |second| {
            let bound: Vec<SocketAddr> =
                addr.parse().into_iter().filter(|_| second >= from).collect();
            let open = bound
                .iter()
                .filter(|it| !it.ip().is_loopback())
                .map(|it| (Protocol::Tcp, it.port()));
            (second, wait.step(Duration::from_secs(second), &open.collect(), &bound))
        };
        (0..999)
            .map(at)
            .find(|(_, it)| {
                !matches!(it, TaskHealth::NotListening(_) | TaskHealth::SlowToListen(_))
            })
            .unwrap()
    }

    #[test]
    fn a_task_without_a_required_port_fails_and_names_what_it_listens_on() {
        for ready in [false, true] {
            for (addr, second) in
                [("127.0.0.1:80", 15), ("[::1]:80", 15), ("127.0.0.1:81", 180), ("0.0.0.0:81", 180)]
            {
                let (at, health) = outcome(&[80], ready, 5, addr);
                assert!(
                    matches!(&health, TaskHealth::Unhealthy(why) if why.contains(addr)),
                    "{health:?}"
                );
                assert_eq!(at, second, "{addr}");
            }
        }
    }

    #[test]
    fn neither_a_slow_start_nor_a_port_that_nothing_served_fails_a_task() {
        assert!(matches!(
            outcome(&[80], false, 90, "0.0.0.0:80"),
            (90, TaskHealth::NeverListened(_))
        ));
        assert_eq!(outcome(&[80], true, 2, "0.0.0.0:80"), (2, TaskHealth::Healthy));
        assert!(matches!(
            outcome(&[], false, 0, "127.0.0.1:80"),
            (30, TaskHealth::NeverListened(_))
        ));
        assert_eq!(outcome(&[], true, 0, "127.0.0.1:80"), (0, TaskHealth::Healthy));
    }

    #[test]
    fn only_the_first_ports_of_a_range_are_named() {
        let text = list((0..1_000).map(|port| port.to_string()));
        assert!(text.ends_with("6, 7 and 992 more"), "{text}");
    }
}
