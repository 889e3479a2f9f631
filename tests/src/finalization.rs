//! Observes the finalization of an upgrade as a user does.

use crate::TIMEOUT;
use anyhow::{Context, ensure};
use serde_json::Value;
use std::fs;
use weft_rig::{Host, contract, poll};

/// The labels that an upgrade may add to a service, with their values.
pub(crate) const ADDED_LABELS: [(&str, &str); 5] = [
    ("weft.default-hostname", "{{.Task.Name}}"),
    ("weft.default-restart", "any"),
    ("weft.default-traefik-enable", "true"),
    ("weft.routes-from-labels", "false"),
    ("weft.send-ignored-files", "true"),
];

/// Checks whether a manager's backups have the format that the previous release refuses.
///
/// # Errors
/// The manager takes no backup.
pub fn is_finalized(manager: &Host) -> anyhow::Result<bool> {
    let file = manager.dir().join("finalization.backup");
    manager.weft_ok(&["cluster", "backup", "--force", &file.display().to_string()])?;
    Ok(fs::read(file)?.starts_with(b"weftbak3"))
}

/// Waits until the upgrade is finalized, and `weft status` no longer reports it.
///
/// # Errors
/// That does not happen in time.
pub fn wait_for_finalization(manager: &Host) -> anyhow::Result<()> {
    let mut status = String::new();
    let finalized = poll::until(TIMEOUT, || {
        // It exits with 3 if there is any other problem.
        status = manager.weft(&["status", "--format", "json"]).ok()?.stdout;
        let shown: Value = serde_json::from_str(&status).ok()?;
        let waits = shown["problems"].as_array()?.iter().any(|it| it["cause"] == "upgrade");
        (!waits && is_finalized(manager).ok()?).then_some(())
    });
    finalized.with_context(|| format!("the upgrade is not finalized: {status}"))
}

/// Checks that a service has exactly these of the labels that an upgrade may add. The keys are given
/// without `weft.`.
///
/// # Errors
/// It has others, or other values.
pub fn check_added_labels(manager: &Host, service: &str, keys: &[&str]) -> anyhow::Result<()> {
    let shown = manager.weft_json(&["service", "inspect", service])?;
    let labels = &contract::rows(&shown).first().context("no such service")?["spec"]["labels"];
    for (key, value) in ADDED_LABELS {
        let expected = keys.contains(&key.trim_start_matches("weft.")).then_some(value);
        ensure!(labels[key].as_str() == expected, "{service} must have {keys:?}: {labels}");
    }
    Ok(())
}
