//! Keeps the routing mesh exempt from the default of other firewalls, through all their reloads.

use super::changes::{Changes, concerns_mesh};
use super::mesh_rules::{Forward, Step};
use super::obey_input_rules::remove_table;
use super::program::{FirewallError, ask_kernel, iptables_in_use, run};
use super::{FIREWALLD, OWN_TABLE};
use crate::host_network::MESH_LINK;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use weft_kernel::nft::{Family, Nft, Table};
use weft_proto::error_chain::error_chain;

/// Pause after each check, so that a burst of changes, or a program that fights over the rules,
/// costs little.
const PAUSE: Duration = Duration::from_millis(500);
/// Interval of checks without a reported change, and the longest one between retries.
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// Maximum number of steps in one chain and check: twice what moving both rules takes.
const STEPS_MAX: usize = 8;

/// Restores the rules until `stop`, and tells `missing` whether published ports lack any.
pub async fn keep_mesh_open(missing: watch::Sender<bool>, stop: CancellationToken) {
    let mut keeper = Keeper { missing, had_own_rules: false };
    let work = async {
        let mut changes = Changes::subscribe(concerns_mesh);
        let (mut retry_after, mut logged) = (PAUSE, Vec::new());
        loop {
            changes.take();
            let errors = keeper.check().await;
            for error in errors.iter().filter(|error| !logged.contains(*error)) {
                warn!(error, "cannot allow the routing mesh in the firewall; see \"weft doctor\"");
            }
            retry_after = if errors.is_empty() { PAUSE } else { CHECK_EVERY.min(retry_after * 2) };
            let wait = if errors.is_empty() { CHECK_EVERY } else { retry_after };
            logged = errors;
            sleep(PAUSE).await;
            _ = timeout(wait, changes.next()).await;
        }
    };
    stop.run_until_cancelled(work).await;
}

/// Removes the rules, for a node that leaves its cluster. Returns what could not be removed.
pub async fn remove_mesh_rules() -> Option<String> {
    let remove = async {
        ask_kernel(remove_table).await?;
        let tables = ask_kernel(Nft::tables).await?;
        for program in iptables_in_use(&tables, &["filter"]).await {
            let saved = save(&program).await?;
            let steps: Vec<Step> = Forward::parse(&saved).removal().collect();
            for step in steps {
                apply(&program, step).await?;
            }
        }
        if firewalld_knows_mesh().await? == Some(true) {
            // It fails if an administrator has chosen another zone.
            _ = trust_in_firewalld("remove").await;
        }
        Ok::<(), FirewallError>(())
    };
    remove.await.err().map(|error| format!("firewall rules: {}", error_chain(&error)))
}

struct Keeper {
    missing: watch::Sender<bool>,
    /// Weft's own table has been seen. The data plane restores it, so it is only watched here.
    had_own_rules: bool,
}

impl Keeper {
    /// Checks each firewall and restores what it lacks. Returns the errors.
    async fn check(&mut self) -> Vec<String> {
        let own = Table::new(Family::Inet, OWN_TABLE);
        let found = ask_kernel(move |nft| {
            let tables = nft.tables()?;
            Ok((tables.contains(&own) && nft.mentions_interface(&own, MESH_LINK)?, tables))
        });
        let (has_own_rules, tables) = match found.await {
            Ok(found) => found,
            Err(error) => return vec![error_chain(&error)],
        };
        self.had_own_rules |= has_own_rules;
        let mut missing = self.had_own_rules && !has_own_rules;
        let mut errors = Vec::new();
        for program in iptables_in_use(&tables, &["filter"]).await {
            let mut dropped = false;
            errors.extend(self.restore(&program, &mut dropped).await.err());
            missing |= dropped;
        }
        self.missing.send_replace(missing);
        errors.extend(bind_in_firewalld().await.err());
        errors.iter().map(|error| error_chain(error)).collect()
    }

    /// Puts the rules in their place in one variant of iptables. `dropped` tells whether the mesh
    /// was blocked at the last look, also after an error.
    async fn restore(&self, program: &str, dropped: &mut bool) -> Result<(), FirewallError> {
        for _ in 0..STEPS_MAX {
            let saved = save(program).await?;
            let forward = Forward::parse(&saved);
            *dropped = forward.drops_mesh();
            if *dropped {
                self.missing.send_replace(true);
            }
            let Some(step) = forward.next_step() else {
                break;
            };
            apply(program, step).await?;
            info!(program, change = step.arguments(), "allowed the routing mesh in the firewall");
        }
        Ok(())
    }
}

async fn save(program: &str) -> Result<String, FirewallError> {
    run(&format!("{program}-save"), &["-t", "filter"]).await
}

async fn apply(program: &str, step: Step) -> Result<(), FirewallError> {
    // Other programs change the firewall too, so wait for the lock.
    let arguments = format!("-w 5 {}", step.arguments());
    run(program, &arguments.split(' ').collect::<Vec<_>>()).await.map(drop)
}

/// firewalld passes published ports by itself, but tasks reach the outside only if their link has a
/// zone. One that an administrator has chosen stays.
async fn bind_in_firewalld() -> Result<(), FirewallError> {
    if firewalld_knows_mesh().await? == Some(false) {
        trust_in_firewalld("add").await?;
        info!("added {MESH_LINK} to the zone \"trusted\" of firewalld");
    }
    Ok(())
}

/// Returns `None` without firewalld.
async fn firewalld_knows_mesh() -> Result<Option<bool>, FirewallError> {
    let known = ask_kernel(|nft| {
        let table = Table::new(Family::Inet, FIREWALLD);
        let runs = nft.tables()?.contains(&table);
        runs.then(|| nft.mentions_interface(&table, MESH_LINK)).transpose()
    });
    Ok(known.await?)
}

async fn trust_in_firewalld(verb: &str) -> Result<(), FirewallError> {
    let change = format!("--{verb}-interface={MESH_LINK}");
    run("firewall-cmd", &["--zone=trusted", &change]).await.map(drop)
}
