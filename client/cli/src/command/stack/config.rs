//! `weft stack config`.

use crate::command::stack::files::FileArgs;
use crate::command::stack::{check, files};
use crate::output;
use crate::output::Format as TableFormat;
use clap::{Args, ValueEnum};
use std::path::PathBuf;

/// Options of `weft stack config`.
#[derive(Debug, Args)]
pub(crate) struct ConfigArgs {
    #[command(flatten)]
    files: FileArgs,
    /// Leave variables and the names of other files as they are, and do not check the file
    #[arg(long, visible_alias = "skip-interpolation")]
    no_interpolate: bool,
    /// Print for each of these files, or for all of a folder, whether it can be deployed
    #[arg(long, value_name = "PATH", num_args = 1.., conflicts_with_all = ["compose_file", "no_interpolate"])]
    check: Vec<PathBuf>,
    /// Output format [default: yaml; with --check: a table]
    #[arg(long, value_enum)]
    format: Option<Format>,
}

/// Format of the merged file.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    /// As stack files are written
    Yaml,
    /// The same as JSON
    Json,
}

/// Name of the stack that files are checked for; they look the same for every one.
pub(crate) const ANY_STACK: &str = "stack";

pub(super) fn run(args: &ConfigArgs) -> anyhow::Result<()> {
    if !args.check.is_empty() {
        let format = match args.format {
            Some(Format::Json) => TableFormat::Json,
            Some(Format::Yaml) | None => TableFormat::Table,
        };
        return check::run(&args.check, format);
    }
    let project = args.files.read(args.no_interpolate)?;
    files::print_hints(&project.hints);
    if !args.no_interpolate {
        let every = ["*".to_owned()];
        let stack = project.stack(ANY_STACK, &every, files::SOURCES)?;
        files::print_hints(&stack.hints);
    }
    match args.format {
        Some(Format::Json) => output::json(&project.to_json()),
        Some(Format::Yaml) | None => output::text(&project.to_yaml()),
    }
}
