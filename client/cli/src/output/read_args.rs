//! Options that select the consistency of reads.

use clap::Args;
use weft_proto::wire;

/// Consistency options of a list command.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct ReadArgs {
    /// Allow stale reads from the responding manager, even if there is no leader; its revision is
    /// printed to standard error
    #[arg(long)]
    stale: bool,
    /// With --stale, wait until the manager has reached this revision
    #[arg(
        long,
        value_name = "REVISION",
        requires = "stale",
        default_value_t = 0,
        hide_default_value = true
    )]
    min_revision: u64,
}

impl From<ReadArgs> for wire::ReadOptions {
    fn from(args: ReadArgs) -> Self {
        wire::ReadOptions { stale: args.stale, min_revision: args.min_revision }
    }
}
