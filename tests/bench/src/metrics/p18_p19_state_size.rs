//! P18 and P19: measures memory usage and restart time by the size of the state, with one manager
//! and one member of etcd.
//!
//! The state consists of tasks that no node can run, so that nothing but the state grows. etcd has
//! as many values, each as large as a task's record.

use crate::comparison::rig;
use crate::load::{Client, Operation};
use crate::options::{Metric, Options};
use crate::peers::program::ETCD;
use crate::peers::{Etcd, Group, TIMEOUT, Weft, memory};
use crate::report::{Better, Measurement, Report};
use crate::stats::{growth, interleaved, to_f64};
use anyhow::Context;
use prost::Message;
use std::time::Duration;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};
use weft_proto::wire;
use weft_rig::{Host, Rig};

/// Time for memory and snapshots to settle after a burst of changes.
const SETTLE: Duration = Duration::from_secs(3);
/// Tasks of one service.
const REPLICAS: usize = 1_000;
/// Clients that fill etcd.
const FILLERS: usize = 64;
/// Bytes in a megabyte.
const MB: f64 = 1048576.0;

struct Testbed {
    weft: Weft,
    etcd: Option<Etcd>,
    tasks: usize,
    services: usize,
    _rig: Rig,
}

/// Measures both metrics, or the selected one.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let rig = block_in_place(|| rig(options))?;
    let weft = block_in_place(|| Weft::start(&rig, 1)).context("start Weft")?;
    let agent = block_in_place(|| worker(&rig, &weft)).context("start a worker")?;
    let size = task_size(&weft).await?;
    let etcd = if options.no_peers {
        None
    } else {
        Some(Etcd::start(&rig, 1, size).await.context("start etcd")?)
    };
    let mut testbed = Testbed { weft, etcd, tasks: 0, services: 0, _rig: rig };
    sleep(SETTLE).await;
    let empty = testbed.memory()?;
    if options.wants(Metric::P18) {
        let measurement = Measurement::new(
            "P18",
            "memory of a manager, empty",
            "MB",
            Better::Less,
            vec![empty.0],
        );
        report.add(measurement.goal(40.0, 25.0));
        let measurement = Measurement::new(
            "P18",
            "memory of a manager, empty",
            "MB",
            Better::Less,
            vec![empty.0],
        );
        report.add(measurement.compared_with(ETCD.label(), empty.1.into_iter().collect()));
        let used = mb(Weft::pid(&agent)?)?;
        let measurement =
            Measurement::new("P18", "memory of an agent, idle", "MB", Better::Less, vec![used]);
        report.add(measurement.goal(20.0, 12.0));
    }
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for &tasks in &options.state {
        if !testbed.grow(tasks, options).await? {
            report.note(format!(
                "P18, P19: {tasks} tasks were not created within {} s; larger sizes are not \
                 measured",
                options.ceiling
            ));
            break;
        }
        if options.wants(Metric::P18) {
            let now = testbed.memory()?;
            let each = |used: f64, empty: f64| (used - empty) * MB / to_f64(tasks) / 1024.0;
            let weft = each(now.0, empty.0);
            let what = format!("memory of a manager per task, {tasks} tasks");
            let mut measurement = Measurement::new("P18", what, "KiB", Better::Less, vec![weft]);
            ours.push((to_f64(tasks), now.0 - empty.0));
            if let (Some(used), Some(empty)) = (now.1, empty.1) {
                theirs.push((to_f64(tasks), used - empty));
                measurement = measurement.compared_with(ETCD.label(), vec![each(used, empty)]);
            } else {
                measurement = measurement.goal(4.0, 1.0);
            }
            report.add(measurement);
        }
        if options.wants(Metric::P19) {
            testbed.restarts(tasks, options, report).await?;
        }
    }
    for (name, points) in [("a manager", ours), (ETCD.name, theirs)] {
        if let Some(slope) = growth(&points) {
            report.note(format!(
                "P18: the memory of {name} above its empty baseline grows with the number of \
                 tasks with a log-log slope of {slope:.2} (1 is proportional); goal: 4 / 1 KiB \
                 per task at 100,000"
            ));
        }
    }
    Ok(())
}

impl Testbed {
    /// Current memory usage of both sides, in megabytes.
    fn memory(&self) -> anyhow::Result<(f64, Option<f64>)> {
        let theirs = self.etcd.as_ref().map(|etcd| mb(etcd.pid(0)?)).transpose()?;
        Ok((mb(Weft::pid(self.weft.manager(0)?)?)?, theirs))
    }

    /// Fills both sides; `false` on timeout.
    async fn grow(&mut self, tasks: usize, options: &Options) -> anyhow::Result<bool> {
        let deadline = Instant::now() + Duration::from_secs(options.ceiling);
        let mut control = self.weft.control(0).await?;
        let from = self.tasks;
        while self.tasks < tasks {
            let some = (tasks - self.tasks).min(REPLICAS);
            let spec = unschedulable_service(self.services, some);
            let name = spec.name.clone();
            let spec = Some(spec);
            control
                .create_service(wire::CreateServiceRequest { spec, ..Default::default() })
                .await?;
            self.tasks += some;
            self.services += 1;
            loop {
                let service = name.clone();
                let request = wire::ListTasksRequest { service, ..Default::default() };
                let found = control.list_tasks(request).await?.into_inner().tasks;
                let reported = |task: &wire::Task| {
                    task.status.as_ref().is_some_and(|status| status.message.contains("no"))
                };
                if found.len() == some && found.iter().all(reported) {
                    break;
                }
                if Instant::now() > deadline {
                    return Ok(false);
                }
                sleep(Duration::from_millis(50)).await;
            }
        }
        if let Some(etcd) = &self.etcd {
            etcd.fill(from, tasks, FILLERS).await?;
        }
        sleep(SETTLE).await;
        Ok(true)
    }

    /// Kills and restarts both sides in alternating rounds.
    async fn restarts(
        &self,
        tasks: usize,
        options: &Options,
        report: &mut Report,
    ) -> anyhow::Result<()> {
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for our_turn in interleaved(options.rounds.div_ceil(2)) {
            if our_turn {
                ours.push(restart(&self.weft).await.context("restart of Weft")?);
            } else if let Some(etcd) = &self.etcd {
                theirs.push(restart(etcd).await.context("restart of etcd")?);
            }
        }
        let what = format!("cold start with {tasks} tasks, to the first read");
        let measurement = Measurement::new("P19", what, "ms", Better::Less, ours);
        report.add(measurement.compared_with(ETCD.label(), theirs).goal(0.5, 0.25));
        Ok(())
    }
}

/// Time from the start of the process to its first linearizable read, in milliseconds. The files
/// are still in the page cache.
async fn restart<G: Group>(group: &G) -> anyhow::Result<f64> {
    group.kill(0)?;
    group.wait_exited(0)?;
    let start = Instant::now();
    group.restart(0).await?;
    let mut clients = group.clients(1).await?;
    let client = clients.first_mut().context("no client")?;
    client.call(Operation::Read).await?;
    Ok(start.elapsed().as_secs_f64() * 1e3)
}

fn mb(pid: i32) -> anyhow::Result<f64> {
    #[expect(clippy::cast_precision_loss, reason = "memory is far below 2^52 bytes")]
    Ok(memory(pid)?.proportional as f64 / MB)
}

fn worker(rig: &Rig, weft: &Weft) -> anyhow::Result<Host> {
    let host = rig.host("worker")?;
    host.start_daemon()?;
    host.wait_ready(TIMEOUT)?;
    weft.join(&host, "worker")?;
    Ok(host)
}

/// A service whose tasks cannot be scheduled on any node.
fn unschedulable_service(number: usize, replicas: usize) -> wire::ServiceSpec {
    wire::ServiceSpec {
        name: format!("nowhere-{number}"),
        task: Some(wire::TaskSpec {
            runtime: wire::Runtime::Process.into(),
            command: vec!["sleep".to_owned(), "infinity".to_owned()],
            env: vec!["MODE=benchmark".to_owned()],
            constraints: vec!["node.labels.place==nowhere".to_owned()],
            ..Default::default()
        }),
        replicated: Some(wire::ReplicatedMode {
            replicas: u32::try_from(replicas).unwrap_or(u32::MAX),
        }),
        ..Default::default()
    }
}

/// Size of a task's record in bytes, measured by creating one.
async fn task_size(weft: &Weft) -> anyhow::Result<usize> {
    let mut control = weft.control(0).await?;
    let spec = Some(wire::ServiceSpec { name: "sample".to_owned(), ..unschedulable_service(0, 1) });
    let request = wire::CreateServiceRequest { spec, ..Default::default() };
    control.create_service(request).await?;
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let tasks = control.list_tasks(wire::ListTasksRequest::default()).await?;
        if let Some(task) = tasks.into_inner().tasks.first() {
            return Ok(task.encoded_len());
        }
        anyhow::ensure!(Instant::now() < deadline, "no task was created");
        sleep(Duration::from_millis(20)).await;
    }
}
