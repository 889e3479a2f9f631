//! `weft http-router`: the process that routes HTTP requests beside the daemon, which starts it.

use crate::clock::wall_clock;
use clap::Args;
use std::path::PathBuf;

/// Options of `weft http-router`.
#[derive(Debug, Args)]
pub(crate) struct HttpRouterArgs {
    /// Directory of its sockets and its access log
    dir: PathBuf,
}

/// Routes requests until the daemon ends it.
pub(crate) fn run(args: &HttpRouterArgs) -> anyhow::Result<()> {
    Ok(weft_router::run(&args.dir, wall_clock)?)
}
