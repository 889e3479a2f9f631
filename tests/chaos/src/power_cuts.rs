//! Cuts the power of the managers of `make up`, while clients write and request its example stack.

use crate::history::{Outcome, Recorder};
use crate::load::{Load, LoadOptions};
use crate::manager_client::{ManagerClient, name_of};
use crate::report::spread;
use crate::rng::SeededRng;
use crate::run::check_all;
use crate::state_hashes::HashMonitor;
use crate::vagrant::{Machine, machines};
use crate::watcher::Watchers;
use anyhow::{Context, ensure};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use weft_proto::wire;

/// Light, since the machines may be emulated.
const LOAD: LoadOptions = LoadOptions { clients: 1, keys: 6, pause: 400, reads: 40 };
/// An emulated machine takes minutes to boot.
const TIMEOUT: Duration = Duration::from_secs(15 * 60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Writes that must be acknowledged between two faults.
const WRITES: u64 = 10;
/// Port of the stack in `deploy/vagrant/example.sh`.
const PORT: u16 = 8080;

struct Run {
    machines: Vec<Machine>,
    sockets: Vec<PathBuf>,
    clients: Vec<ManagerClient>,
    recorder: Recorder,
    /// Requests to machines that were on while another was off, and how many of them failed.
    requests: (u64, u64),
}

async fn answers(addr: Ipv4Addr) -> bool {
    let request = async {
        let (mut stream, mut page) = (TcpStream::connect((addr, PORT)).await?, String::new());
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
        stream.read_to_string(&mut page).await.map(|_| page.contains("Hello from"))
    };
    matches!(timeout(REQUEST_TIMEOUT, request).await, Ok(Ok(true)))
}

/// Makes `cuts` cuts: every other one of the leader, and every fifth of all managers. Returns a report.
///
/// # Errors
/// The cluster does not recover, or a check of the history fails.
pub async fn power_cuts(vagrant_dir: &Path, cuts: u64, seed: u64) -> anyhow::Result<String> {
    let (machines, dir) = (machines(vagrant_dir)?, tempfile::tempdir()?);
    let managers = || machines.iter().filter(|it| it.is_manager);
    ensure!(managers().count() >= 3, "this needs three managers");
    managers().try_for_each(Machine::admit_root)?;
    let sockets = Vec::from_iter(managers().map(|it| dir.path().join(&it.name)));
    let clients = sockets.iter().map(|socket| ManagerClient::new(socket)).collect();
    let mut run =
        Run { machines, sockets, clients, recorder: Recorder::default(), requests: (0, 0) };
    run.wait_until_whole().await?;
    run.remove_registers().await;

    let mut rng = SeededRng::new(seed);
    let watchers = Watchers::start(&run.sockets).await?;
    let load = Load::start(&run.sockets, LOAD, &rng, &run.recorder).await?;
    let mut failovers = Vec::new();
    for cut in 1..=cuts {
        run.wait_for_writes(&[]).await?;
        let (leader, count) = (run.wait_until_whole().await?, run.sockets.len());
        let follower = (leader + 1 + usize::try_from(rng.below(count as u64 - 1))?) % count;
        let victims = match (cut % 5, cut % 2) {
            (0, _) => Vec::from_iter(0..count),
            (_, 1) => vec![leader],
            (_, _) => vec![follower],
        };
        let names = Vec::from_iter(victims.iter().map(|it| run.machines[*it].name.as_str()));
        println!("cut {cut} of {cuts}: {} ({} leads)", names.join(" "), run.machines[leader].name);
        victims.iter().try_for_each(|it| run.machines[*it].cut_power())?;
        run.recorder.mark(run.recorder.now());
        let survived =
            if victims.len() == 1 { run.wait_for_writes(&victims).await } else { Ok(()) };
        failovers.extend(run.recorder.first_after_mark().filter(|_| victims == [leader]));
        victims.iter().try_for_each(|it| run.machines[*it].power_on())?;
        survived?;
        run.wait_until_whole().await?;
    }
    run.wait_for_writes(&[]).await?;
    load.stop().await;
    let replicas = HashMonitor::start(&run.sockets);
    check_all(&run.sockets, LOAD.keys, &run.recorder, watchers, replicas).await?;
    run.remove_registers().await;
    let operations = run.recorder.operations();
    let unknown = operations.iter().filter(|it| it.outcome == Outcome::Unknown).count();
    Ok(format!(
        "{cuts} power cuts: none of {} acknowledged writes is lost, the history is linearizable, and all \
         managers have the same state; {unknown} calls had an unknown outcome\n\
         leader cut to next write, {}\n\
         {} of {} requests to the other machines failed while a manager was off",
        run.recorder.acknowledged(),
        spread(&failovers),
        run.requests.1,
        run.requests.0,
    ))
}

impl Run {
    /// Waits until writes succeed, and every machine that is on serves the stack.
    async fn wait_for_writes(&mut self, off: &[usize]) -> anyhow::Result<()> {
        let (begun, enough) = (Instant::now(), self.recorder.acknowledged() + WRITES);
        loop {
            let mut failed = Vec::new();
            for (_, machine) in self.machines.iter().enumerate().filter(|(at, _)| !off.contains(at))
            {
                let has_failed = !answers(machine.addr).await;
                failed.extend(has_failed.then_some(&machine.name));
                if !off.is_empty() {
                    self.requests = (self.requests.0 + 1, self.requests.1 + u64::from(has_failed));
                }
            }
            if failed.is_empty() && self.recorder.acknowledged() >= enough {
                return Ok(());
            }
            ensure!(begun.elapsed() < TIMEOUT, "writes fail, or the stack does on {failed:?}");
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until all managers name the same leader, and returns its index.
    async fn wait_until_whole(&mut self) -> anyhow::Result<usize> {
        let begun = Instant::now();
        loop {
            let mut infos = Vec::new();
            for (index, client) in self.clients.iter().enumerate() {
                self.machines[index].keep_tunnel(&self.sockets[index])?;
                infos.extend(client.info().await);
            }
            let leads = |id: &str| infos.iter().all(|it| it.leader_node_id == id);
            let leader = infos.iter().position(|it| leads(&it.node_id));
            let leader = leader.filter(|_| infos.len() == self.clients.len());
            if leader.is_some() || begun.elapsed() > TIMEOUT {
                return leader
                    .with_context(|| format!("the managers have no common leader: {infos:?}"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Removes the services of this run, or of one that was interrupted.
    async fn remove_registers(&self) {
        for key in 0..LOAD.keys {
            let request = wire::RemoveServiceRequest { target: name_of(key), ..Default::default() };
            drop(self.clients[0].control().remove_service(request).await);
        }
    }
}
