//! Lets the routing mesh through the firewall that Docker sets up.
//!
//! Docker drops all forwarded packets but its own where it was the first that needed forwarding, as at a start of
//! the machine. Then nobody outside would reach a published port. The rules are appended, so whatever an
//! administrator refuses stays refused: only the end of the chain changes.

use std::io;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::timeout;
use tracing::{info, warn};

/// Programs by which Docker changes the firewall. They know which of the kernel's two it uses.
pub const IPTABLES: &[&str] = &["iptables", "ip6tables"];

/// Link between the host and the routing mesh.
const MESH_LINK: &str = "weft0";
/// Chain that there is where Docker has set up the firewall.
const DOCKER_CHAIN: &str = "DOCKER-USER";
const TIMEOUT: Duration = Duration::from_secs(10);

/// Directions of packets at the link.
const DIRECTIONS: [&str; 2] = ["-i", "-o"];

/// Accepts packets to and from the mesh that no other rule decides about.
pub(super) async fn accept_mesh(programs: &[&str]) {
    for program in programs {
        if !is_of_docker(program).await {
            continue;
        }
        for direction in DIRECTIONS {
            if succeeds(program, &rule("-C", direction)).await {
                continue;
            }
            match succeeds(program, &rule("-A", direction)).await {
                true => {
                    info!(program, direction, "Docker's firewall lets the routing mesh through")
                }
                false => warn!(
                    program,
                    "published ports may not be reachable from outside: Docker's firewall cannot be changed; see \
                     \"weft doctor\""
                ),
            }
        }
    }
}

/// Removes the rules.
pub(super) async fn forget_mesh(programs: &[&str]) {
    for program in programs {
        // Elsewhere, an administrator made them.
        if !is_of_docker(program).await {
            continue;
        }
        for direction in DIRECTIONS {
            succeeds(program, &rule("-D", direction)).await;
        }
    }
}

/// Reports whether Docker has set up the firewall that a program changes.
async fn is_of_docker(program: &str) -> bool {
    succeeds(program, &["-n", "-L", DOCKER_CHAIN]).await
}

/// Arguments that check, append or delete a rule.
fn rule(verb: &'static str, direction: &'static str) -> [&'static str; 6] {
    [verb, "FORWARD", direction, MESH_LINK, "-j", "ACCEPT"]
}

/// Runs a program that may be missing.
async fn succeeds(program: &str, args: &[&str]) -> bool {
    let mut command = Command::new(program);
    // Others change the firewall too: it waits for them.
    command.args(["-w", "5"]).args(args);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.kill_on_drop(true);
    timeout(TIMEOUT, command.status())
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
        .is_ok_and(|status| status.success())
}
