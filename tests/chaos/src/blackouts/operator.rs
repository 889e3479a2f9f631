//! Does what `weft status` says, until the site serves again.

use super::site::{MANAGERS, RELEASED, Site};
use anyhow::{Context, ensure};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Time limit for the cluster to return, with the operator's help.
const RETURNS_WITHIN: Duration = Duration::from_secs(180);
/// Time that a remedy gets to end its problem, before it is tried again.
const PATIENCE: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Beginnings of the commands that the operator runs if they are recommended. No machine is lost.
const REMEDIES: [&str; 4] = ["cluster resume", "service start ", "node demote ", "node promote "];

/// Waits until all clients are served, all managers vote, and no problem is listed. Returns the commands
/// that were needed.
pub(super) fn recover(site: &Site) -> anyhow::Result<Vec<String>> {
    let (begun, mut done) = (Instant::now(), Vec::new());
    let (mut pending, mut acts_at) = (Vec::new(), begun);
    loop {
        // As systemd restarts one that has exited.
        site.cluster.nodes().for_each(|node| drop(node.start_daemon()));
        let status = weft(site, "status").unwrap_or_else(|error| error.to_string());
        if pending.is_empty() && Instant::now() >= acts_at {
            pending = remedies(&status);
        }
        if let Some(command) = pending.first().cloned()
            && let Ok(output) = carry_out(site, &command)
        {
            pending.remove(0);
            if command == "cluster resume" {
                pending.extend(remedies(&output));
            }
            done.push(command);
            acts_at = Instant::now() + PATIENCE;
        }
        match is_back(site, &status) {
            Ok(()) if pending.is_empty() => return Ok(done),
            outcome if begun.elapsed() > RETURNS_WITHIN => {
                let state =
                    format!("not back after {RETURNS_WITHIN:?}; ran {done:?}, but not {pending:?}");
                outcome.context(state.clone())?;
                anyhow::bail!(state);
            }
            Ok(()) | Err(_) => sleep(POLL_INTERVAL),
        }
    }
}

fn is_back(site: &Site, status: &str) -> anyhow::Result<()> {
    site.serves()?;
    ensure!(status.contains("no problems"), "{status}");
    let info = site.cluster.query_json(&["cluster", "info", "--format", "json"])?;
    let managers = &info["cluster"]["managers"];
    ensure!(managers["answering"] == MANAGERS && managers["voters"] == MANAGERS, "{managers}");
    Ok(())
}

fn carry_out(site: &Site, command: &str) -> anyhow::Result<String> {
    // The advice is to deploy the current versions first.
    if command.starts_with("service start ") {
        for service in RELEASED.iter().filter(|it| command.split(' ').any(|word| word == **it)) {
            weft(site, &format!("{} --detach", site.update_command(service)))?;
        }
        // It would wait for a node that has returned since, and needs another `cluster resume`.
        return weft(site, &format!("{command} --detach"));
    }
    weft(site, command)
}

/// Runs a command on the first manager that can, and returns all of its output.
fn weft(site: &Site, line: &str) -> anyhow::Result<String> {
    /// Exit code of `weft status` if there are problems.
    const PROBLEMS: i32 = 3;
    let mut last = String::new();
    for manager in &site.cluster.managers {
        let output = manager.weft(&Vec::from_iter(line.split(' ')))?;
        if output.success() || line == "status" && output.status.code() == Some(PROBLEMS) {
            return Ok(output.combined());
        }
        last = output.combined();
    }
    anyhow::bail!("weft {line}: {last}")
}

/// Returns the remedies that a text has, each up to the next punctuation and without `weft`.
fn remedies(text: &str) -> Vec<String> {
    let phrases = text.split(['`', '"', '\n', ',', '.']);
    let parts = phrases.filter_map(|phrase| Some(phrase.split_once("weft ")?.1.trim()));
    let mut found = Vec::new();
    for part in parts.filter(|part| REMEDIES.iter().any(|remedy| part.starts_with(remedy))) {
        if !found.iter().any(|known| known == part) {
            found.push(part.to_owned());
        }
    }
    found
}
