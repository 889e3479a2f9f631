//! Runs agents on a host of the rig, with a thread in its network namespace.

use anyhow::{Context, ensure};
use rustix::process::setpriority_process;
use std::net::Ipv4Addr;
use std::thread::{self, JoinHandle};
use tokio::runtime::{Builder, Handle};
use tokio_util::sync::CancellationToken;
use weft_rig::{Host, Rig};

/// Start of the shared address space (RFC 6598), of which each host has a block. It is private like
/// the managers' addresses, so that they do not suspect NAT.
const RANGE: Ipv4Addr = Ipv4Addr::new(100, 64, 0, 0);
const BLOCK_BITS: u32 = 13;
/// That of the managers' sessions. Real agents have their own CPUs, and never wait for a manager's.
const NICE: i32 = -5;

/// A host whose kernel answers for the data path addresses of its agents, as their machines would.
/// The managers reach them by one route, so they take no entries in the neighbor table.
pub(super) struct Machine {
    block: u32,
    /// The source of its agents' connections.
    pub(super) addr: Ipv4Addr,
    runtime: Handle,
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl Machine {
    pub(super) fn start(rig: &Rig, number: usize, managers: &[&Host]) -> anyhow::Result<Machine> {
        let host = rig.host(&format!("agents{number}"))?;
        let block = RANGE.to_bits() + (u32::try_from(number)? << BLOCK_BITS);
        let subnet = format!("{}/{}", Ipv4Addr::from_bits(block), 32 - BLOCK_BITS);
        add_route(&host, &["local", &subnet, "dev", "lo"])?;
        for manager in managers {
            add_route(manager, &[&subnet, "via", &host.addr().to_string()])?;
        }
        let (netns, stop) = (host.netns().open()?, CancellationToken::new());
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (handle, stopped) = (runtime.handle().clone(), stop.clone().cancelled_owned());
        let thread = thread::spawn(move || {
            let run = move || {
                if let Err(error) = setpriority_process(None, NICE) {
                    eprintln!("simulated agents may be late: {error}");
                }
                runtime.block_on(stopped);
            };
            if let Err(error) = netns.run_in(run) {
                eprintln!("cannot run simulated agents: {error}");
            }
        });
        Ok(Machine { block, addr: host.addr(), runtime: handle, stop, thread: Some(thread) })
    }

    /// Sockets that its tasks open belong to the host.
    pub(super) fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Returns the data path address of one of its agents.
    pub(super) fn address(&self, agent: usize) -> anyhow::Result<Ipv4Addr> {
        let offset = u32::try_from(agent + 1).ok().filter(|offset| *offset < (1 << BLOCK_BITS) - 1);
        Ok(Ipv4Addr::from_bits(self.block + offset.context("too many agents for their addresses")?))
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.stop.cancel();
        drop(self.thread.take().map(JoinHandle::join));
    }
}

fn add_route(host: &Host, route: &[&str]) -> anyhow::Result<()> {
    let output = host.sh(&[&["ip", "route", "add"], route].concat())?;
    ensure!(output.success(), "cannot add a route: {}", output.combined());
    Ok(())
}
