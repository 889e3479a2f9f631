//! `weft node add`.
//!
//! Each step first looks at what a machine has, so a second run finishes an interrupted one.

mod address;
mod cluster;
mod join;
mod plan;
mod ports;
mod verify;

use crate::cli_context::CliContext;
use crate::command::cluster::acme_settings::AcmeArgs;
use crate::command::node::add::address::Network;
use crate::command::node::add::cluster::{Cluster, Target};
use crate::command::node::add::join::{Candidate, Joined};
use crate::command::node::add::plan::{Members, Plan};
use crate::command::node::machines::machine::Machine;
use crate::command::node::machines::progress::Progress;
use crate::command::node::machines::release::{Release, ReleaseArgs};
use crate::command::node::machines::until_interrupted;
use crate::private_dir::PrivateDir;
use crate::render::node as render;
use crate::{multi_target, output};
use anyhow::anyhow;
use clap::Args;
use futures::future::join_all;
use indicatif::MultiProgress;
use std::path::Path;
use weft_client::ssh::Destination;
use weft_proto::Role;

/// Options of `weft node add`.
#[derive(Debug, Args)]
#[command(
    after_help = "The machines join the cluster of the current context. Without one, or with a new \
         name for --context, the first machine creates a cluster, which becomes the current \
         context. A second run only does what is left.\n\nExample:\n  weft node add root@192.0.2.1 \
         root@192.0.2.2 ubuntu@192.0.2.3"
)]
pub(crate) struct AddArgs {
    /// Machines, as [USER@]HOST[:PORT]; the user is root, or may run sudo without a password
    #[arg(required = true, value_name = "DESTINATION")]
    destinations: Vec<Destination>,
    /// Role of the new nodes: worker or manager [default: manager until there are three]
    #[arg(long, value_name = "ROLE")]
    role: Option<Role>,
    /// Network or interface through which the nodes reach each other [default: the address that SSH
    /// reached]
    #[arg(long, value_name = "CIDR|INTERFACE")]
    advertise_addr: Option<Network>,
    /// Do not install or start a container engine
    #[arg(long)]
    no_engine: bool,
    #[command(flatten)]
    release: ReleaseArgs,
    #[command(flatten)]
    acme: AcmeArgs,
}

pub(super) async fn run(context: &CliContext, args: &AddArgs) -> anyhow::Result<()> {
    args.acme.read_root()?;
    let dir = PrivateDir::create()?;
    let mut run = Run { context, args, added: Vec::new(), failures: Vec::new() };
    until_interrupted(async {
        let finished = run.add_all(dir.path()).await;
        multi_target::both(multi_target::all(run.failures), finished)
    })
    .await
}

/// The state of one invocation. A machine that fails is recorded, and the others continue.
struct Run<'a> {
    context: &'a CliContext,
    args: &'a AddArgs,
    /// The given machines that are members by now.
    added: Vec<Machine>,
    failures: Vec<String>,
}

impl Run<'_> {
    async fn add_all(&mut self, dir: &Path) -> anyhow::Result<()> {
        let target = Target::find(self.context).await?;
        let given = self.log_in(dir).await;
        if given.is_empty() {
            return Ok(());
        }
        let known = self.log_in_to_known(&target, dir).await;
        let all: Vec<&Machine> = known.iter().chain(&given).collect();
        let mut cluster = Cluster::open(self.context, &target, &all).await?;
        let members = match &cluster {
            Some(cluster) => cluster.members().await?,
            None => Members::default(),
        };

        let candidates = self.plan(given, &members);
        let release = Release::new(&self.args.release, dir);
        let installing = candidates.into_iter().map(async |candidate| {
            let installed = candidate.install(&release).await;
            if installed.is_err() {
                candidate.progress.step("failed");
            }
            (candidate, installed)
        });
        for (mut candidate, installed) in join_all(installing).await {
            let joined = match installed {
                Ok(()) => self.join(&mut candidate, &target, &mut cluster).await,
                Err(error) => Err(error),
            };
            match joined {
                Ok(()) => self.added.push(candidate.machine),
                Err(error) => self.fail(candidate.machine.destination(), &error),
            }
        }
        match cluster {
            Some(mut cluster) if !self.added.is_empty() => {
                self.finish(&mut cluster, &known).await?;
                if let Target::New(name) = &target {
                    eprintln!("The cluster is now the current context, {name}");
                }
                Ok(())
            }
            Some(_) | None => Ok(()),
        }
    }

    fn fail(&mut self, destination: &Destination, error: &anyhow::Error) {
        self.failures.push(format!("{destination}: {error:#}"));
    }

    async fn log_in(&mut self, dir: &Path) -> Vec<Machine> {
        let mut machines: Vec<Machine> = Vec::new();
        for destination in &self.args.destinations {
            let opened = Machine::open(destination, dir).await.and_then(|machine| {
                match machines.iter().find(|it| it.facts.identity == machine.facts.identity) {
                    Some(same) => Err(anyhow!("it is the same machine as {}", same.destination())),
                    None => Ok(machine),
                }
            });
            match opened {
                Ok(machine) => machines.push(machine),
                Err(error) => self.fail(destination, &error),
            }
        }
        machines
    }

    /// Logs in to the other machines of the context, to reach the cluster and to check the ports.
    async fn log_in_to_known(&self, target: &Target, dir: &Path) -> Vec<Machine> {
        let mut machines = Vec::new();
        for known in target.destinations().iter().filter(|it| !self.args.destinations.contains(it))
        {
            match Machine::open(known, dir).await {
                Ok(machine) => machines.push(machine),
                Err(error) => eprintln!("Warning: {known}: {error:#}"),
            }
        }
        machines
    }

    /// Returns the machines that are going to join.
    fn plan(&mut self, given: Vec<Machine>, members: &Members) -> Vec<Candidate> {
        let screen = self.context.terminal.is_some().then(MultiProgress::new);
        let mut candidates: Vec<Candidate> = Vec::new();
        for machine in given {
            let earlier: Vec<&str> =
                candidates.iter().map(|other| other.machine.facts.hostname.as_str()).collect();
            let progress = Progress::new(machine.destination(), screen.as_ref());
            let network = self.args.advertise_addr.as_ref();
            let reached = machine.session.reached.map(|addr| addr.ip());
            let addr = address::advertised(&machine.facts, reached, network);
            match (plan::plan(&machine.facts, members, &earlier, !self.args.no_engine), addr) {
                (Ok(Plan::Nothing), _) => {
                    progress.note("already a member");
                    self.added.push(machine);
                }
                (Ok(Plan::Join { engine: needs_engine, weft: needs_weft }), Ok(addr)) => {
                    candidates.push(Candidate {
                        machine,
                        progress,
                        addr,
                        is_chosen: network.is_some(),
                        needs_engine,
                        needs_weft,
                    });
                }
                (Err(error), _) | (_, Err(error)) => self.fail(machine.destination(), &error),
            }
        }
        candidates
    }

    /// Joins the cluster, or creates it if there is none yet.
    async fn join(
        &mut self,
        candidate: &mut Candidate,
        target: &Target,
        cluster: &mut Option<Cluster>,
    ) -> anyhow::Result<()> {
        match (cluster.as_mut(), target) {
            (Some(cluster), _) => {
                let Joined { role, problem } = candidate.join(cluster, self.args.role).await?;
                cluster.remember(self.context, &candidate.machine)?;
                candidate.progress.note(&format!("joined as a {role}"));
                if let Some(problem) = problem {
                    self.fail(candidate.machine.destination(), &problem);
                }
            }
            // If the context exists, an earlier machine created the cluster and then fell silent.
            (None, Target::New(name)) if !self.context.contexts()?.exists(name) => {
                candidate.init().await?;
                *cluster = Some(Cluster::adopt(self.context, name, &candidate.machine).await?);
                candidate.progress.note("created the cluster");
            }
            (None, _) => return Err(anyhow!("cannot join: the cluster does not answer")),
        }
        Ok(())
    }

    async fn finish(&mut self, cluster: &mut Cluster, known: &[Machine]) -> anyhow::Result<()> {
        // A second name of a machine would only double the wait when it is down.
        let is_known = |machine: &Machine| {
            known.iter().any(|it| it.facts.node_id() == machine.facts.node_id())
        };
        for machine in self.added.iter().filter(|machine| !is_known(machine)) {
            cluster.remember(self.context, machine)?;
        }
        if self.args.acme.is_given() {
            self.args.acme.ensure(self.context, &cluster.client).await?;
        }
        self.failures
            .extend(verify::problems(cluster, &self.added, known, !self.args.no_engine).await?);
        let nodes = cluster.nodes().await?;
        let rows = render::rows(&nodes.all, &nodes.managers, &nodes.own);
        output::text(&render::table(&rows, &nodes.managers))
    }
}
