//! `weft completion`.

use clap::{Args, Command};
use clap_complete::Shell;
use weft_cli::output;

/// Options of `weft completion`.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  weft completion bash > /etc/bash_completion.d/weft")]
pub(crate) struct CompletionArgs {
    /// Shell to generate the script for
    #[arg(value_enum)]
    shell: Shell,
}

pub(crate) fn run(root: &Command, args: &CompletionArgs) -> anyhow::Result<()> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut visible(root), "weft", &mut script);
    output::text(&String::from_utf8(script)?)
}

/// Copies a command without its hidden options and subcommands, which clap would offer too.
fn visible(command: &Command) -> Command {
    Command::new(command.get_name().to_owned())
        .about(command.get_about().cloned().unwrap_or_default())
        .version(command.get_version().map(|_| env!("CARGO_PKG_VERSION")))
        .visible_aliases(command.get_visible_aliases().map(str::to_owned))
        .disable_help_subcommand(true)
        .args(command.get_arguments().filter(|arg| !arg.is_hide_set()).cloned())
        .subcommands(command.get_subcommands().filter(|sub| !sub.is_hide_set()).map(visible))
}

#[cfg(test)]
mod tests {
    use super::super::Cli;
    use super::*;
    use clap::{CommandFactory, ValueEnum};

    #[test]
    fn no_shell_is_offered_what_the_help_hides() {
        for shell in Shell::value_variants() {
            let mut script = Vec::new();
            clap_complete::generate(*shell, &mut visible(&Cli::command()), "weft", &mut script);
            let script = String::from_utf8(script).unwrap();
            assert!(script.contains("cert-ttl") && script.contains("context"), "{shell}");
            assert!(!script.contains("development") && !script.contains("dns-standby"), "{shell}");
        }
    }
}
