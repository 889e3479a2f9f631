//! `weft completion`.

use clap::Args;
use clap_complete::Shell;
use weft_cli::output;

/// Options of `weft completion`.
#[derive(Debug, Args)]
#[command(after_help = "Example: weft completion bash > /etc/bash_completion.d/weft")]
pub(crate) struct CompletionArgs {
    /// Shell to generate the script for
    #[arg(value_enum)]
    shell: Shell,
}

pub(crate) fn run(mut root: clap::Command, args: &CompletionArgs) -> anyhow::Result<()> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut root, "weft", &mut script);
    output::text(&String::from_utf8(script)?)
}
