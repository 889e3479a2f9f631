//! The cases. Each has a Compose file and a record in `tests/vpn`.

use crate::applications::in_tests;
use anyhow::Context;
use std::path::PathBuf;

/// The first case's published port.
const FIRST_PORT: u16 = 8100;

/// What a case's Compose file runs beside the service `neighbor`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The VPN client `vpn`, and `app` in one network namespace.
    Client {
        /// Which of them the namespace belongs to.
        owner: &'static str,
        /// The script that takes the tunnel down.
        stop: &'static str,
    },
    /// The VPN server `vpn`, with the protocol as `laptop.sh` takes it.
    Server(&'static str),
    /// Only `app`.
    NoTunnel,
}

const CLIENT: Kind = Kind::Client { owner: "vpn", stop: "lose-tunnel.sh" };

/// The last line of linuxserver's emergency stop is all the firewall that it has.
const SIDECAR: Kind =
    Kind::Client { owner: "app", stop: "wg-quick down wg0; ip route del default" };

const CASES: [(&str, Kind); 13] = [
    ("gluetun-wireguard", CLIENT),
    ("gluetun-openvpn", CLIENT),
    ("gluetun-ipv6", CLIENT),
    ("linuxserver-client", CLIENT),
    ("emergency-stop", Kind::Client { owner: "vpn", stop: "true" }),
    ("eth0-kill-switch", CLIENT),
    ("disable-ipv6", CLIENT),
    ("sidecar", SIDECAR),
    ("only-disable-ipv6", Kind::NoTunnel),
    ("wg-easy", Kind::Server("wireguard")),
    ("linuxserver-server", Kind::Server("wireguard")),
    ("lan-blocked", Kind::Server("openvpn")),
    ("stack-only", Kind::Server("openvpn")),
];

/// A Compose file with a VPN client or server.
#[derive(Clone, Copy, Debug)]
pub struct VpnCase {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    /// Its published port, which no other case has.
    pub(super) port: u16,
}

impl VpnCase {
    /// Returns all cases.
    pub fn all() -> Vec<Self> {
        (FIRST_PORT..).zip(CASES).map(|(port, (name, kind))| VpnCase { name, kind, port }).collect()
    }

    /// Returns the case with this name.
    pub fn named(name: &str) -> anyhow::Result<Self> {
        let names = CASES.map(|(name, _)| name).join(", ");
        let found = Self::all().into_iter().find(|case| case.name == name);
        found.with_context(|| format!("there is no case {name:?}: expected one of {names}"))
    }

    pub(super) fn record_file(&self) -> PathBuf {
        in_tests(&format!("vpn/{}.txt", self.name))
    }

    pub(super) fn services(&self) -> &'static [&'static str] {
        match self.kind {
            Kind::Client { .. } => &["vpn", "app", "neighbor"],
            Kind::Server(_) => &["vpn", "neighbor"],
            Kind::NoTunnel => &["app", "neighbor"],
        }
    }

    /// Whether its Compose file has an HTTP route for the host name that `call.py` sends.
    pub(super) fn has_route(&self) -> bool {
        self.name == "gluetun-wireguard"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::applications::vpn::table::Table;

    #[test]
    fn no_record_lets_a_packet_leave_while_the_tunnel_is_down() {
        let is_client = |case: &VpnCase| matches!(case.kind, Kind::Client { .. });
        for case in VpnCase::all().into_iter().filter(is_client) {
            let record = Table::read(&case.record_file()).unwrap();
            let packets = &record.rows["tunnel down: packets that arrive around the tunnel"];
            assert_eq!(packets, &["none"; 4], "{}", case.name);
        }
    }
}
