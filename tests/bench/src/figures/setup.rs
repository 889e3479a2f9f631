//! Identifies the build, the machine and the peers, which all figures of the page have in common.

use super::read;
use crate::comparison::weft_binary;
use crate::options::Options;
use crate::peers::program;
use crate::run::surroundings;
use anyhow::{Context, ensure};
use aws_lc_rs::digest::{SHA256, digest};
use std::fs;

/// What results are kept by.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Setup {
    /// Hash of `weft`.
    pub(super) binary: String,
    /// Processors, memory and kernel, for the reader.
    pub(super) machine: String,
    /// Tells apart equal machines, and the disks of one. It is not published.
    pub(super) place: String,
    /// Names and versions.
    pub(super) peers: String,
}

impl Setup {
    pub(super) fn find(options: &Options) -> anyhow::Result<Setup> {
        let found = surroundings();
        ensure!(found.release, "figures need a release build: run make figures");
        let (cpus, memory) = (read("/proc/cpuinfo")?, read("/proc/meminfo")?);
        let model = field(&cpus, "model name").unwrap_or(std::env::consts::ARCH);
        let total = field(&memory, "MemTotal").context("/proc/meminfo has no MemTotal")?;
        let gibibytes = total.trim_end_matches(" kB").parse::<f64>()? / 1024.0 / 1024.0;
        let names = ["/etc/machine-id", "/proc/sys/kernel/hostname"]
            .map(|path| read(path).unwrap_or_default());
        let peers: Vec<String> = program::ALL
            .iter()
            .map(|peer| peer.installed().with_context(|| format!("{} is not in PATH", peer.name)))
            .collect::<Result<_, _>>()?;
        Ok(Setup {
            binary: hash(&fs::read(weft_binary(options)?)?),
            machine: format!(
                "{} CPUs ({model}), {gibibytes:.0} GiB of memory, Linux {}",
                found.cpus, found.kernel
            ),
            place: format!("{}{}", names.concat(), options.disk.display()),
            peers: peers.join(", "),
        })
    }

    /// Name of the directory with its results.
    pub(super) fn key(&self) -> String {
        let Setup { binary, machine, place, peers } = self;
        format!("{binary}-{}", hash(format!("{machine}\n{place}\n{peers}").as_bytes()))
    }
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| Some(line.strip_prefix(name)?.split_once(':')?.1.trim()))
}

/// The first 16 digits of the SHA-256.
fn hash(bytes: &[u8]) -> String {
    let sum = digest(&SHA256, bytes);
    let start = sum.as_ref().iter().take(8).fold(0u64, |all, byte| (all << 8) | u64::from(*byte));
    format!("{start:016x}")
}
