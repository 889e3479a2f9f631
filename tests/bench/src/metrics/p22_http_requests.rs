//! P22: measures what an HTTP request costs Weft's router, beside HAProxy and nginx, and its memory with
//! thousands of routes.
//!
//! Each proxy has one core for itself, and forwards to the same server. All are measured without an access log, and
//! with it: that of the others is what the configuration in their package has. Weft always tells the server who asks,
//! so they are also measured with a log and such headers.

use crate::comparison::weft_binary;
use crate::http::Extras;
use crate::http::Protocol;
use crate::http::Proxy;
use crate::http::RATE;
use crate::http::Site;
use crate::http::Software;
use crate::http::latency;
use crate::http::measure;
use crate::options::Options;
use crate::peers::memory;
use crate::report::Better;
use crate::report::Measurement;
use crate::report::Report;
use anyhow::Context;
use tokio::task::block_in_place;

/// Names of the peers in the results.
const PEERS: [(Software, &str); 6] = [
    (Software::Haproxy(Extras::None), "haproxy 2.6"),
    (
        Software::Haproxy(Extras::Log),
        "haproxy 2.6 with access log",
    ),
    (
        Software::Haproxy(Extras::LogAndHeaders),
        "haproxy 2.6 with access log and headers",
    ),
    (Software::Nginx(Extras::None), "nginx 1.22"),
    (Software::Nginx(Extras::Log), "nginx 1.22 with access log"),
    (
        Software::Nginx(Extras::LogAndHeaders),
        "nginx 1.22 with access log and headers",
    ),
];

/// Measures all of them in alternating rounds.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    block_in_place(|| {
        let site = Site::new()?;
        requests(options, &site, report)?;
        sizes(options, &site, report)
    })
}

/// What was measured of one proxy, one value for each round.
#[derive(Debug, Default)]
struct Figures {
    micros: Vec<f64>,
    p50: Vec<f64>,
    p99: Vec<f64>,
    /// While all proxies get the same number of requests.
    p50_at_rate: Vec<f64>,
    p99_at_rate: Vec<f64>,
}

/// Selects one kind of values.
type Values = fn(&Figures) -> &Vec<f64>;

fn requests(options: &Options, site: &Site, report: &mut Report) -> anyhow::Result<()> {
    let all = Software::ALL.into_iter();
    let all = all.filter(|software| !options.no_peers || matches!(software, Software::Weft(_)));
    let all: Vec<Software> = all.collect();
    for (protocol, name) in [
        (Protocol::Http1, "HTTP/1.1"),
        (Protocol::Http2Tls, "HTTP/2 with TLS"),
    ] {
        let figures = rounds(options, site, &all, protocol)?;
        let of = |software: Software| {
            let mut both = all.iter().zip(&figures);
            let found = both.find(|(one, _)| **one == software);
            found.map(|(_, figures)| figures)
        };
        let lines: [(String, &str, Values); 5] = [
            ("processor time".to_owned(), "µs", |one| &one.micros),
            ("median latency".to_owned(), "ms", |one| &one.p50),
            ("p99 latency".to_owned(), "ms", |one| &one.p99),
            (format!("median latency at {RATE}/s"), "ms", |one| {
                &one.p50_at_rate
            }),
            (format!("p99 latency at {RATE}/s"), "ms", |one| {
                &one.p99_at_rate
            }),
        ];
        for (extras, log) in [(Extras::None, ""), (Extras::Log, " with access log")] {
            let ours = of(Software::Weft(extras)).context("Weft was not measured")?;
            for (what, unit, values) in &lines {
                let what = format!("{what}, {name}{log}");
                let finding = || {
                    let ours = values(ours).clone();
                    Measurement::new("P22", what.as_str(), unit, Better::Less, ours)
                };
                if options.no_peers {
                    report.add(finding());
                }
                for (peer, called) in PEERS {
                    let alike = peer.logs() == (extras != Extras::None);
                    if let Some(theirs) = of(peer).filter(|_| alike) {
                        let theirs = values(theirs).clone();
                        report.add(finding().beside(called, theirs).goal(1.0, 0.8));
                    }
                }
            }
        }
    }
    Ok(())
}

/// Measures each program in turns. It is started for each of them: how its memory lies in the caches changes its time
/// by several percent, and stays as long as it runs.
fn rounds(
    options: &Options,
    site: &Site,
    all: &[Software],
    protocol: Protocol,
) -> anyhow::Result<Vec<Figures>> {
    let weft = weft_binary(options)?;
    let mut measured: Vec<Figures> = all.iter().map(|_| Figures::default()).collect();
    for round in 0..options.rounds {
        for turn in 0..all.len() {
            // Neither always first nor always after the same one.
            let at = (turn + round) % all.len();
            let (Some(software), Some(figures)) = (all.get(at), measured.get_mut(at)) else {
                continue;
            };
            let proxy = Proxy::start(site, *software, &weft, 1)?;
            // This first: a new process reaches its memory for the first time, and here is time for that.
            let [p50, p99] = latency(site, &proxy, protocol, options.time())?;
            figures.p50_at_rate.push(p50);
            figures.p99_at_rate.push(p99);
            let cost = measure(site, &proxy, protocol, options.time())?;
            figures.micros.push(cost.micros);
            let [p50, p99] = cost.latency;
            figures.p50.push(p50);
            figures.p99.push(p99);
        }
    }
    Ok(measured)
}

fn sizes(options: &Options, site: &Site, report: &mut Report) -> anyhow::Result<()> {
    let weft = weft_binary(options)?;
    let resident = |software| {
        let proxy = Proxy::start(site, software, &weft, options.routes_in_memory)?;
        let megabytes = f64::from(u32::try_from(memory(proxy.pid()?)?.resident >> 10)?) / 1024.0;
        anyhow::Ok(vec![megabytes])
    };
    let what = format!("memory with {} routes", options.routes_in_memory);
    let finding = Measurement::new(
        "P22",
        what,
        "MB",
        Better::Less,
        resident(Software::Weft(Extras::Log))?,
    );
    report.add(match options.no_peers {
        true => finding.goal(50.0, 40.0),
        false => {
            let theirs = resident(Software::Nginx(Extras::None))?;
            finding.beside("nginx 1.22", theirs).goal(1.0, 0.8)
        }
    });
    Ok(())
}
