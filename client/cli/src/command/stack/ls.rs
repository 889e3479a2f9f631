//! `weft stack ls`.

use crate::cli_context::CliContext;
use crate::fetch;
use crate::output::row_format::DisplayFields;
use crate::output::{FormatArgs, ReadArgs};
use crate::render::stack;
use crate::render::stack::StackRow;
use clap::Args;

/// Options of `weft stack ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    #[command(flatten)]
    output: FormatArgs,
    #[command(flatten)]
    read: ReadArgs,
}

pub(super) async fn run(context: &CliContext, args: LsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.read);
    let rows = stack::rows(&fetch::services(&client, "").await?);
    let none = |_: &StackRow| DisplayFields::new();
    args.output.print(&rows, none, stack::table)
}
