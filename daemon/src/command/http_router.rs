//! `weft http-router`: a child process of the daemon that routes HTTP requests.

use crate::clock::wall_clock;
use clap::Args;
use std::path::PathBuf;

/// Options of `weft http-router`.
#[derive(Debug, Args)]
pub(crate) struct HttpRouterArgs {
    /// Directory for the router's sockets and access log
    dir: PathBuf,
}

/// Routes requests until the daemon stops this process.
pub(crate) fn run(args: &HttpRouterArgs) -> anyhow::Result<()> {
    Ok(weft_router::run(&args.dir, wall_clock)?)
}
