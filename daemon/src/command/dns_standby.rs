//! `weft dns-standby`: the process that answers lookups of tasks while the daemon is away, which starts it.

use clap::Args;
use std::path::PathBuf;

/// Options of `weft dns-standby`.
#[derive(Debug, Args)]
pub(crate) struct DnsStandbyArgs {
    /// Directory of its socket and the names
    dir: PathBuf,
}

/// Waits for the end of the daemon, and answers until the next one does.
pub(crate) fn run(args: &DnsStandbyArgs) -> anyhow::Result<()> {
    Ok(weft_worker::network::dns_standby::run(&args.dir)?)
}
