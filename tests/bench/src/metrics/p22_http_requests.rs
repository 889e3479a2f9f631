//! P22: measures what an HTTP request costs Weft's router, beside HAProxy and nginx, and its memory with
//! thousands of routes.
//!
//! The proxies run on one core and get load in turns, which they forward to the same server. All are measured without
//! an access log, and with it. Weft also tells the server who asks, which the others are spared.

use crate::comparison::weft_binary;
use crate::http::{Answers, Load, Log, Pace, Protocol, Proxy, Site, Software, TURN};
use crate::options::Options;
use crate::peers::{cpu, memory};
use crate::report::{Better, Measurement, Report};
use crate::stats::{median, quantile_of, to_f64};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use std::time::Duration;
use tokio::task::block_in_place;

/// At full load, who is faster gets more requests. At a rate that each of them can take, all get the same.
const PACES: [Pace; 2] = [Pace::Full, Pace::Rate(12_800)];
/// Load that does not count: a new process connects to the server, and reaches its memory for the first time.
const WARM_UP: Duration = Duration::from_millis(100);

const HAPROXY: &str = "haproxy 2.6";
const NGINX: &str = "nginx 1.22";

/// Measures all of them in alternating turns.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    block_in_place(|| {
        let site = Site::new()?;
        requests(options, &site, report)?;
        sizes(options, &site, report)
    })
}

/// What is measured, with its unit. Where the machine itself stands still for a hundredth of the time, it decides the
/// p99 of a round, but not that of most turns. Only the former shows a proxy that stands still now and then.
const FIGURES: [(&str, &str); 4] = [
    ("processor time", "µs"),
    ("median latency", "ms"),
    ("p99 latency", "ms"),
    ("p99 latency of the median turn", "ms"),
];

/// The figures of one proxy, in one round and at one pace.
type Figures = [f64; FIGURES.len()];

fn figures(spent: Duration, turns: &[Answers]) -> Figures {
    let count: usize = turns.iter().map(|turn| turn.count).sum();
    let times: Vec<f64> = turns.iter().flat_map(|turn| &turn.times).copied().collect();
    let p99 = |turn: &Answers| quantile_of(&turn.times, 0.99);
    [
        spent.as_secs_f64() * 1e6 / to_f64(count),
        median(&times),
        quantile_of(&times, 0.99),
        median(&turns.iter().map(p99).collect::<Vec<_>>()),
    ]
}

/// Returns the build under test, and all that it is compared with.
fn programs(options: &Options) -> anyhow::Result<Vec<Software>> {
    let weft = Software::Weft(weft_binary(options)?);
    let mut all = vec![weft.clone()];
    if !options.no_peers {
        all.extend([Software::Haproxy, Software::Nginx]);
        all.extend(options.builds.is_empty().then_some(weft));
    }
    all.extend(options.builds.iter().cloned().map(Software::Weft));
    Ok(all)
}

fn requests(options: &Options, site: &Site, report: &mut Report) -> anyhow::Result<()> {
    let all = programs(options)?;
    for (log, with) in [(Log::Off, ""), (Log::On, " with access log")] {
        for (protocol, name) in
            [(Protocol::Http1, "HTTP/1.1"), (Protocol::Http2Tls, "HTTP/2 with TLS")]
        {
            let mut measured = PACES.map(|_| Vec::new());
            for seed in (0..).take(options.rounds) {
                // Anew for each round: how the memory of a process lies in the caches changes its time by several
                // percent, and stays as long as it runs.
                let start = |(number, software)| Proxy::start(site, number, software, log, 1);
                let proxies: Vec<_> = (0..).zip(&all).map(start).collect::<Result<_, _>>()?;
                let figures =
                    site.generate(|| round(site, &proxies, protocol, options.time(), seed))?;
                for (rounds, figures) in measured.iter_mut().zip(figures) {
                    rounds.push(figures);
                }
            }
            for (pace, rounds) in PACES.into_iter().zip(measured) {
                let case = match pace {
                    Pace::Full => format!("at full load, {name}{with}"),
                    Pace::Rate(rate) => format!("at {rate}/s, {name}{with}"),
                };
                compare(&case, &all, &rounds, report);
            }
        }
    }
    Ok(())
}

/// Reports the figures of the first proxy, beside those of the others if there are any.
fn compare(case: &str, all: &[Software], rounds: &[Vec<Figures>], report: &mut Report) {
    for (figure, (what, unit)) in FIGURES.into_iter().enumerate() {
        let values = |proxy: usize| rounds.iter().map(|all| all[proxy][figure]).collect();
        let what = format!("{what} {case}");
        let ours = || Measurement::new("P22", &what, unit, Better::Less, values(0));
        if all.len() == 1 {
            report.add(ours());
        }
        for (proxy, software) in all.iter().enumerate().skip(1) {
            let beside = |name: &str| ours().beside(name, values(proxy));
            report.add(match software {
                Software::Haproxy => beside(HAPROXY).goal(1.0, 0.8),
                Software::Nginx => beside(NGINX).goal(1.0, 0.8),
                _ if all.first() == Some(software) => beside("itself"),
                Software::Weft(build) => beside(&build.display().to_string()),
            });
        }
    }
}

/// Returns the figures of all proxies at each pace, which they get for `time`.
fn round(
    site: &Site,
    proxies: &[Proxy],
    protocol: Protocol,
    time: Duration,
    seed: u64,
) -> anyhow::Result<Vec<Vec<Figures>>> {
    let spent = || -> anyhow::Result<Vec<Duration>> {
        proxies.iter().map(|proxy| cpu(proxy.pid()?)).collect()
    };
    let connect = |proxy: &Proxy| proxy.connect(site, protocol, seed);
    let mut loads: Vec<Load> = proxies.iter().map(connect).collect::<Result<_, _>>()?;
    let mut chance = SmallRng::seed_from_u64(seed);
    turns(&mut loads, Pace::Full, WARM_UP, &mut chance)?;
    let measure = |pace| {
        let before = spent()?;
        let seen = turns(&mut loads, pace, time, &mut chance)?;
        Ok(spent()?
            .into_iter()
            .zip(before)
            .zip(seen)
            .map(|((after, before), seen)| figures(after.saturating_sub(before), &seen))
            .collect())
    };
    PACES.into_iter().map(measure).collect()
}

/// Gives each proxy load for `time` in all. Their order changes, so that none always follows the same one.
fn turns(
    loads: &mut [Load],
    pace: Pace,
    time: Duration,
    chance: &mut SmallRng,
) -> anyhow::Result<Vec<Vec<Answers>>> {
    let mut seen: Vec<Vec<Answers>> = loads.iter().map(|_| Vec::new()).collect();
    let mut order: Vec<_> = loads.iter_mut().zip(&mut seen).collect();
    for _ in 0..time.as_micros().div_ceil(TURN.as_micros()) {
        order.shuffle(chance);
        for (load, seen) in &mut order {
            seen.push(load.turn(pace)?);
        }
    }
    Ok(seen)
}

fn sizes(options: &Options, site: &Site, report: &mut Report) -> anyhow::Result<()> {
    let weft = weft_binary(options)?;
    let resident = |software, log| {
        let proxy = Proxy::start(site, 0, &software, log, options.routes_in_memory)?;
        let megabytes = f64::from(u32::try_from(memory(proxy.pid()?)?.resident >> 10)?) / 1024.0;
        anyhow::Ok(vec![megabytes])
    };
    let what = format!("memory with {} routes", options.routes_in_memory);
    let finding =
        Measurement::new("P22", what, "MB", Better::Less, resident(Software::Weft(weft), Log::On)?);
    report.add(match options.no_peers {
        true => finding.goal(50.0, 40.0),
        false => {
            let theirs = resident(Software::Nginx, Log::Off)?;
            finding.beside(NGINX, theirs).goal(1.0, 0.8)
        }
    });
    Ok(())
}
