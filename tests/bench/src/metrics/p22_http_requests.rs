//! P22: measures what an HTTP request costs Weft's router, beside HAProxy and nginx, and its memory with
//! thousands of routes.
//!
//! Each proxy has one core for itself, and forwards to the same server. All are measured without an access log, and
//! with it. Weft also tells the server who asks, which the others are spared.

use crate::comparison::weft_binary;
use crate::http::Log;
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
    let logs = [(Log::Off, ""), (Log::On, " with access log")];
    for (log, with) in logs {
        let mut all = vec![Software::Weft(log)];
        if !options.no_peers {
            all.extend([Software::Haproxy(log), Software::Nginx(log)]);
        }
        for (protocol, name) in [
            (Protocol::Http1, "HTTP/1.1"),
            (Protocol::Http2Tls, "HTTP/2 with TLS"),
        ] {
            let figures = rounds(options, site, &all, protocol)?;
            let (ours, peers) = figures.split_first().context("Weft was not measured")?;
            compare(&format!("{name}{with}"), ours, peers, report);
        }
    }
    Ok(())
}

/// Reports Weft's figures, beside those of HAProxy and nginx if there are any.
fn compare(case: &str, ours: &Figures, peers: &[Figures], report: &mut Report) {
    let [p50, p99] = ["median", "p99"].map(|which| format!("{which} latency at {RATE}/s"));
    let lines: [(&str, &str, Values); 5] = [
        ("processor time", "µs", |one| &one.micros),
        ("median latency", "ms", |one| &one.p50),
        ("p99 latency", "ms", |one| &one.p99),
        (&p50, "ms", |one| &one.p50_at_rate),
        (&p99, "ms", |one| &one.p99_at_rate),
    ];
    for (what, unit, values) in lines {
        let what = format!("{what}, {case}");
        let finding = || Measurement::new("P22", &what, unit, Better::Less, values(ours).clone());
        if peers.is_empty() {
            report.add(finding());
        }
        for (theirs, name) in peers.iter().zip(["haproxy 2.6", "nginx 1.22"]) {
            let theirs = values(theirs).clone();
            report.add(finding().beside(name, theirs).goal(1.0, 0.8));
        }
    }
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
        resident(Software::Weft(Log::On))?,
    );
    report.add(match options.no_peers {
        true => finding.goal(50.0, 40.0),
        false => {
            let theirs = resident(Software::Nginx(Log::Off))?;
            finding.beside("nginx 1.22", theirs).goal(1.0, 0.8)
        }
    });
    Ok(())
}
