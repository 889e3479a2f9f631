//! `weft stack config`.

use crate::command::stack::files::FileArgs;
use crate::command::stack::{check, files};
use crate::output;
use crate::output::Format as TableFormat;
use clap::{Args, ValueEnum};
use std::path::PathBuf;
use weft_deploy::offline::Check;

/// Options of `weft stack config`.
#[derive(Debug, Args)]
pub(crate) struct ConfigArgs {
    #[command(flatten)]
    files: FileArgs,
    /// Do not interpolate variables, resolve references to other files or validate the result
    #[arg(long, visible_alias = "skip-interpolation")]
    no_interpolate: bool,
    /// Report whether the merged files can be deployed, and print the hints of that deployment. It
    /// needs no cluster, and assumes that what they call external exists. With paths, it checks
    /// each file, or each file in a directory, as a stack of its own
    #[arg(long, value_name = "PATH", num_args = 0.., conflicts_with = "no_interpolate")]
    check: Option<Vec<PathBuf>>,
    /// Output format [default: yaml, or a table with --check]
    #[arg(long, value_enum)]
    format: Option<Format>,
}

/// Format of the merged file.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    /// YAML, as in a Compose file
    Yaml,
    /// JSON
    Json,
}

pub(super) fn run(args: &ConfigArgs, managers: Check) -> anyhow::Result<()> {
    if let Some(paths) = &args.check {
        let format = match args.format {
            Some(Format::Json) => TableFormat::Json,
            Some(Format::Yaml) | None => TableFormat::Table,
        };
        return check::run(&args.files, paths, format, managers);
    }
    let project = args.files.read(args.no_interpolate)?;
    files::print_hints(&project.hints);
    if !args.no_interpolate {
        let every = ["*".to_owned()];
        let stack = project.stack(files::ANY_STACK, &every, files::SOURCES)?;
        files::print_hints(&stack.hints);
    }
    match args.format {
        Some(Format::Json) => output::json(&project.to_json()),
        Some(Format::Yaml) | None => output::text(&project.to_yaml()),
    }
}
