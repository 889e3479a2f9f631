//! Runs managers of Docker's Swarm mode.

use crate::load::{Client, Operation};
use crate::peers::http::Http;
use crate::peers::{IMAGE, Machine, object_size};
use anyhow::Context;
use serde_json::{Value, json};
use tonic::Status;
use weft_rig::Rig;

/// The overlay network of all services.
const NETWORK: &str = "everywhere";

/// A swarm.
pub(crate) struct Swarm {
    /// Its members, managers first.
    pub(crate) machines: Vec<Machine>,
    /// ID of the image. Given a name, each node would ask a registry for it.
    image: String,
}

/// A client that creates configs: a transaction with one object, like those of Weft's clients.
pub(crate) struct SwarmClient {
    http: Http,
    size: usize,
}

impl Swarm {
    /// Starts a swarm of `count` managers.
    pub(crate) fn start(rig: &Rig, count: usize) -> anyhow::Result<Swarm> {
        let machines = Machine::start_all(rig, "swarm", count)?;
        let Machine { host, docker } = machines.first().context("no manager")?;
        docker.run(&["swarm", "init", "--advertise-addr", &host.addr().to_string()])?;
        let image = docker.run(&["image", "inspect", "--format", "{{.Id}}", IMAGE])?;
        let swarm = Swarm { machines, image: image.trim().to_owned() };
        let token = swarm.token("manager")?;
        for machine in swarm.machines.iter().skip(1) {
            swarm.join(machine, &token)?;
        }
        swarm.docker(&["network", "create", "-d", "overlay", NETWORK])?;
        Ok(swarm)
    }

    /// Runs a `docker` command on the first manager.
    pub(crate) fn docker(&self, args: &[&str]) -> anyhow::Result<String> {
        self.machines[0].docker.run(args)
    }

    /// The join token of a role, `manager` or `worker`.
    pub(crate) fn token(&self, role: &str) -> anyhow::Result<String> {
        Ok(self.docker(&["swarm", "join-token", "-q", role])?.trim().to_owned())
    }

    /// Joins a machine.
    pub(crate) fn join(&self, machine: &Machine, token: &str) -> anyhow::Result<()> {
        let own = machine.host.addr().to_string();
        let first = format!("{}:2377", self.machines[0].host.addr());
        let join = ["swarm", "join", "--advertise-addr", &own, "--token", token, &first];
        machine.docker.run(&join).map(drop)
    }

    /// Creates a service, without waiting for its tasks. It has no virtual IP, which would need
    /// IPVS, and not every kernel has that.
    pub(crate) fn create_service(
        &self,
        name: &str,
        options: &[&str],
        command: &[&str],
    ) -> anyhow::Result<()> {
        let create = ["service", "create", "--detach", "--no-resolve-image", "--name", name];
        let task = ["--endpoint-mode", "dnsrr", "--network", NETWORK, &self.image];
        self.docker(&[&create[..], options, &task, command].concat()).map(drop)
    }

    /// Creates clients, each with its own connection, spread over all managers.
    pub(crate) async fn clients(&self, count: usize) -> anyhow::Result<Vec<SwarmClient>> {
        let mut clients = Vec::with_capacity(count);
        for machine in self.machines.iter().cycle().take(count) {
            let http = Http::connect(&machine.docker.socket()).await?;
            clients.push(SwarmClient { http, size: object_size() });
        }
        Ok(clients)
    }
}

impl Client for SwarmClient {
    async fn call(&mut self, operation: Operation) -> Result<(), Status> {
        let response = match operation {
            Operation::Write => {
                let body = json!({
                    "Name": format!("bench-{:032x}", rand::random::<u128>()),
                    // Base64: three bytes of data for four of these.
                    "Data": "QUFB".repeat(self.size / 3),
                });
                self.http.call("POST", "/configs/create", &body).await
            }
            Operation::Read => self.http.call("GET", "/swarm", &Value::Null).await,
        };
        response.map(|_| ()).map_err(|error| Status::unknown(format!("{error:#}")))
    }
}
