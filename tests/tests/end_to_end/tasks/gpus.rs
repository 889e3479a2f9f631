//! GPUs through CDI, with ordinary devices in place of cards.
//!
//! Debian 12's engines have no CDI, so on them this checks that tasks are refused. `make engines`
//! checks what the tasks get.

use anyhow::{Context, ensure};
use serde_json::json;
use std::fs;
use std::ops::Range;
use std::path::Path;
use weft_rig::Host;
use weft_tests::{Cluster, Docker};

const STACK: &str = r#"
x-task: &task
  image: idle:1
  pull_policy: never
  stop_signal: SIGKILL
services:
  train:
    <<: *task
    environment: {RELEASE: "one"}
    deploy:
      replicas: 2
      resources: {reservations: {devices: [{driver: nvidia, count: 1, capabilities: [gpu]}]}}
  shared: {<<: *task, gpus: all}
  plain: *task
"#;

/// Describes each GPU by index and by UUID, and all of them together, as NVIDIA's tool does.
fn cdi_file(cards: Range<usize>) -> String {
    let node = |at: usize| json!({ "path": format!("/dev/gpu{at}"), "hostPath": "/dev/zero" });
    let device =
        |name: String, nodes| json!({ "name": name, "containerEdits": { "deviceNodes": nodes } });
    let named = |at: usize| {
        [(at - cards.start).to_string(), format!("GPU-{at}")]
            .map(|name| device(name, vec![node(at)]))
    };
    let all = device("all".to_owned(), cards.clone().map(node).collect());
    let devices: Vec<_> = cards.clone().flat_map(named).chain([all]).collect();
    json!({ "cdiVersion": "0.6.0", "kind": "nvidia.com/gpu", "devices": devices }).to_string()
}

fn version(engine: &Docker) -> anyhow::Result<Vec<u32>> {
    let version = engine.run(&["info", "--format", "{{.ServerVersion}}"])?;
    Ok(version.split('.').map_while(|part| part.parse().ok()).collect())
}

struct Trial {
    cluster: Cluster,
    engine: Docker,
}

impl Trial {
    /// Starts a manager without an engine, and a worker with two GPUs.
    fn start(
        name: &str,
        start_engine: impl Fn(&Cluster, &Host) -> anyhow::Result<Docker>,
    ) -> anyhow::Result<Self> {
        let cluster = Cluster::start(name, 1, 1)?.with_short_releases()?;
        let worker = &cluster.workers[0];
        worker.stop_daemon()?;
        worker.mount_private(&worker.dir().join("cdi"), Path::new("/etc/cdi"))?;
        fs::write(worker.dir().join("cdi/nvidia.json"), cdi_file(0..2))?;
        let engine = start_engine(&cluster, worker)?;
        engine.import("idle:1", &[], &["CMD [\"/bin/sleep\",\"1000\"]", "ENV PATH=/bin"])?;
        let trial = Trial { cluster, engine };
        trial.start_daemon(&[])?;
        Ok(trial)
    }

    fn worker(&self) -> &Host {
        &self.cluster.workers[0]
    }

    fn start_daemon(&self, flags: &[&str]) -> anyhow::Result<()> {
        let socket = self.engine.socket().display().to_string();
        self.worker().start_daemon_with(&[&["--container-engine", &socket], flags].concat())?;
        Ok(self.worker().wait_ready(self.cluster.timeout())?)
    }

    /// Runs a command that must succeed, and returns all that it printed.
    fn weft(&self, line: &str) -> anyhow::Result<String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let output = self.cluster.first_manager().weft(&words)?;
        ensure!(output.success(), "{line}: {}", output.combined());
        Ok(output.combined())
    }

    fn wait_for(&self, line: &str, text: &str) -> anyhow::Result<()> {
        let shown = || self.weft(line).ok().filter(|shown| shown.contains(text)).map(drop);
        self.cluster.wait(text, shown).with_context(|| self.weft(line).unwrap_or_default())
    }

    fn deploy(&self, text: &str) -> anyhow::Result<String> {
        let file = self.worker().dir().join("compose.yaml");
        fs::write(&file, text)?;
        self.weft(&format!("stack deploy -c {} ml", file.display()))
    }

    /// Lists the GPUs that each running container of a service can read from.
    fn readable(&self, service: &str) -> anyhow::Result<Vec<String>> {
        let script = "for at in 0 1 2; do busybox head -c1 /dev/gpu$at >/dev/null 2>&1 && printf $at; done; true";
        let containers = self.engine.run(&["ps", "-q", "--filter", &format!("name={service}")])?;
        let seen = containers.lines().map(|id| self.engine.run(&["exec", id, "sh", "-c", script]));
        let mut seen = seen.collect::<anyhow::Result<Vec<_>>>()?;
        seen.sort();
        Ok(seen)
    }

    fn run(self) -> anyhow::Result<()> {
        let create = "service create --image idle:1 --pull never --stop-signal SIGKILL";
        self.weft(&format!("{create} --detach --name three --gpus 3"))?;
        self.wait_for("service ps --no-trunc three", "1 without 3 GPUs in a CDI file")?;
        let with_cdi = if self.engine.is_podman() { vec![5, 4] } else { vec![25] };
        self.weft(&format!("{create} --detach --replicas 0 --name off --device a.com/gpu=0"))?;
        if version(&self.engine)? >= with_cdi {
            self.tasks_get_their_gpus(create)?;
        } else {
            self.weft(&format!("{create} --detach --name one --gpus 1"))?;
            self.wait_for("service ps --no-trunc one", "a GPU or a device with a CDI name needs")?;
            assert_eq!(self.readable("one")?, [""; 0]);
        }
        self.gpus_that_are_advertised_by_hand_are_only_counted()?;
        self.cluster.down()
    }

    fn tasks_get_their_gpus(&self, create: &str) -> anyhow::Result<()> {
        self.deploy(STACK)?;
        assert_eq!(self.readable("ml_train")?, ["0", "1"]);
        assert_eq!(self.readable("ml_shared")?, ["01"]);
        assert_eq!(self.readable("ml_plain")?, [""]);
        self.weft(&format!("{create} --name named --gpus device=GPU-1"))?;
        assert_eq!(self.readable("named")?, ["1"]);
        let listed = self.weft("run --like ml_train -- ls /dev/gpu0 /dev/gpu1")?;
        ensure!(listed.contains("/dev/gpu1"), "{listed}");

        // Neither a restart of the daemon nor an update hands a reserved GPU to another task.
        self.weft(&format!("{create} --detach --name late --gpus 1"))?;
        self.wait_for("service ps --no-trunc late", "1 lacks 1 GPU (none free)")?;
        self.worker().stop_daemon()?;
        self.start_daemon(&[])?;
        self.deploy(&STACK.replace("\"one\"", "\"two\""))?;
        assert_eq!(self.readable("ml_train")?, ["0", "1"]);
        assert_eq!(self.readable("late")?, [""; 0]);

        fs::write(self.worker().dir().join("cdi/nvidia.json"), cdi_file(0..3))?;
        self.cluster.wait_running("late", 1)?;
        assert_eq!(self.readable("late")?, ["2"]);
        self.weft("service update --gpus none late")?;
        assert_eq!(self.readable("late")?, [""]);

        // The first card drops out, so the index of the one that is free is that of a reserved one.
        fs::write(self.worker().dir().join("cdi/nvidia.json"), cdi_file(1..3))?;
        let inspect = format!("node inspect --pretty {}", self.worker().name());
        self.wait_for(&inspect, "GPU-2 or nvidia.com/gpu=1")?;
        self.weft("service update --gpus 1 late")?;
        assert_eq!(self.readable("late")?, ["2"]);
        self.weft(&format!("{create} --name by-name --device nvidia.com/gpu=GPU-1"))?;
        assert_eq!(self.readable("by-name")?, ["1"]);
        Ok(())
    }

    fn gpus_that_are_advertised_by_hand_are_only_counted(&self) -> anyhow::Result<()> {
        self.worker().stop_daemon()?;
        self.start_daemon(&["--generic-resource", "gpu=2"])?;
        self.wait_for(&format!("node inspect --pretty {}", self.worker().name()), " gpu=2")?;
        let told = self.deploy(&STACK.replace("gpus: all", "init: false"))?;
        ensure!(told.contains("train reserves the generic resource gpu"), "{told}");
        assert_eq!(self.readable("ml_train")?, ["", ""]);
        Ok(())
    }
}

#[test]
fn docker_gives_each_task_its_gpus_or_refuses_it() -> anyhow::Result<()> {
    let start = |cluster: &Cluster, worker: &Host| {
        let mut docker = Docker::start(&cluster.rig, worker)?;
        if (vec![25]..vec![28, 2]).contains(&version(&docker)?) {
            fs::write(
                docker.socket().with_file_name("daemon.json"),
                r#"{"features": {"cdi": true}}"#,
            )?;
            docker.restart(&cluster.rig)?;
        }
        Ok(docker)
    };
    Trial::start("gpus", start)?.run()
}

#[test]
fn podman_gives_each_task_its_gpus_or_refuses_it() -> anyhow::Result<()> {
    Trial::start("gpus-p", |cluster, worker| Docker::start_podman(&cluster.rig, worker))?.run()
}
