//! Keeps the input rules of other firewalls in force for the published ports that they name.

use super::changes::Changes;
use super::program::ask_kernel;
use super::ruleset::Firewall;
use super::{INPUT_TABLE, PortsToFilter, input_table, is_own};
use crate::rules::sync_table;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use weft_kernel::monitor::{KernelEvent, KernelObject};
use weft_kernel::nft::{Batch, Nft, NftError};
use weft_proto::error_chain::error_chain;
use weft_proto::spec::Protocol;

/// Pause after each check, so that a burst of changes of the firewall costs little.
const PAUSE: Duration = Duration::from_millis(500);
/// Interval of checks without a reported change, and of those after an error.
const CHECK_EVERY: Duration = Duration::from_secs(60);
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Follows the firewalls and the published ports until `stop`. While either is unknown, the rules stay
/// as they are, also those of an earlier daemon.
pub async fn obey_input_rules(ports: PortsToFilter, stop: CancellationToken) {
    let PortsToFilter { mut published, filtered } = ports;
    let work = async {
        let mut changes = Changes::subscribe(concerns_input);
        let mut logged = None;
        loop {
            changes.take();
            let ports = published.borrow_and_update().clone();
            let mut failure = None;
            if let Some(ports) = ports {
                failure = apply(ports.clone()).await.err();
                // A firewall that cannot be read takes no service down.
                filtered.send_replace(ports);
            }
            if let Some(error) = failure.as_deref().filter(|_| failure != logged) {
                warn!(error, "cannot apply the firewall's input rules to published ports");
            }
            let wait = if failure.is_some() { RETRY_AFTER } else { CHECK_EVERY };
            logged = failure;
            let firewall_changed = async {
                sleep(PAUSE).await;
                _ = timeout(wait, changes.next()).await;
            };
            // Both arms are cancel-safe.
            tokio::select! {
                () = firewall_changed => {}
                Ok(()) = published.changed() => {}
            }
        }
    };
    stop.run_until_cancelled(work).await;
}

async fn apply(ports: BTreeSet<(Protocol, u16)>) -> Result<(), String> {
    let firewall = if ports.is_empty() {
        Firewall::default()
    } else {
        Firewall::read().await.map_err(|error| error_chain(&error))?
    };
    let applied = ask_kernel(move |nft| match input_table::rules(&firewall, &ports) {
        Some(rules) => sync_table(nft, &rules, None).map(drop),
        None => remove_table(nft),
    });
    applied.await.map_err(|error| error_chain(&error))
}

/// Makes no transaction without the table, since each one counts as a change of the firewall.
pub(super) fn remove_table(nft: &mut Nft) -> Result<(), NftError> {
    let table = input_table::table();
    if nft.tables()?.contains(&table) {
        nft.commit(Batch::new().delete_table(&table))?;
    }
    Ok(())
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other objects are no firewall rules")]
fn concerns_input(event: &KernelEvent) -> bool {
    let (KernelEvent::Added(object) | KernelEvent::Removed(object)) = event;
    match object {
        KernelObject::Table(table)
        | KernelObject::Chain(table, _)
        | KernelObject::FilterRule(table, _)
        | KernelObject::Elements(table, _) => {
            table == INPUT_TABLE || !is_own(table) && table != "nat"
        }
        KernelObject::Unknown => true,
        _ => false,
    }
}
