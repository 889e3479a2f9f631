//! P14: measures DNS responses per second of a task's resolver, in comparison to unbound.
//!
//! Both are queried over loopback, each in its own namespace, for a name that they serve locally.
//! The clients share the CPUs with them, which pulls the ratio towards 1.
//!
//! Queries, responses and clients are the same. Unbound has a thread for each CPU, and no firewall in
//! its namespace; the resolver has one thread, and its packets pass the rules of a task. Only
//! pipelined clients let it send several responses as one packet, so both kinds are measured.

use crate::data_plane::{
    Clients, QueryCounts, RESOLVER, TempNetns, TestCluster, run as run_in, run_queries,
};
use crate::options::Options;
use crate::peers::program::UNBOUND;
use crate::report::{Better, Measurement, Report};
use crate::stats::interleaved;
use anyhow::Context;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::task::block_in_place;
use weft_rig::poll;
use weft_tests::TIMEOUT;

/// Name of the service, and of unbound's record.
const NAME: &str = "named";
/// Duration of a readiness check.
const READINESS_CHECK: Duration = Duration::from_millis(10);

/// Measures both in alternating rounds.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let cluster = TestCluster::start(options, 1, 0)?;
    block_in_place(|| {
        let first_manager = cluster.first_manager();
        first_manager.weft_ok(&["network", "create", NAME])?;
        cluster.serve(NAME, NAME, &[], &["sleep", "infinity"], 1)?;
        let task = cluster.tasks(NAME)?.into_iter().next().context("the task does not run")?;
        let dir = tempfile::tempdir()?;
        let unbound = if options.no_peers { None } else { Some(Unbound::start(dir.path())?) };
        let rate = |counts: &QueryCounts| f64::from(counts.good) / options.time().as_secs_f64();
        let lost = |turns: &[QueryCounts]| turns.iter().map(|counts| counts.lost).sum::<u32>();
        for (clients, kind) in [
            (Clients::Pipelined, "pipelined queries"),
            (Clients::SocketPerQuery, "a socket for each query"),
        ] {
            let (mut ours, mut theirs) = (Vec::new(), Vec::new());
            for our_turn in interleaved(options.rounds) {
                if our_turn {
                    ours.push(run_queries(
                        &task.netns,
                        RESOLVER,
                        &[NAME],
                        clients,
                        options.time(),
                    )?);
                } else if let Some(unbound) = &unbound {
                    theirs.push(unbound.run_queries(clients, options.time())?);
                }
            }
            let (our_lost, their_lost) = (lost(&ours), lost(&theirs));
            let [ours, theirs] = [ours, theirs].map(|turns| turns.iter().map(rate).collect());
            let what = format!("DNS responses/s of a task's resolver, {kind}");
            let measurement = Measurement::new("P14", what, "/s", Better::More, ours);
            report.add(measurement.compared_with(UNBOUND.label(), theirs).goal(1.0, 2.0));
            report.note(format!(
                "P14, {kind}: {our_lost} queries to Weft timed out, and {their_lost} to unbound"
            ));
        }
        Ok(())
    })
}

/// An unbound in its own namespace. Killed when dropped.
struct Unbound {
    netns: TempNetns,
    process: Child,
}

impl Unbound {
    fn start(dir: &Path) -> anyhow::Result<Unbound> {
        let netns = TempNetns::new(dir.join("unbound"))?;
        run_in(netns.netns(), &["ip", "link", "set", "lo", "up"])?;
        let path = dir.join("unbound.conf");
        fs::write(&path, config(dir))?;
        let mut command = Command::new("unbound");
        command.arg("-d").arg("-c").arg(&path);
        command.stdin(Stdio::null()).stderr(Stdio::null());
        let process = netns.netns().run_in(|| command.spawn())?;
        let unbound = Unbound { netns, process: process.context("start unbound")? };
        let check = || unbound.run_queries(Clients::Pipelined, READINESS_CHECK).ok();
        let responses = || check().filter(|responses| responses.good > 0);
        poll::until(TIMEOUT, responses).context("unbound does not respond")?;
        Ok(unbound)
    }

    fn run_queries(&self, clients: Clients, time: Duration) -> anyhow::Result<QueryCounts> {
        let own = SocketAddr::from((Ipv4Addr::LOCALHOST, 53));
        run_queries(self.netns.netns(), own, &[NAME], clients, time)
    }
}

impl Drop for Unbound {
    fn drop(&mut self) {
        drop(self.process.kill().and_then(|()| self.process.wait()));
    }
}

/// Returns a configuration with one thread per CPU, one name, and no upstream servers.
fn config(dir: &Path) -> String {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let dir = dir.display();
    format!(
        "server:\n interface: 127.0.0.1\n port: 53\n num-threads: {threads}\n so-reuseport: yes\n \
         do-daemonize: no\n username: \"\"\n chroot: \"\"\n directory: \"{dir}\"\n pidfile: \"\"\n \
         use-syslog: no\n verbosity: 0\n module-config: \"iterator\"\n \
         local-zone: \"{NAME}.\" static\n local-data: \"{NAME}. 60 IN A 192.0.2.1\"\n\
         remote-control:\n control-enable: no\n"
    )
}
