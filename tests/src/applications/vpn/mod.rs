//! Runs the VPN clients and servers of `tests/vpn` under Docker Compose or on Weft, and compares
//! each of their connections with the recorded one under Docker.

mod call;
mod case;
mod engine;
mod observe;
mod outside;
mod site;
mod table;

use super::{Images, Orchestrator};
use crate::Machines;
pub use case::VpnCase;
use observe::{Observer, Tunnel};
use site::Site;
use std::fs;
use table::Table;

/// The recipe of the one image that all containers have.
const RECIPE: &str = "vpn-tools";

/// Cases that run together.
#[derive(Debug)]
pub struct VpnJudge {
    cases: Vec<VpnCase>,
    images: Images,
}

impl VpnJudge {
    /// Builds the image, unless the cache has it.
    pub fn new(cases: Vec<VpnCase>) -> anyhow::Result<Self> {
        Ok(VpnJudge { cases, images: Images::from_recipes([RECIPE])? })
    }

    /// Records what happens under an orchestrator as the right outcomes.
    pub fn record(&self, judge: &Orchestrator) -> anyhow::Result<()> {
        let site = Site::start(judge, &Machines::Namespaces, &self.images, &self.cases)?;
        site.for_each(&self.cases, |case| {
            site.set_up(case)?;
            let observer = Observer { site: &site, case, expected: None };
            let mut table = observer.observe(Tunnel::Up)?;
            site.take_tunnel_down(case)?;
            table.rows.extend(observer.observe(Tunnel::Down)?.rows);
            Ok(fs::write(case.record_file(), table.to_string())?)
        })?;
        site.down()
    }

    /// Returns a line for each outcome that differs from the recorded one.
    pub fn differences(
        &self,
        orchestrator: &Orchestrator,
        machines: &Machines,
    ) -> anyhow::Result<Vec<String>> {
        let records = self.cases.iter().map(|case| Table::read(&case.record_file()));
        let records: Vec<Table> = records.collect::<anyhow::Result<_>>()?;
        let site = Site::start(orchestrator, machines, &self.images, &self.cases)?;
        let mut differences = Vec::new();
        let mut running = Vec::new();
        let started = site.for_each(&self.cases, |case| Ok(site.set_up(case)))?;
        for ((case, record), started) in self.cases.iter().zip(&records).zip(started) {
            match started {
                Ok(()) => running.push(Observer { site: &site, case, expected: Some(record) }),
                Err(error) => differences.push(format!("{}: does not start: {error:#}", case.name)),
            }
        }
        for tunnel in [Tunnel::Up, Tunnel::Down] {
            if tunnel == Tunnel::Down {
                site.for_each(&running, |observer| site.take_tunnel_down(observer.case))?;
            }
            let compare = |when: &str| {
                let found = site.for_each(&running, |it| Ok(it.differences(tunnel, when)))?;
                anyhow::Ok(found.concat())
            };
            differences.extend(compare("")?);
            if site.is_weft() {
                site.restart_daemons()?;
                if let Err(error) = site.deploy_bystander(tunnel) {
                    differences.push(format!("another stack, after a restart: {error:#}"));
                }
                differences.extend(compare(", after a restart")?);
            }
        }
        site.down()?;
        Ok(differences)
    }
}
