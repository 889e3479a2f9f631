//! P25: measures the start of a container, from `service create --image` to the first response on
//! its published port, in comparison to `docker run` on the same machine. Also measures the memory
//! overhead of a task.
//!
//! The image is already present. `docker run` uses the host network, which needs no setup.

use crate::data_plane::TestCluster;
use crate::metrics::p21_service_create::{first_response, timed};
use crate::options::Options;
use crate::peers::memory;
use crate::report::{Better, Measurement, Report};
use anyhow::Context;
use std::net::SocketAddr;
use std::{fs, thread};
use tokio::task::block_in_place;
use weft_rig::{DaemonState, Host};
use weft_tests::Docker;

const IMAGE: &str = "site:1";
const OUR_PORT: u16 = 8025;
const THEIR_PORT: u16 = 8026;
/// Number of tasks whose memory is measured, normally and in the smoke test.
const TASKS: usize = 20;
const FEW_TASKS: usize = 5;

struct Engine {
    cluster: TestCluster,
    docker: Docker,
}

/// Measures on the worker of a cluster with three managers.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let cluster = TestCluster::start(options, 3, 1)?;
    block_in_place(|| {
        let engine = Engine::start(cluster)?;
        // The first start warms up the caches.
        engine.service_create()?;
        engine.docker_run()?;
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..options.rounds {
            ours.push(engine.service_create()?);
            theirs.push(engine.docker_run()?);
        }
        let longer = ours.iter().zip(&theirs).map(|(ours, theirs)| ours - theirs).collect();
        let what = "`service create --image`, to the first response";
        let measurement = Measurement::new("P25", what, "ms", Better::Less, ours);
        report.add(measurement.compared_with("docker run", theirs));
        let measurement =
            Measurement::new("P25", "container start, overhead", "ms", Better::Less, longer);
        report.add(measurement.goal(300.0, 150.0));
        let tasks = if options.quick { FEW_TASKS } else { TASKS };
        let memory = engine.memory_per_task(tasks)?;
        let what = format!("memory overhead per task, {tasks} tasks");
        let measurement = Measurement::new("P25", what, "MB", Better::Less, vec![memory]);
        report.add(measurement.goal(4.0, 3.5));
        Ok(())
    })
}

impl Engine {
    fn start(cluster: TestCluster) -> anyhow::Result<Engine> {
        let worker = &cluster.inner.workers[0];
        let docker = Docker::start(&cluster.inner.rig, worker)?;
        let settings =
            ["ENV PATH=/bin", "CMD [\"httpd\", \"-f\", \"-p\", \"80\", \"-h\", \"/www\"]"];
        docker.import(IMAGE, &[("www/index.html", "here\n")], &settings)?;
        worker.stop_daemon()?;
        let socket = docker.socket().display().to_string();
        worker.start_daemon_with(&["--container-engine", &socket])?;
        worker.wait_ready(cluster.inner.timeout())?;
        Ok(Engine { cluster, docker })
    }

    fn worker(&self) -> &Host {
        &self.cluster.inner.workers[0]
    }

    /// Milliseconds from a command to the first response on a port of the worker.
    fn time_to_response(
        &self,
        port: u16,
        command: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<f64> {
        let client = &self.cluster.inner.client;
        let at = SocketAddr::from((self.worker().addr(), port));
        thread::scope(|scope| {
            let response = scope.spawn(|| client.netns().run(|| timed(|| first_response(at)))?);
            command()?;
            response.join().ok().context("the client panicked")?
        })
    }

    fn service_create(&self) -> anyhow::Result<f64> {
        let publish = format!("{OUR_PORT}:80");
        let create = ["service", "create", "-d", "--name", "new", "--publish", &publish];
        let create =
            [&create[..], &["--image", IMAGE, "--pull", "never", "--stop-signal", "KILL"]].concat();
        let first_manager = self.cluster.first_manager();
        let answered =
            self.time_to_response(OUR_PORT, || Ok(first_manager.weft_ok(&create).map(drop)?))?;
        self.remove_service()?;
        Ok(answered)
    }

    fn remove_service(&self) -> anyhow::Result<()> {
        self.cluster.first_manager().weft_ok(&["service", "rm", "new"])?;
        let gone = || self.docker.run(&["ps", "-aq"]).ok()?.is_empty().then_some(());
        self.cluster.inner.wait("all containers to stop", gone)
    }

    fn docker_run(&self) -> anyhow::Result<f64> {
        let port = THEIR_PORT.to_string();
        let run = ["run", "-d", "--name", "new", "--network", "host", IMAGE];
        let serve = ["httpd", "-f", "-p", &port, "-h", "/www"];
        let run = [&run[..], &serve].concat();
        let answered = self.time_to_response(THEIR_PORT, || self.docker.run(&run).map(drop))?;
        self.docker.run(&["rm", "-f", "new"])?;
        Ok(answered)
    }

    /// Megabytes by which the engine, its helpers and the daemon of the worker grow for each task.
    fn memory_per_task(&self, tasks: usize) -> anyhow::Result<f64> {
        let before = self.memory()?;
        let replicas = tasks.to_string();
        let create = ["service", "create", "--name", "new", "--replicas", &replicas];
        let create =
            [&create[..], &["--image", IMAGE, "--pull", "never", "--stop-signal", "KILL"]].concat();
        self.cluster.first_manager().weft_ok(&create)?;
        self.cluster.inner.wait_running("new", tasks)?;
        let after = self.memory()?;
        self.remove_service()?;
        Ok((after - before) / f64::from(u32::try_from(tasks)?))
    }

    fn memory(&self) -> anyhow::Result<f64> {
        let DaemonState::Running(daemon) = self.worker().daemon() else {
            anyhow::bail!("the daemon does not run");
        };
        // All processes of the engine have its directory in their command line; those in its
        // containers do not.
        let socket = self.docker.socket();
        let dir =
            socket.parent().context("a socket without a directory")?.as_os_str().as_encoded_bytes();
        let names_it = |pid: &i32| {
            let args = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            args.windows(dir.len()).any(|part| part == dir)
        };
        let sizes: anyhow::Result<Vec<u64>> = fs::read_dir("/proc")?
            .filter_map(|one| one.ok()?.file_name().to_str()?.parse().ok())
            .filter(names_it)
            .chain([daemon.pid])
            .map(|pid| Ok(memory(pid)?.proportional))
            .collect();
        let bytes: u64 = sizes?.into_iter().sum();
        Ok(f64::from(u32::try_from(bytes / 1000)?) / 1000.0)
    }
}
