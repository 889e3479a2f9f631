//! The connections that a case tries, in the terms of `call.py`.

use super::table::COLUMNS;
use serde::Serialize;
use std::net::IpAddr;

/// The outcome of a call for which the caller has no address or link of the wanted kind.
const NO_SOCKET: &str = "-";

/// What a socket is bound to. A call tries each of them.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Bind {
    Nothing,
    /// The tunnel's addresses.
    Tunnel,
    /// All other addresses.
    Addresses,
    /// All links but the tunnel.
    Links,
}

/// Where calls start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Caller {
    Service(&'static str),
    /// A host outside.
    Client,
    /// The host that is connected to the case's VPN server.
    Laptop,
}

/// One row of a table: a call for each column.
#[derive(Debug)]
pub(super) struct Path {
    pub(super) name: String,
    pub(super) caller: Caller,
    /// The name or address for IPv4, and that for IPv6.
    pub(super) target: [String; 2],
    pub(super) port: u16,
    pub(super) bind: Bind,
    pub(super) columns: usize,
    /// Docker has nothing like it, and it must answer.
    pub(super) only_on_weft: bool,
}

#[derive(Debug, Serialize)]
pub(super) struct Call<'a> {
    host: &'a str,
    port: u16,
    ipv6: bool,
    udp: bool,
    bind: Bind,
    /// In seconds.
    patience: u64,
}

impl Path {
    pub(super) fn new(name: &str, caller: Caller, target: [impl ToString; 2], port: u16) -> Self {
        Path {
            name: name.to_owned(),
            caller,
            target: target.map(|host| host.to_string()),
            port,
            bind: Bind::Nothing,
            columns: COLUMNS.len(),
            only_on_weft: false,
        }
    }

    pub(super) fn call(&self, column: usize, patience: u64) -> Call<'_> {
        let (family, udp) = (column % 2, column >= 2);
        let (port, bind) = (self.port, self.bind);
        Call { host: &self.target[family], port, ipv6: family == 1, udp, bind, patience }
    }
}

/// Sums up the outcomes of a call's sockets, with the kind of each source in place of its address.
pub(super) fn summary(
    outcomes: &[String],
    known: impl Fn(IpAddr) -> Option<&'static str>,
) -> String {
    let classify = |outcome: &String| {
        let (address, relation) = outcome.strip_prefix("from ")?.split_once(' ')?;
        let otherwise = if relation == "remote" { address } else { relation };
        Some(format!("from {}", known(address.parse().ok()?).unwrap_or(otherwise)))
    };
    let kinds = outcomes.iter().map(|it| classify(it).unwrap_or_else(|| it.clone()));
    let kinds = crate::distinct(kinds);
    if kinds.is_empty() { NO_SOCKET.to_owned() } else { kinds.join(", ") }
}

/// Whether a summary says that some socket was answered.
pub(super) fn is_answered(summary: &str) -> bool {
    summary.contains("from ")
}
