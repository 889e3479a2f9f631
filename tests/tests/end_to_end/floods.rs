//! Storms of requests for certificates over real connections, from many machines at once: honest
//! machines are served all the while, and the manager's memory has a bound.

use anyhow::{Context, ensure};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tonic::transport::Channel;
use weft_pki::{
    Expect, JoinToken, Keystore, LiveCredentials, PrivateKey, TokenSecret, certificate_request,
    channel, enrol_channel,
};
use weft_proto::wire;
use weft_proto::wire::ca_client::CaClient;
use weft_rig::{Host, contract};
use weft_tests::{Cluster, resident};

/// Connections that each machine of a storm holds at a time: more than a manager grants a source.
const CONNECTIONS: usize = 80;
/// Requests on one connection before it is left for another.
const REQUESTS: usize = 20;
/// Answers of each kind, refusals and broken connections included, after which a storm has blown.
const ENOUGH: usize = 1_000;

/// What strangers can make a manager hold (`pki/src/transport/accept.rs`): 512 connections that may
/// send 128 KiB each, and as much again for what is decoded of it; 512 handshakes of 40 KiB.
const STRANGERS: usize = 512 * 2 * (128 << 10) + 512 * (40 << 10);
/// What one node's connections hold: 128 of them, with HTTP/2's first windows and buffers.
const NODES: usize = 128 * (256 << 10);
/// What each node that joined adds to the state, in all copies and in the log's memory.
const JOINED: usize = 64 << 10;
/// What the allocator keeps of what was given back.
const SLACK: usize = 48 << 20;

/// What a machine of the storm sends.
#[derive(Clone)]
enum Kind {
    /// A good request with a token that admits: until its uses are over.
    Good(JoinToken),
    /// A good request with a token that nobody made.
    Invented(JoinToken),
    /// A token that admits, and as a request what fills the largest message.
    Giant(JoinToken),
    /// A node that asks for a new certificate, and again.
    Renewal(Arc<LiveCredentials>),
}

impl Kind {
    fn name(&self) -> &'static str {
        match self {
            Kind::Good(_) => "with a good token",
            Kind::Invented(_) => "with invented tokens",
            Kind::Giant(_) => "of giant size",
            Kind::Renewal(_) => "for renewal",
        }
    }

    fn channel(&self, to: SocketAddr) -> Channel {
        match self {
            Kind::Good(token) | Kind::Invented(token) | Kind::Giant(token) => {
                enrol_channel(to, token.root())
            }
            Kind::Renewal(live) => channel(to, Arc::clone(live), Expect::any_manager()),
        }
    }

    /// One request of a machine at this address; whether it was granted.
    async fn ask(&self, via: &Channel, from: Ipv4Addr) -> anyhow::Result<bool> {
        let mut ca = CaClient::new(via.clone());
        let key = PrivateKey::generate()?;
        let csr_der = certificate_request(&key)?;
        let issue = |token: &JoinToken, csr_der| wire::IssueRequest {
            token: token.reveal().as_str().to_owned(),
            csr_der,
            description: Some(wire::NodeDescription {
                hostname: "storm".to_owned(),
                ..wire::NodeDescription::default()
            }),
            data_addr: from.to_string(),
            ..wire::IssueRequest::default()
        };
        Ok(match self {
            Kind::Good(token) => ca.issue(issue(token, csr_der)).await.is_ok(),
            Kind::Invented(token) => {
                let other = TokenSecret::random()?;
                let token = JoinToken::new(token.role(), token.cluster(), token.root(), other);
                ca.issue(issue(&token, csr_der)).await.is_ok()
            }
            Kind::Giant(token) => ca.issue(issue(token, vec![0x30; 60 << 10])).await.is_ok(),
            Kind::Renewal(_) => ca.renew(wire::RenewRequest { csr_der }).await.is_ok(),
        })
    }
}

/// The address of a machine that nobody has heard of.
fn another() -> Ipv4Addr {
    static NEXT: AtomicU32 = AtomicU32::new(1);
    // Benchmarks between networks, RFC 2544: 131,072 addresses.
    let first = Ipv4Addr::new(198, 18, 0, 0).to_bits();
    Ipv4Addr::from_bits(first + NEXT.fetch_add(1, Ordering::Relaxed) % (1 << 17))
}

/// What became of one machine's requests.
#[derive(Default)]
struct Blown {
    answered: AtomicUsize,
    granted: AtomicUsize,
}

impl Blown {
    /// How many were answered, and how many of those got what they asked for.
    fn counts(&self) -> (usize, usize) {
        let count = |of: &AtomicUsize| of.load(Ordering::Relaxed);
        (count(&self.answered), count(&self.granted))
    }
}

/// Sends until there were enough answers and everybody else has had theirs.
fn blow(
    host: &Host,
    to: SocketAddr,
    kind: &Kind,
    blown: &Arc<Blown>,
    stop: &Arc<AtomicBool>,
) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    host.netns().run(|| {
        runtime.block_on(async {
            let mut storm = JoinSet::new();
            for _ in 0..CONNECTIONS {
                let (kind, blown, stop) = (kind.clone(), Arc::clone(blown), Arc::clone(stop));
                storm.spawn(async move {
                    while !stop.load(Ordering::Relaxed) {
                        let via = kind.channel(to);
                        for _ in 0..REQUESTS {
                            let asked = kind.ask(&via, another());
                            let asked = tokio::time::timeout(Duration::from_secs(5), asked).await;
                            let granted = matches!(asked, Ok(Ok(true)));
                            blown.granted.fetch_add(granted.into(), Ordering::Relaxed);
                            blown.answered.fetch_add(1, Ordering::Relaxed);
                            if stop.load(Ordering::Relaxed) {
                                return;
                            }
                        }
                    }
                });
            }
            while storm.join_next().await.is_some() {}
        });
    })?;
    Ok(())
}

/// How many machines of the storm are nodes.
fn let_in(manager: &Host) -> anyhow::Result<usize> {
    let nodes = manager.weft_json(&contract::node_ls())?;
    Ok(contract::rows(&nodes).iter().filter(|node| node["hostname"] == "storm").count())
}

#[test]
fn storms_of_requests_for_certificates_shut_nobody_out_and_fill_no_memory() -> anyhow::Result<()> {
    let cluster = Cluster::start("floods", 1, 2)?;
    let (manager, thief) = (cluster.founder(), &cluster.workers[1]);
    let to = SocketAddr::from((manager.addr(), contract::CONTROL_PORT));
    let token = |args: &[&str]| -> anyhow::Result<JoinToken> {
        let words = ["cluster", "join-token", "create", "-q", "--role", "worker"];
        let text = manager.weft_ok(&[&words[..], args].concat())?;
        Ok(JoinToken::parse(text.trim())?)
    };
    let admits = 30;
    let good = token(&["--uses", &admits.to_string()])?;
    let plenty = token(&[])?;
    thief.stop_daemon()?;
    let stolen = Keystore::new(thief.state_dir().join("identity")).load()?;
    let stolen = LiveCredentials::new(stolen)?;
    let kinds = [
        Kind::Good(good),
        Kind::Invented(plenty.clone()),
        Kind::Giant(plenty),
        Kind::Renewal(stolen),
    ];
    let mut machines = vec![];
    for number in 1..kinds.len() {
        machines.push(cluster.rig.host(&format!("storm{number}"))?);
    }
    machines.push(thief.clone());
    let honest = cluster.rig.host("honest")?;
    honest.start_daemon()?;
    honest.wait_ready(weft_tests::CEILING)?;

    let before = resident(manager)?;
    let stop = Arc::new(AtomicBool::new(false));
    let blown: Vec<Arc<Blown>> = kinds.iter().map(|_| Arc::default()).collect();
    let enough = || {
        let least = blown.iter().map(|blown| blown.answered.load(Ordering::Relaxed));
        least.min().is_some_and(|least| least >= ENOUGH)
    };
    let (mut most, mut served, mut joined, mut tries) = (before, 0, 0, 0);
    let outcome = std::thread::scope(|scope| {
        for ((host, kind), blown) in machines.iter().zip(&kinds).zip(&blown) {
            let stop = &stop;
            scope.spawn(move || blow(host, to, kind, blown, stop));
        }
        let mut steps = || -> anyhow::Result<()> {
            cluster.wait("the storm to begin", || {
                let began = |blown: &Arc<Blown>| blown.answered.load(Ordering::Relaxed) > 50;
                blown.iter().all(began).then_some(())
            })?;
            // They are let in so many a second, however many ask.
            while !enough() || joined < 2 || let_in(manager)? < admits {
                // A person at the manager, and a machine that joins like any other.
                manager.weft_ok(&["node", "ls", "-q"])?;
                let label = format!("served={served}");
                manager.weft_ok(&["node", "update", manager.name(), "--label-add", &label])?;
                served += 2;
                most = most.max(resident(manager)?);
                if joined < 2 {
                    let token = manager.weft_ok(&contract::join_token("worker"))?;
                    let (addr, own) = (manager.addr().to_string(), honest.addr().to_string());
                    // On a machine that the storm itself keeps busy, a handshake may take too long: then
                    // a person tries again, and no more than that.
                    cluster.wait("an honest machine to join", || {
                        tries += 1;
                        let join = contract::join(token.trim(), &addr, &own);
                        honest.weft_ok(&join).ok()
                    })?;
                    honest.weft_ok(&["cluster", "leave"])?;
                    joined += 1;
                }
                ensure!(served < 20_000, "no end");
            }
            Ok(())
        };
        let outcome = steps();
        stop.store(true, Ordering::Relaxed);
        outcome
    });
    outcome.context("while the storm blew")?;
    let mut nodes = joined;
    for (kind, blown) in kinds.iter().zip(&blown) {
        let (answered, granted) = blown.counts();
        println!("{answered} requests {}, {granted} granted", kind.name());
        match kind {
            Kind::Good(_) => {
                // A storm that does not wait for its answers may not hear of each.
                assert!(granted <= admits, "{granted}");
                assert_eq!(let_in(manager)?, admits);
                nodes += admits;
            }
            Kind::Invented(_) | Kind::Giant(_) => assert_eq!(granted, 0),
            Kind::Renewal(_) => assert!(granted > 0 && granted < answered / 2),
        }
    }
    let allowed = STRANGERS + NODES + nodes * JOINED + SLACK;
    let mib = |bytes: usize| bytes >> 20;
    println!(
        "{served} calls and {joined} joins of honest ones in {tries} tries; memory {} MiB before, {} MiB at most, {} allowed",
        mib(before),
        mib(most),
        mib(before + allowed)
    );
    assert!(most <= before + allowed);
    assert!(most >= before / 2, "measured something else");
    cluster.down()
}
