//! Nomad's side: Docker's bridge, without ports, names or TLS.

use super::{MANAGERS, NODES, System, WRITE_TIMEOUT};
use crate::peers::{IMAGE, Machine, TIMEOUT};
use anyhow::{Context, ensure};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use weft_rig::{HOST_LINK, Host, Rig, cgroup};

const AGENT: &str = include_str!("agent.hcl");
const JOB: &str = include_str!("job.hcl");
const LOG: &str = "nomad.log";
/// What Nomad creates at the root of a hierarchy of cgroup v1 and v2, where the rig does not look.
const CGROUPS: [&str; 2] = ["nomad", "nomad.slice"];

struct Nomad {
    machines: Vec<Machine>,
    agents: Vec<Child>,
    /// Those of [`CGROUPS`] that did not exist before.
    cgroups: Vec<PathBuf>,
}

pub(super) fn start(rig: &Rig) -> anyhow::Result<Box<dyn System>> {
    let machines = Machine::start_all(rig, "nomad", NODES)?;
    let servers: Vec<String> =
        machines.iter().take(MANAGERS).map(|machine| machine.host.addr().to_string()).collect();
    let cgroups = cgroup::hierarchies()?
        .iter()
        .flat_map(|root| CGROUPS.map(|name| root.join(name)))
        .filter(|dir| !dir.exists())
        .collect();
    let mut nomad = Nomad { machines, agents: Vec::new(), cgroups };
    for machine in &nomad.machines {
        nomad.agents.push(spawn(machine, &servers)?);
    }
    let log = || fs::read_to_string(nomad.machines[0].host.dir().join(LOG)).unwrap_or_default();
    let all_ready = || (nomad.ready_nodes()? == NODES).then_some(());
    rig.wait_for("all nodes of Nomad", TIMEOUT, all_ready).with_context(log)?;
    Ok(Box::new(nomad))
}

fn spawn(machine: &Machine, servers: &[String]) -> anyhow::Result<Child> {
    let host = &machine.host;
    let addr = host.addr().to_string();
    let config = AGENT
        .replace("ADDRESS", &addr)
        .replace("IS_SERVER", &servers.contains(&addr).to_string())
        .replace("SERVERS", &json!(servers).to_string())
        .replace("LINK", HOST_LINK)
        .replace("SOCKET", &machine.docker.socket().display().to_string())
        .replace("DATA_DIR", &host.state_dir().display().to_string());
    let file = host.dir().join("agent.hcl");
    fs::write(&file, config)?;
    let log = fs::File::create(host.dir().join(LOG))?;
    let mut agent = command(host, &["agent", "-config"]);
    agent.arg(file).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    host.spawn(&mut agent)?.context("start nomad")
}

/// Prepares a command without the caller's environment, which may name a real Nomad, Consul or Vault.
fn command(host: &Host, args: &[&str]) -> Command {
    let mut command = Command::new("nomad");
    command
        .args(args)
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap_or_default())
        .env("HOME", host.dir())
        .env("TMPDIR", host.dir());
    command
}

impl Nomad {
    /// Runs a command against the agent of a manager.
    fn run(&self, manager: usize, limit: Duration, args: &[&str]) -> anyhow::Result<String> {
        let host = &self.machines[manager].host;
        let output = host.run_within(limit, command(host, args))?;
        ensure!(output.success(), "nomad {args:?}: {}", output.combined());
        Ok(output.stdout)
    }

    fn ready_nodes(&self) -> Option<usize> {
        let listed = self.run(0, TIMEOUT, &["node", "status", "-json"]).ok()?;
        let nodes: Vec<Value> = serde_json::from_str(&listed).ok()?;
        let is_ready = |node: &&Value| {
            node["Status"] == "ready" && node["Drivers"]["docker"]["Healthy"] == true
        };
        Some(nodes.iter().filter(is_ready).count())
    }

    fn submit(&self, replicas: usize, revision: u8) -> anyhow::Result<()> {
        let file = self.machines[0].host.dir().join("job.hcl").display().to_string();
        fs::write(&file, JOB)?;
        let image = format!("-var=image={IMAGE}");
        let replicas = format!("-var=replicas={replicas}");
        let revision = format!("-var=revision={revision}");
        let args = ["job", "run", "-detach", &image, &replicas, &revision, &file];
        self.run(0, TIMEOUT, &args).map(drop)
    }
}

impl System for Nomad {
    fn machines(&self) -> &[Machine] {
        &self.machines
    }

    fn deploy(&self, replicas: usize) -> anyhow::Result<()> {
        self.submit(replicas, 1)
    }

    fn update(&self, replicas: usize) -> anyhow::Result<()> {
        self.submit(replicas, 2)
    }

    fn find_leader(&self) -> anyhow::Result<usize> {
        // Its JSON lacks the column "Leader".
        let members = self.run(0, TIMEOUT, &["server", "members"])?;
        let row = members.lines().find(|row| row.contains(" true ")).unwrap_or_default();
        let leads = |machine: &Machine| row.starts_with(machine.host.name());
        self.machines.iter().position(leads).with_context(|| format!("no leader in {members}"))
    }

    fn kill_manager(&mut self, manager: usize) -> anyhow::Result<()> {
        Ok(self.agents[manager].kill()?)
    }

    fn write(&self, manager: usize, name: &str, file: &str) -> anyhow::Result<()> {
        let item = format!("value={}", fs::read_to_string(file)?);
        self.run(manager, WRITE_TIMEOUT, &["var", "put", "-force", name, &item]).map(drop)
    }
}

impl Drop for Nomad {
    fn drop(&mut self) {
        for agent in &mut self.agents {
            drop(agent.kill().and_then(|()| agent.wait()));
        }
        for dir in &self.cgroups {
            if let Err(error) = cgroup::remove(dir) {
                eprintln!("cannot remove {}: {error}", dir.display());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_looks_for_no_cloud_consul_vault_or_update() {
        let settings: Vec<String> =
            AGENT.lines().map(|line| line.replace([' ', '"'], "")).collect();
        for wanted in [
            "disable_update_check=true",
            "auto_advertise=false",
            "server_auto_join=false",
            "client_auto_join=false",
            "fingerprint.denylist=env_aws,env_gce,env_azure,env_digitalocean,consul,vault",
        ] {
            assert!(settings.iter().any(|setting| setting == wanted), "{wanted}");
        }
    }
}
