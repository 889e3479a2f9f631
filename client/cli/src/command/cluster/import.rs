//! `weft cluster import`.

use crate::cli_context::CliContext;
use crate::output;
use crate::render::table::table;
use anyhow::ensure;
use clap::Args;
use std::path::PathBuf;
use weft_docker::{Cluster, ImportOptions, Imported, Outcome};

const EXAMPLES: &str = "\
Examples:
  # Preview the import, on a manager of the Swarm cluster
  weft cluster import --dry-run

  # Import all services as stopped, to start them one by one
  weft cluster import --stopped

  # Import one stack from a remote manager
  ssh -nNT -L /tmp/swarm.sock:/var/run/docker.sock manager &
  weft cluster import --docker-host unix:///tmp/swarm.sock --only shop";

/// Options of `weft cluster import`.
#[derive(Debug, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ImportArgs {
    /// Docker socket of a Swarm manager
    #[arg(
        long,
        value_name = "unix://PATH",
        default_value = "unix:///var/run/docker.sock",
        value_parser = socket
    )]
    docker_host: PathBuf,
    /// Import only this service or stack and the objects it uses (repeatable)
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Create services in the stopped state; start them with "weft service start"
    #[arg(long)]
    stopped: bool,
    /// Also import services whose data is on nodes that have not joined; they are created stopped,
    /// so that you can copy the data first
    #[arg(long)]
    without_data: bool,
    /// Show what would be created without making changes
    #[arg(long)]
    dry_run: bool,
}

fn socket(text: &str) -> Result<PathBuf, String> {
    let path = text.strip_prefix("unix://").map(PathBuf::from);
    path.filter(|path| path.is_absolute()).ok_or_else(|| {
        "expected unix://PATH; for another machine, forward its socket: ssh -nNT -L \
         /tmp/swarm.sock:/var/run/docker.sock HOST"
            .to_owned()
    })
}

pub(super) async fn run(context: &CliContext, args: ImportArgs) -> anyhow::Result<()> {
    let channel = context.connect().await?.channel();
    let cluster = Cluster::remote(channel, context.clock());
    let options = ImportOptions {
        only: args.only,
        stopped: args.stopped,
        dry_run: args.dry_run,
        without_data: args.without_data,
    };
    let done = weft_docker::import_swarm(&args.docker_host, &cluster, &options).await?;
    let (notes, done): (Vec<_>, Vec<_>) =
        done.into_iter().partition(|done| done.outcome == Outcome::Note);
    output::text(&rendered(&done, args.dry_run))?;
    if !notes.is_empty() {
        let line = |note: &Imported| format!("\n  {} {}: {}", note.kind, note.name, note.details);
        let lines: String = notes.iter().map(line).collect();
        output::text(&format!("\nWhen you switch over:{lines}"))?;
    }
    let commands: Vec<&str> = done.iter().filter_map(|done| done.command.as_deref()).collect();
    if !commands.is_empty() {
        eprintln!(
            "\nCreate the secrets from files with their data, and import again:\n  {}",
            commands.join("\n  ")
        );
    }
    let missing = done.iter().filter(|done| is_missing(done.outcome)).count();
    let all = done.len();
    ensure!(missing == 0, "{missing} of {all} objects could not be imported");
    Ok(())
}

fn is_missing(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Waits | Outcome::Refused)
}

fn rendered(done: &[Imported], dry_run: bool) -> String {
    let header = ["KIND", "NAME", "RESULT", "DETAILS"];
    let rows = done.iter().map(|done| {
        let result = match (done.outcome, dry_run) {
            (Outcome::Created, false) => "created",
            (Outcome::Created, true) => "would be created",
            (Outcome::Updated, false) => "updated",
            (Outcome::Updated, true) => "would be updated",
            (Outcome::Same, _) => "unchanged",
            (Outcome::Kept, _) => "differs, unchanged",
            (Outcome::Unused, _) => "left out",
            (Outcome::Waits, _) => "waits",
            (Outcome::Refused, _) => "refused",
            (Outcome::Note, _) => "note",
        };
        [done.kind, &done.name, result, &done.details].map(str::to_owned)
    });
    table(header, rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unix_sockets_are_accepted_and_the_error_suggests_ssh() {
        assert_eq!(socket("unix:///run/a.sock"), Ok("/run/a.sock".into()));
        for wrong in ["tcp://manager:2375", "unix://a.sock", "/run/a.sock"] {
            assert!(socket(wrong).unwrap_err().contains("ssh"), "{wrong}");
        }
    }

    #[test]
    fn a_dry_run_does_not_claim_to_have_done_anything() {
        let done = Imported {
            kind: "service",
            name: "web".to_owned(),
            outcome: Outcome::Created,
            details: String::new(),
            command: None,
        };
        let shown = |dry_run| rendered(std::slice::from_ref(&done), dry_run);
        assert!(shown(true).contains("would be created"));
        assert!(!shown(false).contains("would"));
    }
}
