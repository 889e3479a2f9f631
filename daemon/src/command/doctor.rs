//! `weft doctor`.

use crate::doctor::{NodeFacts, run_checks};
use anyhow::bail;
use clap::Args;
use std::path::PathBuf;
use std::process::ExitCode;
use weft_cli::output::Format;
use weft_cli::render::finding::lines;
use weft_cli::{CliContext, output};
use weft_proto::finding::{Findings, Grade};

/// Options of `weft doctor`.
#[derive(Debug, Args)]
#[command(
    after_help = "Checks the local machine without changing anything; the daemon does not have to be \
         running. Exits with status 1 if a problem is found.\n\nExample:\n  weft doctor --format json"
)]
pub(crate) struct DoctorArgs {
    /// State directory of the daemon [default: reported by the daemon]
    #[arg(long, value_name = "DIR")]
    state_dir: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

pub(super) async fn run(context: &CliContext, args: DoctorArgs) -> anyhow::Result<ExitCode> {
    if !nix::unistd::geteuid().is_root() {
        bail!("permission denied: checking this node requires root");
    }
    let facts = NodeFacts::collect(&context.socket(), args.state_dir, context.now()).await;
    let verdict = run_checks(&facts).await;
    match args.format {
        Format::Json => output::json(&verdict)?,
        Format::Table => output::text(&format!("{}\n{}", lines(&verdict.0), summary(&verdict)))?,
    }
    Ok(match verdict.broken() {
        Some(_) => ExitCode::FAILURE,
        None => ExitCode::SUCCESS,
    })
}

/// Summarizes the number of problems and warnings.
fn summary(verdict: &Findings) -> String {
    let count = |grade: Grade, one: &str| {
        let count = verdict.0.iter().filter(|found| found.grade == grade).count();
        match count {
            0 => None,
            1 => Some(format!("1 {one}")),
            count => Some(format!("{count} {one}s")),
        }
    };
    let counts = [count(Grade::Problem, "problem"), count(Grade::Warning, "warning")];
    let counts: Vec<String> = counts.into_iter().flatten().collect();
    if counts.is_empty() {
        "No problems found.".to_owned()
    } else {
        format!("{}.", counts.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::finding::Finding;

    #[test]
    fn the_summary_counts_problems_and_warnings() {
        let mut verdict = Findings(vec![Finding::ok("a", "")]);
        assert_eq!(summary(&verdict), "No problems found.");
        verdict.0.push(Finding::problem("b", "", ""));
        assert_eq!(summary(&verdict), "1 problem.");
        verdict.0.extend([Finding::warning("c", "", ""), Finding::warning("d", "", "")]);
        assert_eq!(summary(&verdict), "1 problem, 2 warnings.");
    }
}
