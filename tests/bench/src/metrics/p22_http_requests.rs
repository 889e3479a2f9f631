//! P22: measures the cost of an HTTP request in Weft's router, in comparison to HAProxy and nginx,
//! and its memory usage with thousands of routes.
//!
//! The proxies run on one core and take turns at forwarding load to the same server. All are
//! measured with and without an access log. Only Weft also passes the client's address to the
//! server.

use crate::comparison::weft_binary;
use crate::http::{Load, Log, Pace, Protocol, Proxy, Site, Software, TURN, TurnResult};
use crate::options::Options;
use crate::peers::program::{HAPROXY, NGINX};
use crate::peers::{cpu, memory};
use crate::report::{Better, Measurement, Report};
use crate::stats::{median, quantile_of, to_f64};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use std::time::Duration;
use tokio::task::block_in_place;

/// At full load, a faster proxy gets more requests. At a rate that all can sustain, they get the
/// same number.
const PACES: [Pace; 2] = [Pace::Full, Pace::Rate(12_800)];
/// Warm-up, during which a new process connects to the server and faults in its memory.
const WARM_UP: Duration = Duration::from_millis(100);

/// Measures all of them in alternating turns.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    block_in_place(|| {
        let site = Site::new()?;
        requests(options, &site, report)?;
        sizes(options, &site, report)
    })
}

/// The measured quantities, with their units. If the machine itself stalls for 1 % of the time,
/// that determines the p99 of a round, but not that of most turns. Only the former reveals a proxy
/// that stalls occasionally.
const QUANTITIES: [(&str, &str); 4] = [
    ("CPU time", "µs"),
    ("median latency", "ms"),
    ("p99 latency", "ms"),
    ("p99 latency of the median turn", "ms"),
];

/// The results of one proxy, in one round and at one pace.
type Sample = [f64; QUANTITIES.len()];

fn samples(spent: Duration, turns: &[TurnResult]) -> Sample {
    let count: usize = turns.iter().map(|turn| turn.count).sum();
    let times: Vec<f64> = turns.iter().flat_map(|turn| &turn.times).copied().collect();
    let p99 = |turn: &TurnResult| quantile_of(&turn.times, 0.99);
    [
        spent.as_secs_f64() * 1e6 / to_f64(count),
        median(&times),
        quantile_of(&times, 0.99),
        median(&turns.iter().map(p99).collect::<Vec<_>>()),
    ]
}

/// Returns the build under test, and the proxies that it is compared with.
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
                // Restarted for each round: the memory layout of a process changes its CPU time by
                // several percent, and is fixed for its lifetime.
                let start = |(number, software)| Proxy::start(site, number, software, log, 1);
                let proxies: Vec<_> = (0..).zip(&all).map(start).collect::<Result<_, _>>()?;
                let samples =
                    site.generate(|| round(site, &proxies, protocol, options.time(), seed))?;
                for (rounds, samples) in measured.iter_mut().zip(samples) {
                    rounds.push(samples);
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

/// Reports the results of the first proxy, in comparison to the others if there are any.
fn compare(case: &str, all: &[Software], rounds: &[Vec<Sample>], report: &mut Report) {
    for (figure, (what, unit)) in QUANTITIES.into_iter().enumerate() {
        let values = |proxy: usize| rounds.iter().map(|all| all[proxy][figure]).collect();
        let what = format!("{what} {case}");
        let ours = || Measurement::new("P22", &what, unit, Better::Less, values(0));
        if all.len() == 1 {
            report.add(ours());
        }
        for (proxy, software) in all.iter().enumerate().skip(1) {
            let compared_with = |name: &str| ours().compared_with(name, values(proxy));
            report.add(match software {
                Software::Haproxy => compared_with(&HAPROXY.label()).goal(1.0, 0.8),
                Software::Nginx => compared_with(&NGINX.label()).goal(1.0, 0.8),
                _ if all.first() == Some(software) => compared_with("itself"),
                Software::Weft(build) => compared_with(&build.display().to_string()),
            });
        }
    }
}

/// Returns the results of all proxies at each pace, measured for `time`.
fn round(
    site: &Site,
    proxies: &[Proxy],
    protocol: Protocol,
    time: Duration,
    seed: u64,
) -> anyhow::Result<Vec<Vec<Sample>>> {
    let spent = || -> anyhow::Result<Vec<Duration>> {
        proxies.iter().map(|proxy| cpu(proxy.pid()?)).collect()
    };
    let connect = |proxy: &Proxy| proxy.connect(site, protocol, seed);
    let mut loads: Vec<Load> = proxies.iter().map(connect).collect::<Result<_, _>>()?;
    let mut rng = SmallRng::seed_from_u64(seed);
    turns(&mut loads, Pace::Full, WARM_UP, &mut rng)?;
    let measure = |pace| {
        let before = spent()?;
        let seen = turns(&mut loads, pace, time, &mut rng)?;
        Ok(spent()?
            .into_iter()
            .zip(before)
            .zip(seen)
            .map(|((after, before), seen)| samples(after.saturating_sub(before), &seen))
            .collect())
    };
    PACES.into_iter().map(measure).collect()
}

/// Gives each proxy load for a total of `time`. Their order changes, so that none always follows
/// the same one.
fn turns(
    loads: &mut [Load],
    pace: Pace,
    time: Duration,
    rng: &mut SmallRng,
) -> anyhow::Result<Vec<Vec<TurnResult>>> {
    let mut seen: Vec<Vec<TurnResult>> = loads.iter().map(|_| Vec::new()).collect();
    let mut order: Vec<_> = loads.iter_mut().zip(&mut seen).collect();
    for _ in 0..time.as_micros().div_ceil(TURN.as_micros()) {
        order.shuffle(rng);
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
    let measurement =
        Measurement::new("P22", what, "MB", Better::Less, resident(Software::Weft(weft), Log::On)?);
    report.add(if options.no_peers {
        measurement.goal(50.0, 40.0)
    } else {
        let theirs = resident(Software::Nginx, Log::Off)?;
        measurement.compared_with(NGINX.label(), theirs).goal(1.0, 0.8)
    });
    Ok(())
}
