//! Reads the variables of many services.

use anyhow::Context;
use std::collections::{BTreeMap, BTreeSet};
use weft_rig::{Host, contract};

/// Services per run of `weft service inspect`, which must end within the rig's timeout for a command.
const BATCH: usize = 100;

/// Returns the variables of all services of a cluster as `NAME=VALUE`, by the services' names.
///
/// # Errors
/// The manager does not answer.
pub fn service_variables(manager: &Host) -> anyhow::Result<BTreeMap<String, BTreeSet<String>>> {
    let listed = manager.weft_ok(&["service", "ls", "--quiet"])?;
    let ids: Vec<&str> = listed.lines().collect();
    let mut variables = BTreeMap::new();
    for batch in ids.chunks(BATCH) {
        let inspect = [["service", "inspect"].as_slice(), batch].concat();
        for service in contract::rows(&manager.weft_json(&inspect)?) {
            let spec = &service["spec"];
            let name = spec["name"].as_str().context("a service has no name")?;
            let env: BTreeSet<String> = serde_json::from_value(spec["task"]["env"].clone())?;
            variables.insert(name.to_owned(), env);
        }
    }
    Ok(variables)
}
