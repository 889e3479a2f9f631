//! P29: measures the way of a changed top layer from a workstation into a running task, in
//! comparison to `docker push` to a registry.
//!
//! `weft image push` has to export the whole image, so the peer's time includes a `docker save`.

use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::report::{Better, Measurement, Report};
use anyhow::{Context, ensure};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::Instant;
use std::{fs, io, thread};
use tokio::task::block_in_place;
use weft_rig::Host;
use weft_tests::{Cluster, Docker, ImageRegistry, Workstation};

const DOCKERFILE: &str = "FROM scratch\nCOPY busybox base /\nCOPY top /\n\
    STOPSIGNAL SIGKILL\nCMD [\"/busybox\", \"sleep\", \"999\"]\n";
/// Megabytes of the unchanged layer, normally and in the smoke test, and of the changed one.
const BASE_MB: u32 = 200;
const SMALL_BASE_MB: u32 = 1;
const TOP_MB: u32 = 2;

struct Laptop<'a> {
    station: Workstation<'a>,
    docker: Docker,
}

/// Measures with three managers, and a worker that also runs the registry.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let cluster = TestCluster::start(options, 3, 1)?;
    block_in_place(|| {
        let (cluster, worker) = (&cluster.inner, &cluster.inner.workers[0]);
        let engine = Docker::start(&cluster.rig, worker)?;
        worker.stop_daemon()?;
        worker
            .start_daemon_with(&["--container-engine", &engine.socket().display().to_string()])?;
        worker.wait_ready(cluster.timeout())?;
        let _registry = ImageRegistry::start(&cluster.rig, worker)?;
        let laptop = Laptop::start(cluster, if options.quick { SMALL_BASE_MB } else { BASE_MB })?;

        let (mut ours, mut theirs, mut saves) = (Vec::new(), Vec::new(), Vec::new());
        for round in 0..=options.rounds {
            let pushed = laptop.build(&format!("app:{round}"))?;
            let engine = laptop.station.path("docker").display().to_string();
            let direct = timed(|| {
                laptop.station.ok(&["image", "push", &pushed, "--engine", &engine])?;
                laptop.deploy("ours", &pushed, round)
            })?;
            let pushed = laptop.build(&format!("{}/app:{round}", ImageRegistry::ADDR))?;
            let archive = laptop.station.path("saved.tar").display().to_string();
            let save = timed(|| laptop.docker.run(&["save", "-o", &archive, &pushed]).map(drop))?;
            fs::remove_file(archive)?;
            let registry = timed(|| {
                laptop.docker.run(&["push", &pushed])?;
                laptop.deploy("theirs", &pushed, round)
            })?;
            // The first round sends the base layer.
            if round > 0 {
                ours.push(direct);
                theirs.push(registry + save);
                saves.push(save);
            }
        }
        let what = "`image push` of a changed top layer, and `service update`";
        let measurement = Measurement::new("P29", what, "ms", Better::Less, ours);
        report.add(measurement.compared_with("docker push, service update, docker save", theirs));
        report.add(Measurement::new("P29", "`docker save` alone", "ms", Better::Less, saves));
        Ok(())
    })
}

fn timed(work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<f64> {
    let start = Instant::now();
    work()?;
    Ok(start.elapsed().as_secs_f64() * 1000.0)
}

impl<'a> Laptop<'a> {
    fn start(cluster: &'a Cluster, base_megabytes: u32) -> anyhow::Result<Self> {
        let station = Workstation::new(&cluster.client)?;
        station.add_user(cluster, "ada", &["--role", "operator"])?;
        let laptop = Laptop { station, docker: Docker::start(&cluster.rig, &cluster.client)? };
        forward_to_registry(&cluster.client, cluster.workers[0].clone())?;
        let (user, password) = (ImageRegistry::USER, ImageRegistry::password(0));
        laptop.docker.run(&["login", "-u", user, "-p", password, ImageRegistry::ADDR])?;
        ImageRegistry::log_in(cluster.first_manager())?;
        laptop.sh(&format!(
            "printf '#!/bin/sh\\nexec docker -H unix://{} \"$@\"\\n' >docker; chmod +x docker; mkdir app
            cp /bin/busybox app; head -c {base_megabytes}M /dev/urandom >app/base",
            laptop.docker.socket().display()
        ))?;
        fs::write(laptop.station.path("app/Dockerfile"), DOCKERFILE)?;
        Ok(laptop)
    }

    fn sh(&self, script: &str) -> anyhow::Result<()> {
        let script = format!("set -e; cd '{}'; {script}", self.station.path("").display());
        let output = self.station.host.sh(&["sh", "-c", &script])?;
        ensure!(output.success(), "{}", output.combined());
        Ok(())
    }

    /// Builds the image with a new top layer.
    fn build(&self, name: &str) -> anyhow::Result<String> {
        self.sh(&format!(
            "head -c {TOP_MB}M /dev/urandom >app/top; ./docker build -q -t {name} app; sync"
        ))?;
        Ok(name.to_owned())
    }

    /// Returns once the service's task runs the image.
    fn deploy(&self, service: &str, image: &str, round: usize) -> anyhow::Result<()> {
        let command: &[&str] = match round {
            0 => &["service", "create", "--update-monitor", "0s", "--name", service],
            _ => &["service", "update", service],
        };
        self.station.ok(&[command, &["--image", image]].concat()).map(drop)
    }
}

/// Gives the registry the same address on the workstation, since engines need TLS for any other.
fn forward_to_registry(from: &Host, to: Host) -> anyhow::Result<()> {
    let listener = from.netns().run(|| TcpListener::bind(ImageRegistry::ADDR))??;
    let relay = move |client: TcpStream| {
        let server =
            to.netns().run(|| TcpStream::connect(ImageRegistry::ADDR))?.context("no registry")?;
        for (mut from, mut to) in [(client.try_clone()?, server.try_clone()?), (server, client)] {
            to.set_nodelay(true)?;
            thread::spawn(move || {
                io::copy(&mut from, &mut to).and_then(|_| to.shutdown(Shutdown::Write))
            });
        }
        anyhow::Ok(())
    };
    thread::spawn(move || listener.incoming().flatten().try_for_each(relay));
    Ok(())
}
