//! P9: measures new connections per second through a virtual IP, by the number of services.
//!
//! The worker's own code programs a namespace for each number of services. Connections are opened
//! sequentially, to the service in the middle, and closed immediately; the same two tasks serve all
//! services.

use crate::data_plane::{ConnectionRate, Server, TempNetns, VipClient, connections};
use crate::options::Options;
use crate::report::{Better, Measurement, Report};
use crate::stats::{growth, median};
use anyhow::Context;
use std::net::SocketAddr;
use tokio::task::block_in_place;
use weft_proto::object::VipBackend;

const PORT: u16 = 8000;

/// Results for one number of services, by round.
struct Series {
    what: String,
    /// Number of services; `None` without a load balancer.
    services: Option<u32>,
    caller: usize,
    to: Vec<SocketAddr>,
    seen: Vec<ConnectionRate>,
}

/// Measures all numbers of services in alternating rounds.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let space = TempNetns::new(dir.path().join("server"))?;
    let _server = Server::closing(space.netns(), PORT)?;
    let (mut callers, mut series) = (Vec::new(), Vec::new());
    for (number, services) in (1..).zip([1].iter().chain(&options.services)) {
        let caller =
            VipClient::new(dir.path(), &space, number, *services, VipBackend::Nftables).await?;
        series.push(Series {
            what: format!("{services} services"),
            services: Some(*services),
            caller: callers.len(),
            to: vec![(caller.middle(), PORT).into()],
            seen: Vec::new(),
        });
        callers.push(caller);
    }
    let last = callers.last().context("no number of services")?;
    series.push(Series {
        what: "all services in rotation".to_owned(),
        services: None,
        caller: callers.len() - 1,
        to: last.addresses().map(|addr| (addr, PORT).into()).collect(),
        seen: Vec::new(),
    });
    series.push(Series {
        what: "a task's own address".to_owned(),
        services: None,
        caller: callers.len() - 1,
        to: last.tasks().map(|task| (task, PORT).into()).into(),
        seen: Vec::new(),
    });
    for _ in 0..options.rounds {
        for series in &mut series {
            let caller = callers.get(series.caller).context("no caller")?;
            let time = options.time() / 5;
            let seen = block_in_place(|| connections(caller.netns(), &series.to, time))?;
            series.seen.push(seen);
        }
        // Reverses the order in each round.
        series.reverse();
    }
    series.sort_by_key(|series| (series.services.is_none(), series.services));
    report_results(&series, report);
    Ok(())
}

/// Reports the results in comparison to a single service.
fn report_results(series: &[Series], report: &mut Report) {
    let all =
        |series: &Series, of: fn(&ConnectionRate) -> f64| series.seen.iter().map(of).collect();
    let Some((one, others)) = series.split_first() else {
        return;
    };
    let (mut rates, mut costs) = (Vec::new(), Vec::new());
    for series in others {
        let rate: Vec<f64> = all(series, |seen| seen.rate);
        let cost: Vec<f64> = all(series, |seen| seen.cost);
        if let Some(services) = series.services {
            rates.push((f64::from(services), median(&rate)));
            costs.push((f64::from(services), median(&cost)));
        }
        let what = format!("new connections/s, {}", series.what);
        let measurement = Measurement::new("P9", what, "/s", Better::More, rate)
            .compared_with("1 service", all(one, |seen| seen.rate));
        report.add(match series.services {
            Some(_) => measurement.goal(0.95, 0.99),
            None => measurement,
        });
        let what = format!("CPU time per connection, {}", series.what);
        let measurement = Measurement::new("P9", what, "us", Better::Less, cost);
        report.add(measurement.compared_with("1 service", all(one, |seen| seen.cost)));
    }
    for (what, points) in [("connections/s grow", rates), ("their cost grows", costs)] {
        if let Some(slope) = growth(&points) {
            report.note(format!(
                "P9: {what} with the number of services with a log-log slope of {slope:.3} (0 is \
                 flat)"
            ));
        }
    }
}
