//! Runs the selected metrics and writes the results.

use crate::comparison::Comparison;
use crate::data_plane::TestCluster;
use crate::metrics::{
    p1_write_throughput, p2_write_latency, p3_tail_latency, p4_linearizable_reads, p5_scheduling,
    p6_leader_failover, p7_node_failure, p8_endpoint_propagation, p9_vip_connections,
    p10_vip_updates, p11_vxlan, p12_wireguard_userspace, p13_wireguard_kernel, p14_dns,
    p17_rolling_update, p18_p19_state_size, p20_join, p21_service_create, p22_http_requests,
    p23_http_routes, p24_scrape, p25_container_start, p26_route_soak, p27_many_tasks, p28_scale,
    p29_image_push, p30_volumes, p31_overload, p32_orchestrators, p33_ipvs, p34_directories,
};
use crate::options::{Metric, Options};
use crate::report::{Environment, Report};
use anyhow::{Context, bail};
use std::fs;
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::EnvFilter;
use weft_proto::time::{Clock, SystemClock};

/// Measures the selected metrics. Results are written even if a later metric fails.
pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    // Logging is off by default, since it would affect the results.
    tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::from_default_env())
        .with_writer(std::io::stderr)
        .init();
    let runtime = tokio::runtime::Runtime::new().context("start the runtime")?;
    let mut report = Report { surroundings: surroundings(), ..Report::default() };
    let measured = runtime.block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        // On interruption, everything is cleaned up and the results so far are written.
        tokio::select! {
            measured = measure(options, &mut report) => measured,
            _ = terminate.recv() => bail!("interrupted by a signal"),
            _ = tokio::signal::ctrl_c() => bail!("interrupted by a signal"),
        }
    });
    if let Err(error) = &measured {
        report.note(format!("the run ended early: {error:#}"));
    }
    write(options, &report)?;
    measured
}

async fn measure(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let in_duel = [Metric::P1, Metric::P2, Metric::P3, Metric::P4, Metric::P6];
    if in_duel.iter().any(|metric| options.wants(*metric)) {
        comparison(options, report).await?;
    }
    if options.wants(Metric::P18) || options.wants(Metric::P19) {
        p18_p19_state_size::run(options, report).await.context("P18, P19")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P5) {
        p5_scheduling::run(options, report).await.context("P5")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P28) {
        p28_scale::run(options, report).await.context("P28")?;
        report.surroundings.load.push(load());
    }
    if options.only.contains(&Metric::P31) {
        p31_overload::run(options, report).await.context("P31")?;
        report.surroundings.load.push(load());
    }
    data_plane(options, report).await
}

/// Measures the data plane: first a single namespace, then two nodes, then a whole cluster.
async fn data_plane(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    if options.wants(Metric::P9) {
        p9_vip_connections::run(options, report).await.context("P9")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P10) {
        p10_vip_updates::run(options, report).await.context("P10")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P11) || options.wants(Metric::P12) {
        let cluster = TestCluster::start(options, 1, 1)?;
        if options.wants(Metric::P11) {
            p11_vxlan::run(options, &cluster, report).context("P11")?;
            report.surroundings.load.push(load());
        }
        if options.wants(Metric::P12) {
            p12_wireguard_userspace::run(options, &cluster, report).context("P12")?;
            report.surroundings.load.push(load());
        }
    }
    if options.wants(Metric::P13) {
        p13_wireguard_kernel::run(options, report).context("P13")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P33) {
        p33_ipvs::run(options, report).await.context("P33")?;
        report.surroundings.load.push(load());
    }
    whole_clusters(options, report).await?;
    if options.wants(Metric::P17) || options.wants(Metric::P7) {
        let swarm = if options.wants(Metric::P7) {
            p7_node_failure::swarm(options, report)
        } else {
            Vec::new()
        };
        let cluster = TestCluster::start(options, 3, 2)?;
        if options.wants(Metric::P17) {
            p17_rolling_update::run(options, &cluster, report).context("P17")?;
            report.surroundings.load.push(load());
        }
        // Last, since it leaves the cluster without a quorum.
        if options.wants(Metric::P7) {
            p7_node_failure::run(options, &cluster, swarm, report).context("P7")?;
            report.surroundings.load.push(load());
        }
    }
    Ok(())
}

/// Measures the metrics that need a dedicated cluster of real daemons.
async fn whole_clusters(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    if options.wants(Metric::P14) {
        p14_dns::run(options, report).context("P14")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P20) {
        p20_join::run(options, report).context("P20")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P21) {
        p21_service_create::run(options, report).context("P21")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P22) {
        p22_http_requests::run(options, report).context("P22")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P23) {
        p23_http_routes::run(options, report).await.context("P23")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P24) {
        p24_scrape::run(options, report).context("P24")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P25) {
        p25_container_start::run(options, report).context("P25")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P26) {
        p26_route_soak::run(options, report).context("P26")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P27) {
        p27_many_tasks::run(options, report).context("P27")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P29) {
        p29_image_push::run(options, report).context("P29")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P30) {
        p30_volumes::run(options, report).context("P30")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P34) {
        p34_directories::run(options, report).context("P34")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P32) {
        p32_orchestrators::run(options, report).await.context("P32")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P8) {
        p8_endpoint_propagation::run(options, report).await.context("P8")?;
        report.surroundings.load.push(load());
    }
    Ok(())
}

/// Measures the metrics that share clusters of three members.
async fn comparison(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let comparison = Comparison::start(options).await?;
    let mut rates = None;
    if options.wants(Metric::P1) || options.wants(Metric::P3) {
        rates = Some(p1_write_throughput::run(options, &comparison, report).await.context("P1")?);
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P2) {
        p2_write_latency::run(options, &comparison, report).await.context("P2")?;
        report.surroundings.load.push(load());
    }
    if let Some(rates) = rates
        && options.wants(Metric::P3)
    {
        p3_tail_latency::run(options, &comparison, rates, report).await.context("P3")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P4) {
        p4_linearizable_reads::run(options, &comparison, report).await.context("P4")?;
        report.surroundings.load.push(load());
    }
    if options.wants(Metric::P6) {
        p6_leader_failover::run(options, &comparison, report).await.context("P6")?;
        report.surroundings.load.push(load());
    }
    Ok(())
}

fn write(options: &Options, report: &Report) -> anyhow::Result<()> {
    let (table, data) = (options.out.join("results.md"), options.out.join("results.json"));
    let text = report.markdown();
    println!("{text}");
    fs::create_dir_all(&options.out)
        .and_then(|()| fs::write(&table, &text))
        .with_context(|| format!("write {}", table.display()))?;
    let json = serde_json::to_vec_pretty(report).context("results as JSON")?;
    fs::write(&data, json).with_context(|| format!("write {}", data.display()))
}

/// Describes this machine and this build.
pub(crate) fn surroundings() -> Environment {
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    Environment {
        at_ms: SystemClock.timestamp().as_millis(),
        cpus: std::thread::available_parallelism().map_or(0, usize::from),
        kernel: kernel.trim().to_owned(),
        release: !cfg!(debug_assertions),
        load: vec![load()],
    }
}

/// Load average over one minute.
fn load() -> f64 {
    let text = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let first = text.split_whitespace().next().unwrap_or_default();
    first.parse().unwrap_or(f64::NAN)
}
