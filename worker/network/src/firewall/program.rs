//! Finds and runs the programs that read and change other firewalls.

use std::process::Stdio;
use std::time::Duration;
use std::{fs, io};
use tokio::process::Command;
use tokio::time::timeout;
use weft_kernel::nft;
use weft_kernel::nft::{Nft, NftError};

/// Longer than iptables is told to wait for its lock.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The tables of iptables in which packets can be dropped.
pub(super) const FILTERING: [&str; 3] = ["filter", "raw", "mangle"];

/// A firewall cannot be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum FirewallError {
    /// The kernel cannot be read.
    #[error("cannot list the tables of nftables")]
    Kernel(#[from] NftError),
    /// A program could not be started, or did not end in time.
    #[error("cannot run {program}")]
    Run {
        /// Its name.
        program: String,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// A program reported an error.
    #[error("\"{command}\" failed: {message}")]
    Failed {
        /// The command line.
        command: String,
        /// What it printed.
        message: String,
    },
    /// The output of nft is not JSON.
    #[error("cannot parse the output of nft")]
    Json(#[from] serde_json::Error),
}

/// Runs a program, and returns its output.
pub(super) async fn run(program: &str, args: &[&str]) -> Result<String, FirewallError> {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::null()).kill_on_drop(true);
    let output = timeout(TIMEOUT, command.output())
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
        .map_err(|source| FirewallError::Run { program: program.to_owned(), source })?;
    if !output.status.success() {
        return Err(FirewallError::Failed {
            command: format!("{program} {}", args.join(" ")),
            message: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        });
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Asks the kernel's nftables something, on a thread that may block.
pub(super) async fn ask_kernel<T: Send + 'static>(
    question: impl FnOnce(&mut Nft) -> Result<T, NftError> + Send + 'static,
) -> Result<T, NftError> {
    let work = move || question(&mut Nft::open()?);
    tokio::task::spawn_blocking(work).await.map_err(|source| NftError::Lost { source })?
}

/// Lists the installed variants of iptables that have one of the `wanted` tables in the kernel.
/// Starts no process on a machine without such tables, and loads no kernel module.
pub(super) async fn iptables_in_use(in_nftables: &[nft::Table], wanted: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for (name, family, legacy_tables) in [
        ("iptables", nft::Family::Ip, "/proc/self/net/ip_tables_names"),
        ("ip6tables", nft::Family::Ip6, "/proc/self/net/ip6_tables_names"),
    ] {
        if wanted.iter().any(|table| in_nftables.contains(&nft::Table::new(family, *table))) {
            found.extend(variant(name, "nft").await);
        }
        let legacy_tables = fs::read_to_string(legacy_tables).unwrap_or_default();
        if legacy_tables.lines().any(|table| wanted.contains(&table)) {
            found.extend(variant(name, "legacy").await);
        }
    }
    found
}

/// Returns the name under which iptables is installed with a backend: the plain one if possible.
async fn variant(name: &str, backend: &str) -> Option<String> {
    for program in [name.to_owned(), format!("{name}-{backend}")] {
        let version = run(&program, &["--version"]).await;
        if version.is_ok_and(|version| version.contains("nf_tables") == (backend == "nft")) {
            return Some(program);
        }
    }
    None
}
