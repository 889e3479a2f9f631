//! Lets the routing mesh through the firewall that Docker sets up.
//!
//! If Docker is the first to enable forwarding, as happens at boot, it drops all forwarded packets
//! except its own. Published ports would then be unreachable from outside. The rules are appended,
//! so anything that an administrator blocks stays blocked: only the end of the chain changes.

use std::io;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::timeout;
use tracing::{info, warn};

/// The programs that Docker uses to change the firewall. They select the right kernel backend,
/// legacy or nftables.
pub const IPTABLES: &[&str] = &["iptables", "ip6tables"];

/// Link between the host and the routing mesh.
const MESH_LINK: &str = "weft0";
/// A chain that exists wherever Docker has set up the firewall.
const DOCKER_CHAIN: &str = "DOCKER-USER";
const TIMEOUT: Duration = Duration::from_secs(10);

/// Directions of packets at the link.
const DIRECTIONS: [&str; 2] = ["-i", "-o"];

/// Accepts packets to and from the mesh that no other rule matches.
pub(super) async fn accept_mesh(programs: &[&str]) {
    for program in programs {
        if !is_managed_by_docker(program).await {
            continue;
        }
        for direction in DIRECTIONS {
            if succeeds(program, &rule("-C", direction)).await {
                continue;
            }
            if succeeds(program, &rule("-A", direction)).await {
                info!(program, direction, "allowed the routing mesh in Docker's firewall")
            } else {
                warn!(
                    program,
                    "published ports may not be reachable from outside: Docker's firewall cannot be changed; see \
                     \"weft doctor\""
                )
            }
        }
    }
}

/// Removes the rules.
pub(super) async fn remove_mesh_rules(programs: &[&str]) {
    for program in programs {
        // Without Docker's chain, the rules must be an administrator's.
        if !is_managed_by_docker(program).await {
            continue;
        }
        for direction in DIRECTIONS {
            succeeds(program, &rule("-D", direction)).await;
        }
    }
}

/// Reports whether Docker has set up the firewall that a program changes.
async fn is_managed_by_docker(program: &str) -> bool {
    succeeds(program, &["-n", "-L", DOCKER_CHAIN]).await
}

/// Arguments that check, append or delete a rule.
fn rule(verb: &'static str, direction: &'static str) -> [&'static str; 6] {
    [verb, "FORWARD", direction, MESH_LINK, "-j", "ACCEPT"]
}

/// Runs a program that may be missing.
async fn succeeds(program: &str, args: &[&str]) -> bool {
    let mut command = Command::new(program);
    // Other programs change the firewall too, so wait for the lock.
    command.args(["-w", "5"]).args(args);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.kill_on_drop(true);
    timeout(TIMEOUT, command.status())
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
        .is_ok_and(|status| status.success())
}
