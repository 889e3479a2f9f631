//! Makes a machine sick, and heals it.

use crate::rng::SeededRng;
use crate::sick::checks::WEB;
use crate::sick::disk::{Slowed, Stalled, copy_dir};
use crate::sick::machine::{Machine, is_of};
use crate::sick::plan::Sickness;
use crate::sick::site::{MANAGERS, NODES, Site, weft};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::time::Duration;
use weft_rig::process::ProcessId;
use weft_tests::{Docker, PausedEngine};

const DAY: i64 = 24 * 60 * 60;
/// Jumps of a clock in seconds: within and beyond the lifetime of a certificate.
const JUMPS: [i64; 8] = [150, -150, DAY / 12, -DAY / 12, 2 * DAY, -2 * DAY, 400 * DAY, -400 * DAY];
/// Lengths of a blackout in seconds, up to most of the grace period of certificates.
const BLACKOUTS: [i64; 4] = [DAY / 2, 2 * DAY, 30 * DAY, 80 * DAY];

/// A sickness in effect.
#[derive(Debug)]
pub(super) struct Fault {
    /// The nodes of which nothing is expected while it lasts.
    pub(super) sick: Vec<usize>,
    /// What was drawn for it.
    pub(super) detail: String,
    cure: Cure,
}

#[derive(Debug)]
enum Cure {
    Nothing,
    Thaw(Stalled),
    SpeedUp(Slowed),
    FreeSpace,
    Reconnect,
    Resume(Vec<ProcessId>),
    SetClock,
    ResumeEngine(PausedEngine),
    AllowContainers,
    SwitchOffSpare,
}

impl Fault {
    pub(super) fn inject(
        site: &mut Site,
        sickness: Sickness,
        victim: usize,
        rng: &mut SeededRng,
    ) -> anyhow::Result<Fault> {
        let (machine, mut sick, mut detail) = (&site.nodes[victim], vec![victim], String::new());
        let others = |end: usize| Vec::from_iter((0..end).filter(|node| *node != victim));
        let cure = match sickness {
            Sickness::StalledDisk => Cure::Thaw(machine.disk.stall()?),
            Sickness::SlowDisk => Cure::SpeedUp(machine.disk.slow_down()),
            Sickness::FullDisk => machine.disk.fill().map(|()| Cure::FreeSpace)?,
            Sickness::PartialPartition => {
                let peer = others(NODES)[rng.index(NODES - 1)];
                detail = format!("from {}", site.nodes[peer].name());
                partition(site, victim, &[peer], &[INPUT, OUTPUT])?
            }
            Sickness::NoManagers => partition(site, victim, &others(MANAGERS), &[INPUT, OUTPUT])?,
            Sickness::NoInbound => partition(site, victim, &others(NODES), &[INPUT])?,
            Sickness::NoOutbound => partition(site, victim, &others(NODES), &[OUTPUT])?,
            Sickness::Pause => {
                machine.host.cut()?;
                let processes = machine.host.processes()?;
                processes.iter().try_for_each(|it| it.signal(Signal::SIGSTOP))?;
                Cure::Resume(processes)
            }
            Sickness::ClockJump => {
                let jump = JUMPS[rng.index(JUMPS.len())];
                detail = format!("by {jump} s");
                machine.set_clock(site.clock + jump)?;
                // A shorter lifetime makes all nodes renew their certificates now.
                site.certificate_minutes = (site.certificate_minutes - 10).max(60);
                let line = format!("cluster update --cert-ttl {}m", site.certificate_minutes);
                weft(site.manager_except(&sick)?, &line).map(|_| Cure::SetClock)?
            }
            Sickness::HungEngine => hang(machine, Docker::pause)?,
            Sickness::HungContainerd => hang(machine, Docker::pause_containerd)?,
            Sickness::FailingStarts => {
                machine.allow_containers(false).map(|()| Cure::AllowContainers)?
            }
            Sickness::Clone => {
                machine.snapshot(&site.spare.host.state_dir())?;
                site.spare.set_clock(site.clock)?;
                site.spare.power_on(&site.cluster.rig)?;
                sick.clear();
                Cure::SwitchOffSpare
            }
            Sickness::OldState => {
                site.cluster.rig.cut_power(&machine.host)?;
                copy_dir(&site.old_state(victim), &machine.host.state_dir())?;
                site.nodes[victim].power_on(&site.cluster.rig)?;
                Cure::Nothing
            }
            Sickness::Blackout => {
                let time = BLACKOUTS[rng.index(BLACKOUTS.len())];
                detail = format!("for {} h", time / 3600);
                blackout(site, time, rng)?;
                sick = Vec::from_iter(0..NODES);
                Cure::Nothing
            }
        };
        Ok(Fault { sick, detail, cure })
    }

    pub(super) fn heal(self, site: &Site, victim: usize) -> anyhow::Result<()> {
        let machine = &site.nodes[victim];
        match self.cure {
            Cure::Nothing => {}
            Cure::Thaw(stalled) => drop(stalled),
            Cure::SpeedUp(slowed) => slowed.end()?,
            Cure::FreeSpace => machine.disk.free()?,
            Cure::Reconnect => drop(machine.host.sh_ok(&["nft", "delete table ip sick"])?),
            Cure::Resume(processes) => {
                machine.host.heal()?;
                processes.iter().try_for_each(|it| it.signal(Signal::SIGCONT))?;
            }
            Cure::SetClock => machine.set_clock(site.clock)?,
            Cure::ResumeEngine(paused) => drop(paused),
            Cure::AllowContainers => machine.allow_containers(true)?,
            Cure::SwitchOffSpare => site.cluster.rig.cut_power(&site.spare.host)?,
        }
        Ok(())
    }
}

/// A hook of nftables, and the address of the peer there.
type Direction = (&'static str, &'static str);
const INPUT: Direction = ("input", "saddr");
const OUTPUT: Direction = ("output", "daddr");

fn partition(
    site: &Site,
    node: usize,
    peers: &[usize],
    directions: &[Direction],
) -> anyhow::Result<Cure> {
    let peers =
        Vec::from_iter(peers.iter().map(|it| site.nodes[*it].host.addr().to_string())).join(", ");
    let chain = |(hook, address): &Direction| {
        format!(
            "chain {hook} {{ type filter hook {hook} priority -300; ip {address} {{ {peers} }} drop; }}; "
        )
    };
    let chains = String::from_iter(directions.iter().map(chain));
    site.nodes[node].host.sh_ok(&["nft", &format!("table ip sick {{ {chains} }}")])?;
    Ok(Cure::Reconnect)
}

fn hang(
    machine: &Machine,
    pause: fn(&Docker) -> anyhow::Result<PausedEngine>,
) -> anyhow::Result<Cure> {
    let mut doomed = Vec::new();
    for name in machine.containers()?.iter().filter(|name| is_of(name, WEB.name)) {
        let pid = machine.engine.run(&["inspect", "--format", "{{.State.Pid}}", name])?;
        doomed.push(Pid::from_raw(pid.trim().parse()?));
    }
    let paused = pause(&machine.engine)?;
    doomed.into_iter().try_for_each(|pid| kill(pid, Signal::SIGKILL))?;
    Ok(Cure::ResumeEngine(paused))
}

fn blackout(site: &mut Site, seconds: i64, rng: &mut SeededRng) -> anyhow::Result<()> {
    // At one instant: the last machine must not see the others fail.
    for machine in &site.nodes {
        machine.host.kill_daemon()?;
    }
    site.clock += seconds;
    for machine in &site.nodes {
        site.cluster.rig.cut_power(&machine.host)?;
        machine.set_clock(site.clock)?;
    }
    let mut off = Vec::from_iter(0..NODES);
    while !off.is_empty() {
        let node = off.remove(rng.index(off.len()));
        site.nodes[node].power_on(&site.cluster.rig)?;
        std::thread::sleep(Duration::from_secs(rng.below(6)));
    }
    Ok(())
}
