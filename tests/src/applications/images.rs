//! Has the images of applications built, and loads them into engines.

use super::{Application, in_tests};
use crate::Docker;
use anyhow::{Context, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use weft_rig::{Host, Rig};

/// Start of every image's name. The domain is reserved, so no registry has these images.
pub(super) const REGISTRY: &str = "apps.test/";

/// Built images, by the names of their recipes.
#[derive(Debug, Deserialize)]
pub struct Images {
    pub(super) cache: PathBuf,
    images: BTreeMap<String, Image>,
}

/// Paths in the cache.
#[derive(Debug, Deserialize)]
struct Image {
    config: String,
    layers: Vec<PathBuf>,
}

impl Images {
    /// Builds those images of the applications that the cache lacks.
    pub fn build(applications: &[Application]) -> anyhow::Result<Self> {
        Self::from_recipes(applications.iter().flat_map(Application::recipes).map(String::as_str))
    }

    /// Builds those of these images that the cache lacks.
    pub fn from_recipes<'a>(recipes: impl IntoIterator<Item = &'a str>) -> anyhow::Result<Self> {
        let built = Command::new("python3")
            .arg("-B")
            .arg(in_tests("scripts/application_images"))
            .args(recipes)
            .stderr(Stdio::inherit())
            .output()
            .context("cannot start python3")?;
        ensure!(built.status.success(), "cannot build the images of the applications");
        Ok(serde_json::from_slice(&built.stdout)?)
    }

    /// The name of an image's configuration, which is its digest.
    pub(super) fn id(&self, recipe: &str) -> &str {
        &self.images[recipe].config
    }

    /// The directories of an image, as `run-in-image.sh` takes them.
    pub(super) fn layers(&self, recipe: &str) -> String {
        let root = |layer| self.cache.join(layer).join("root").display().to_string();
        self.images[recipe].layers.iter().rev().map(root).collect::<Vec<_>>().join(":")
    }

    /// Starts a Docker that has the images of applications.
    pub(super) fn start_engine(
        &self,
        rig: &Rig,
        host: &Host,
        applications: &[Application],
        cgroup: &str,
    ) -> anyhow::Result<Docker> {
        self.link("restore", host)?;
        let engine = Docker::start_in_cgroup(rig, host, cgroup)?;
        let present =
            engine.run(&["images", "--no-trunc", "--format", "{{.Repository}} {{.ID}}.json"])?;
        let missing: BTreeSet<_> = applications
            .iter()
            .flat_map(|application| &application.images)
            .filter(|recipe| !present.contains(&format!("/{recipe} sha256:{}", self.id(recipe))))
            .collect();
        if !missing.is_empty() {
            let named = missing
                .into_iter()
                .map(|recipe| (recipe.as_str(), format!("{REGISTRY}{recipe}:1")));
            self.load(named, &engine)?;
            self.link("save", host)?;
        }
        Ok(engine)
    }

    fn link(&self, verb: &str, host: &Host) -> anyhow::Result<()> {
        let linked = Command::new(in_tests("scripts/link-images.sh"))
            .arg(verb)
            .args([&self.cache, &Docker::data_dir(host)])
            .status()?;
        ensure!(linked.success(), "cannot {verb} the images of {}", host.name());
        Ok(())
    }

    /// Loads the images of recipes under the given names, as one stream, which has each shared layer once.
    pub fn load<'a>(
        &self,
        images: impl IntoIterator<Item = (&'a str, impl AsRef<str>)>,
        engine: &Docker,
    ) -> anyhow::Result<()> {
        let dir = tempfile::tempdir()?;
        let loaded = self.load_command(images, &engine.socket(), dir.path())?.output()?;
        let error = String::from_utf8_lossy(&loaded.stderr);
        ensure!(loaded.status.success(), "cannot load the images: {error}");
        Ok(())
    }

    /// Returns the command for [`Images::load`], which needs a file in `dir`.
    pub(super) fn load_command<'a>(
        &self,
        images: impl IntoIterator<Item = (&'a str, impl AsRef<str>)>,
        socket: &Path,
        dir: &Path,
    ) -> anyhow::Result<Command> {
        let (mut manifest, mut files) = (Vec::new(), BTreeSet::new());
        for (recipe, name) in images {
            let Image { config, layers } = &self.images[recipe];
            let layers: Vec<_> = layers.iter().map(|layer| layer.join("layer.tar")).collect();

            manifest.push(json!({"Config": config, "RepoTags": [name.as_ref()], "Layers": layers}));
            files.extend(layers.into_iter().chain([config.into()]));
        }
        fs::write(dir.join("manifest.json"), Value::from(manifest).to_string())?;
        let mut command = Command::new("sh");
        command
            .args(["-c", r#"tar -c -b 512 manifest.json -C "$@" | docker -H "unix://$0" load"#])
            .args([socket, &self.cache])
            .args(files)
            .current_dir(dir);
        Ok(command)
    }
}
