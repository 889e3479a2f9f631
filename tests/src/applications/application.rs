//! Reads the folder of an application.

use super::images::REGISTRY;
use super::in_tests;
use anyhow::{Context, ensure};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

const SETTINGS: &str = "application.yaml";

/// A project that does under Compose what Weft's router does.
pub(super) const PROXY: &str = "proxy.yaml";

/// A script that runs servers on the client's machine.
pub(super) const OUTSIDE: &str = "outside.sh";

/// How many applications may work differently on Weft.
const MAX_DIFFERENCES: usize = 2;

/// A Compose project with a check.
#[derive(Clone, Debug)]
pub struct Application {
    /// Name of its folder, and of its stack.
    pub name: String,
    pub(super) folder: PathBuf,
    /// Recipes of the images in its Compose file.
    pub(super) images: BTreeSet<String>,
    pub(super) settings: Settings,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    /// Recipe of the image in which its check runs.
    pub(super) client: String,
    /// Services that the release changes.
    release: Vec<String>,
    /// Text by which Weft's deployment names the cure for a difference from Compose.
    pub(super) difference: Option<String>,
    /// Text by which it names the cure that `cured.yaml` applies.
    pub(super) cure: Option<String>,
    pub(super) shared_network: Option<SharedNetwork>,
}

/// A service that runs in the network of another one.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SharedNetwork {
    pub(super) owner: String,
    pub(super) joiner: String,
    /// The volume that is moved.
    pub(super) volume: String,
    /// The owner is a VPN client with a firewall.
    #[serde(default)]
    pub(super) firewall: bool,
}

impl Application {
    /// Reads all applications, sorted by name.
    pub fn all() -> anyhow::Result<Vec<Self>> {
        let mut all = Vec::new();
        for entry in fs::read_dir(in_tests("applications"))? {
            let entry = entry?;
            if entry.path().join("compose.yaml").exists() {
                all.push(Self::named(&entry.file_name().to_string_lossy())?);
            }
        }
        all.sort_by(|a, b| a.name.cmp(&b.name));
        let differing = all.iter().filter(|one| one.settings.difference.is_some()).count();
        ensure!(
            differing <= MAX_DIFFERENCES,
            "{differing} applications declare a difference, but at most {MAX_DIFFERENCES} may"
        );
        Ok(all)
    }

    /// Reads one application.
    pub fn named(name: &str) -> anyhow::Result<Self> {
        let folder = in_tests("applications").join(name);
        let failed = |file| format!("cannot read tests/applications/{name}/{file}");
        let read = |file| fs::read_to_string(folder.join(file)).with_context(|| failed(file));
        let settings =
            serde_saphyr::from_str(&read(SETTINGS)?).with_context(|| failed(SETTINGS))?;
        let files = read("compose.yaml")? + &read(PROXY).unwrap_or_default();
        let images = files
            .split_whitespace()
            .filter_map(|word| Some(word.strip_prefix(REGISTRY)?.split_once(':')?.0.to_owned()))
            .collect();
        Ok(Application { name: name.to_owned(), folder, images, settings })
    }

    /// Recipes of its own images and of its client's.
    pub(super) fn recipes(&self) -> impl Iterator<Item = &String> {
        self.images.iter().chain([&self.settings.client])
    }

    /// The override file of a harmless release: it sets a variable that nothing reads.
    pub(super) fn release(&self) -> Value {
        let changed = |name: &String| (name.clone(), json!({"environment": {"RELEASE": "2"}}));
        let services: Map<_, _> = self.settings.release.iter().map(changed).collect();
        json!({"services": services})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_application_has_a_check_and_the_recipes_of_its_images() {
        for application in Application::all().unwrap() {
            assert!(application.folder.join("check.sh").exists(), "{}", application.name);
            for recipe in application.recipes() {
                assert!(in_tests("applications/images").join(recipe).exists(), "{recipe}");
            }
        }
    }
}
