//! `weft dns-standby`: a child process of the daemon that answers the DNS queries of tasks while
//! the daemon is down.

use clap::Args;
use std::path::PathBuf;
use weft_worker_network::dns_standby;

/// Options of `weft dns-standby`.
#[derive(Debug, Args)]
pub(crate) struct DnsStandbyArgs {
    /// Directory for the standby's socket and DNS records
    dir: PathBuf,
}

/// Waits for the daemon to exit, then answers queries until the next daemon takes over.
pub(crate) fn run(args: &DnsStandbyArgs) -> anyhow::Result<()> {
    Ok(dns_standby::run(&args.dir)?)
}
