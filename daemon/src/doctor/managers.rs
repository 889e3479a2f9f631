//! Checks the connection to each manager, and the clock skew with it.

use crate::node::Paths;
use chrono::DateTime;
use futures::StreamExt;
use futures::stream::FuturesOrdered;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::metadata::MetadataMap;
use weft_pki::{ConnectError, Expect, Keystore, LiveCredentials, channel, connect_error};
use weft_proto::finding::Finding;
use weft_proto::time::{Clock, SystemClock, Timestamp};
use weft_proto::wire;
use weft_proto::wire::membership_client::MembershipClient;

/// Attempts to connect to a manager, each with the timeout of an agent.
const CONNECT_ATTEMPTS: u32 = 3;

/// Timeout per manager, for all attempts and the call.
const TIMEOUT: Duration = Duration::from_secs(6);

/// Above this, timestamps in logs and events are misleading, and scheduled jobs start at the wrong
/// time.
const SKEW_WARNING: Duration = Duration::from_secs(2);
/// Above this, new certificates are not yet valid when they arrive, so nodes cannot join.
const SKEW_PROBLEM: Duration = weft_pki::CLOCK_SKEW_ALLOWANCE;

/// Result of probing a manager.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ManagerProbe {
    pub(super) addr: SocketAddr,
    /// Minimum clock skew; `None` if the manager did not send its time.
    pub(super) skew: Result<Option<Duration>, String>,
}

pub(super) fn evaluate(responses: &[ManagerProbe]) -> Vec<Finding> {
    let silent: Vec<String> = responses
        .iter()
        .filter_map(|one| {
            let reason = one.skew.as_ref().err()?;
            Some(format!("{} ({reason})", one.addr))
        })
        .collect();
    let all = responses.len();
    let remedy =
        "check that their daemons are running, and that port 2377/tcp is reachable from this node";
    let reached = match (silent.len(), all) {
        (_, 0) => Finding::problem("managers", "this node knows no managers", ""),
        (0, 1) => Finding::ok("managers", "the only manager is reachable from this node"),
        (0, _) => {
            Finding::ok("managers", format!("all {all} managers are reachable from this node"))
        }
        (lost, _) if lost == all => Finding::problem(
            "managers",
            format!("no manager is reachable from this node: {}", silent.join("; ")),
            remedy,
        ),
        (lost, _) => Finding::warning(
            "managers",
            format!(
                "{lost} of {all} managers are unreachable from this node: {}",
                silent.join("; ")
            ),
            remedy,
        ),
    };
    let skew = responses.iter().filter_map(|one| {
        let skew = one.skew.as_ref().ok().copied().flatten()?;
        Some((skew, one.addr))
    });
    let clock = skew.max().map(|(skew, addr)| clock(skew, addr));
    [reached].into_iter().chain(clock).collect()
}

fn clock(skew: Duration, addr: SocketAddr) -> Finding {
    let says = format!("clock skew of {} s with {addr}", skew.as_secs());
    let remedy = "synchronize both clocks: timedatectl set-ntp true";
    match skew {
        skew if skew >= SKEW_PROBLEM => Finding::problem("clock", says, remedy),
        skew if skew >= SKEW_WARNING => Finding::warning("clock", says, remedy),
        _ => Finding::ok("clock", "in sync with the managers"),
    }
}

/// Probes all managers concurrently, and one that does not respond also at its alias. A locked node
/// only opens a connection.
pub(super) async fn probe(
    paths: &Paths,
    managers: &[SocketAddr],
    aliases: &BTreeMap<SocketAddr, SocketAddr>,
) -> Vec<ManagerProbe> {
    let credentials = Keystore::new(paths.identity()).load().ok();
    let live = credentials.and_then(|credentials| LiveCredentials::new(credentials).ok());
    let live = live.inspect(|live| crate::node::install_address_book(live, paths));
    let asked: FuturesOrdered<_> = managers
        .iter()
        .map(|addr| {
            let live = live.clone();
            async move {
                let mut skew = in_time(*addr, live.clone()).await;
                if let Some(alias) = aliases.get(addr).filter(|_| skew.is_err()) {
                    skew = in_time(*alias, live).await.or(skew);
                }
                ManagerProbe { addr: *addr, skew }
            }
        })
        .collect();
    asked.collect().await
}

async fn in_time(
    addr: SocketAddr,
    live: Option<Arc<LiveCredentials>>,
) -> Result<Option<Duration>, String> {
    let response = timeout(TIMEOUT, one(addr, live)).await;
    response.unwrap_or_else(|_| Err(format!("no response within {} s", TIMEOUT.as_secs())))
}

async fn one(
    addr: SocketAddr,
    live: Option<Arc<LiveCredentials>>,
) -> Result<Option<Duration>, String> {
    let Some(live) = live else {
        let knocked = TcpStream::connect(addr).await;
        return knocked.map(|_| None).map_err(|error| error.to_string());
    };
    let mut client = MembershipClient::new(channel(addr, live, Expect::any_manager()));
    // One timeout proves nothing on a busy machine or a lossy path, and agents retry too.
    let mut attempt = 1;
    let (sent, response) = loop {
        let sent = SystemClock.timestamp();
        let response = client.get_standing(wire::GetStandingRequest {}).await;
        let error = response.as_ref().err().and_then(|status| connect_error(status));
        if !matches!(error, Some(ConnectError::Timeout { .. })) || attempt == CONNECT_ATTEMPTS {
            break (sent, response);
        }
        attempt += 1;
    };
    let received = SystemClock.timestamp();
    let date = match &response {
        Ok(response) => date(response.metadata()),
        // A manager without a leader sends its time too.
        Err(status) => match date(status.metadata()) {
            None => {
                let reason = weft_pki::explain(status);
                return Err(reason.unwrap_or_else(|| status.message().to_owned()));
            }
            date => date,
        },
    };
    Ok(date.map(|date| skew(sent, received, date)))
}

/// Reads the HTTP `date` header, in whole seconds.
fn date(metadata: &MetadataMap) -> Option<Timestamp> {
    let text = metadata.get("date")?.to_str().ok()?;
    let date = DateTime::parse_from_rfc2822(text).ok()?;
    Some(Timestamp::from_millis(date.timestamp_millis()))
}

/// Returns the minimum clock skew, given a response dated `date` for a request between `sent` and
/// `received`. Pure.
fn skew(sent: Timestamp, received: Timestamp, date: Timestamp) -> Duration {
    let end = date.after(Duration::from_secs(1));
    date.since(received).max(sent.since(end))
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::finding::Grade;

    fn answer(last: u8, skew: Result<u64, &str>) -> ManagerProbe {
        ManagerProbe {
            addr: ([192, 0, 2, last], 2377).into(),
            skew: skew.map(|seconds| Some(Duration::from_secs(seconds))).map_err(str::to_owned),
        }
    }

    fn grades(responses: &[ManagerProbe]) -> Vec<(String, Grade)> {
        let found = evaluate(responses).into_iter();
        found.map(|found| (found.about, found.grade)).collect()
    }

    #[test]
    fn unreachable_managers_are_a_warning_unless_all_are_unreachable() {
        let (good, lost) = (answer(1, Ok(0)), answer(2, Err("connection refused")));
        let managers = |grade| ("managers".to_owned(), grade);
        let clock = |grade| ("clock".to_owned(), grade);
        let ok = [managers(Grade::Ok), clock(Grade::Ok)];
        assert_eq!(grades(std::slice::from_ref(&good)), ok);
        let some = [managers(Grade::Warning), clock(Grade::Ok)];
        assert_eq!(grades(&[good, lost.clone()]), some);
        assert_eq!(grades(&[lost]), [managers(Grade::Problem)]);
    }

    #[test]
    fn a_clock_skew_of_minutes_is_a_problem() {
        let clock = |seconds| evaluate(&[answer(1, Ok(seconds))]).pop().unwrap().grade;
        assert_eq!(clock(1), Grade::Ok);
        assert_eq!(clock(30), Grade::Warning);
        assert_eq!(clock(301), Grade::Problem);
    }

    #[test]
    fn skew_excludes_latency_and_rounding() {
        let at = Timestamp::from_millis;
        assert_eq!(skew(at(10_100), at(10_300), at(10_000)), Duration::ZERO);
        assert_eq!(skew(at(10_900), at(12_300), at(12_000)), Duration::ZERO);
        assert_eq!(skew(at(10_100), at(10_300), at(15_000)), Duration::from_millis(4_700));
        assert_eq!(skew(at(10_100), at(10_300), at(5_000)), Duration::from_millis(4_100));
    }
}
