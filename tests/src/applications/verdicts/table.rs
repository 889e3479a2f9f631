//! Reads `tests/verdicts`. The head of `table.yaml` describes the keys of a release.

use crate::applications::in_tests;
use anyhow::Context;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;

pub(super) struct Table {
    /// Compose files, by name.
    sites: BTreeMap<String, Value>,
    pub(super) releases: BTreeMap<Kind, BTreeMap<String, Release>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Bad,
    Good,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Release {
    pub(super) site: String,
    pub(super) before: Option<Value>,
    pub(super) change: Value,
    #[serde(default)]
    pub(super) retried: bool,
    #[serde(default)]
    pub(super) lossless: bool,
    pub(super) page: Option<String>,
    pub(super) also: Option<String>,
    pub(super) pruned_to: Option<String>,
    #[serde(default)]
    pub(super) published: bool,
    #[serde(default)]
    pub(super) postgres: bool,
    #[serde(default)]
    pub(super) node_down: bool,
    #[serde(default)]
    pub(super) only_quiet: bool,
    pub(super) job_run: Option<JobRun>,
    pub(super) meanwhile: Option<Meanwhile>,
    pub(super) says: Option<String>,
    pub(super) collects: Option<String>,
}

/// The state of a scheduled job's last run when the release begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum JobRun {
    Failed,
    Running,
}

/// What a colleague does to a service while the release waits for its migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Meanwhile {
    Scale,
    Update,
    Remove,
}

impl Table {
    pub(super) fn read() -> anyhow::Result<Self> {
        Ok(Table { sites: read("sites.yaml")?, releases: read("table.yaml")? })
    }

    /// Returns a Compose file.
    pub(super) fn site(&self, name: &str) -> anyhow::Result<&Value> {
        self.sites.get(name).with_context(|| format!("no site {name}"))
    }
}

fn read<T: serde::de::DeserializeOwned>(file: &str) -> anyhow::Result<T> {
    serde_saphyr::from_str(&fs::read_to_string(in_tests("verdicts").join(file))?)
        .with_context(|| format!("cannot read {file}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_release_of_the_table_names_sites_that_exist() {
        let table = Table::read().unwrap();
        for release in table.releases.values().flat_map(BTreeMap::values) {
            for name in release.pruned_to.iter().chain([&release.site]) {
                assert!(table.site(name).unwrap()["services"].is_object(), "{name}");
            }
        }
    }
}
