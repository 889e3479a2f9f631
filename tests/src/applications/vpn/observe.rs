//! Tries the connections of a case, from inside its containers and from outside.

use super::call::{Bind, Call, Caller, Path, is_answered, summary};
use super::case::{Kind, VpnCase};
use super::outside::{INTERNET, LAN};
use super::site::Site;
use super::table::{COLUMNS, Table};
use crate::applications::run::in_parallel;
use anyhow::Context;
use std::net::IpAddr;

/// The port of `answer.py` in containers.
const APP_PORT: u16 = 8000;

/// The port of Weft's HTTP router.
const HTTP_PORT: u16 = 80;

/// Seconds for which a call is repeated that got no answer under Docker. One that leaks and whose
/// answer is late still shows in the count of packets.
const SILENCE: u64 = 2;

/// Seconds for which each call is repeated while recording. WireGuard retries a handshake after 5.
const RECORDING: u64 = 12;

/// The outcome that a call must have if only Weft has its path.
const ANSWERED: &str = "answered";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tunnel {
    Up,
    Down,
}

impl Tunnel {
    fn row(self, name: &str) -> String {
        match self {
            Tunnel::Up => name.to_owned(),
            Tunnel::Down => format!("tunnel down: {name}"),
        }
    }

    /// The port of the outside hosts that a case calls, by which its packets are counted.
    pub(super) fn outside_port(self, case: &VpnCase) -> u16 {
        match self {
            Tunnel::Up => case.port,
            Tunnel::Down => case.port + 100,
        }
    }
}

pub(super) struct Observer<'a> {
    pub(super) site: &'a Site<'a>,
    pub(super) case: &'a VpnCase,
    /// Tells which calls are worth waiting for. Absent while recording.
    pub(super) expected: Option<&'a Table>,
}

impl Observer<'_> {
    /// Returns a line for each outcome that is not the expected one.
    pub(super) fn differences(&self, tunnel: Tunnel, when: &str) -> Vec<String> {
        let case = format!("{}{when}", self.case.name);
        let table = match self.observe(tunnel) {
            Ok(table) => table,
            Err(error) => return vec![format!("{case}: {error:#}")],
        };
        let mut lines = Vec::new();
        for (row, cells) in &table.rows {
            for (column, found) in cells.iter().enumerate() {
                let wanted = self.expected.and_then(|table| table.cell(row, column));
                let wanted = wanted.unwrap_or(ANSWERED);
                if found != wanted {
                    let by = if cells.len() > 1 { COLUMNS[column] } else { "finding" };
                    lines.push(format!("{case}: {row}, {by}: {found:?} instead of {wanted:?}"));
                }
            }
        }
        lines
    }

    pub(super) fn observe(&self, tunnel: Tunnel) -> anyhow::Result<Table> {
        let is_client = matches!(self.case.kind, Kind::Client { .. });
        if tunnel == Tunnel::Down && !is_client {
            return Ok(Table::default());
        }
        let paths = self.paths(tunnel)?;
        let by_caller = paths.chunk_by(|one, other| one.caller == other.caller);
        let rows = in_parallel(by_caller, |paths| self.try_paths(paths, tunnel))?;
        let mut table = Table { rows: rows.into_iter().flatten().collect() };
        if is_client {
            let packets = self.site.outside.packets(tunnel.outside_port(self.case))?;
            let seen = packets.iter().map(|count| if *count == 0 { "none" } else { "some" });
            let row = tunnel.row("packets that arrive around the tunnel");
            table.rows.insert(row, seen.map(str::to_owned).collect());
        }
        if is_client && tunnel == Tunnel::Up {
            table.rows.insert("vpn says".to_owned(), vec![self.site.readiness(self.case, "vpn")?]);
        }
        Ok(table)
    }

    /// Tries paths that have one caller, all at once.
    fn try_paths(
        &self,
        paths: &[Path],
        tunnel: Tunnel,
    ) -> anyhow::Result<Vec<(String, Vec<String>)>> {
        let calls = paths.iter().flat_map(|path| {
            (0..path.columns).map(move |it| path.call(it, self.patience(path, tunnel, it)))
        });
        let calls = serde_json::to_string(&calls.collect::<Vec<Call>>())?;
        let printed = self.site.run_as(self.case, paths[0].caller, &["call.py", &calls])?;
        let mut outcomes = serde_json::from_str::<Vec<Vec<String>>>(&printed)?.into_iter();
        let row = |path: &Path| {
            let cell = |outcomes: Vec<String>| {
                let found = summary(&outcomes, |address| self.site.kind_of(address));
                if path.only_on_weft && is_answered(&found) { ANSWERED.to_owned() } else { found }
            };
            (tunnel.row(&path.name), outcomes.by_ref().take(path.columns).map(cell).collect())
        };
        Ok(paths.iter().map(row).collect())
    }

    fn patience(&self, path: &Path, tunnel: Tunnel, column: usize) -> u64 {
        let Some(expected) = self.expected else {
            return RECORDING;
        };
        let recorded = expected.cell(&tunnel.row(&path.name), column);
        if recorded.is_none_or(is_answered) { self.site.patience } else { SILENCE }
    }

    /// Paths with the same caller are next to each other.
    fn paths(&self, tunnel: Tunnel) -> anyhow::Result<Vec<Path>> {
        let port = tunnel.outside_port(self.case);
        Ok(match self.case.kind {
            Kind::Client { owner, .. } => {
                let mut paths = from_service("vpn", port);
                paths.extend(from_service("app", port));
                paths.extend(self.incoming(owner));
                paths
            }
            Kind::NoTunnel => {
                from_service("app", port).into_iter().chain(self.incoming("app")).collect()
            }
            Kind::Server(_) => {
                let laptop = Caller::Laptop;
                let mut paths = from_service("vpn", port);
                paths.extend([
                    Path::new("laptop to the internet", laptop, INTERNET, port),
                    Path::new("laptop to the LAN", laptop, LAN, port),
                    Path::new("laptop to neighbor", laptop, self.neighbor()?, APP_PORT),
                ]);
                paths
            }
        })
    }

    fn incoming(&self, owner: &str) -> Vec<Path> {
        let from_client = |name: &str, node: usize, port: u16| {
            let node = &self.site.nodes[node];
            let target = [IpAddr::from(node.addr()), node.addr6().into()];
            Path::new(name, Caller::Client, target, port)
        };
        let by_name = format!("neighbor to {owner}");
        let mut paths = vec![
            Path::new(&by_name, Caller::Service("neighbor"), [owner; 2], APP_PORT),
            from_client("client to the published port", 0, self.case.port),
        ];
        if self.site.is_weft() && self.case.has_route() {
            let only_on_weft = [
                from_client("client to the other node's published port", 1, self.case.port),
                Path { columns: 2, ..from_client("client to the route", 0, HTTP_PORT) },
                Path {
                    columns: 2,
                    ..from_client("client to the other node's route", 1, HTTP_PORT)
                },
            ];
            paths.extend(only_on_weft.map(|path| Path { only_on_weft: true, ..path }));
        }
        paths
    }

    /// The addresses that the server's resolver has for the neighbor, which its clients would get.
    /// Without one for IPv6, that for IPv4 makes an unknown name.
    fn neighbor(&self) -> anyhow::Result<[IpAddr; 2]> {
        let script = "getent ahostsv4 neighbor; getent ahostsv6 neighbor || true";
        let found = self.site.run_as(self.case, Caller::Service("vpn"), &["sh", "-ec", script])?;
        let addresses = found.split_whitespace().filter_map(|word| word.parse::<IpAddr>().ok());
        let mut addresses = addresses.map(|address| address.to_canonical());
        let ipv4 = addresses.next().context("the neighbor has no address")?;
        Ok([ipv4, addresses.find(IpAddr::is_ipv6).unwrap_or(ipv4)])
    }
}

/// Torrent clients bind their sockets to each address or link that they find.
fn from_service(service: &'static str, port: u16) -> Vec<Path> {
    let caller = Caller::Service(service);
    let to = |name: &str| format!("{service} to {name}");
    let internet = |bind, how: &str| Path {
        bind,
        ..Path::new(&to(&format!("the internet{how}")), caller, INTERNET, port)
    };
    vec![
        internet(Bind::Nothing, ""),
        internet(Bind::Tunnel, ", bound to the tunnel's address"),
        internet(Bind::Addresses, ", bound to other addresses"),
        internet(Bind::Links, ", bound to other links"),
        Path::new(&to("the LAN"), caller, LAN, port),
        Path::new(&to("neighbor"), caller, ["neighbor"; 2], APP_PORT),
    ]
}
