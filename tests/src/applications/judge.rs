//! Runs applications under Docker Compose, and caches the outcomes of those that pass.

use super::{Application, Orchestrator, Outcome, Run};
use crate::engine_version::dockerd_flags;
use anyhow::Context;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Docker Compose on one machine.
#[derive(Debug)]
pub struct Judge<'a> {
    /// The program `docker-compose`.
    pub compose: &'a Path,
    /// How applications are run.
    pub run: &'a Run<'a>,
    /// Whether to ignore cached outcomes.
    pub anew: bool,
}

impl Judge<'_> {
    /// Returns the outcome of each application.
    pub fn outcomes(&self, applications: &[Application]) -> anyhow::Result<Vec<Outcome>> {
        let versions = [version(self.compose)?, version(Path::new("dockerd"))?];
        let (mut known, mut missing) = (Vec::new(), Vec::new());
        for application in applications {
            let file = self.cache_file(application, &versions)?;
            let stored = fs::read(&file).ok().filter(|_| !self.anew);
            let outcome = stored.and_then(|json| serde_json::from_slice::<Outcome>(&json).ok());
            let outcome = outcome.filter(Outcome::passed);
            if outcome.is_none() {
                missing.push(application.clone());
            }
            known.push((file, outcome));
        }
        let compose = Orchestrator::Compose(self.compose.to_owned());
        let mut fresh = self.run.outcomes(&compose, &missing)?.into_iter();
        let complete = |(file, cached): (PathBuf, Option<Outcome>)| {
            let outcome = cached.or_else(|| fresh.next()).context("an outcome is missing")?;
            fs::write(file, serde_json::to_vec(&outcome)?)?;
            Ok(outcome)
        };
        known.into_iter().map(complete).collect()
    }

    /// Its name depends on the versions of the tools, and the application's files and images.
    fn cache_file(
        &self,
        application: &Application,
        versions: &[Vec<u8>],
    ) -> anyhow::Result<PathBuf> {
        let mut key = DefaultHasher::new();
        (versions, dockerd_flags(), self.run.cpus.map(f64::to_bits)).hash(&mut key);
        application.recipes().for_each(|recipe| self.run.images.id(recipe).hash(&mut key));
        hash_files(&application.folder, &mut key)?;
        let dir = self.run.images.cache.join("judged");
        fs::create_dir_all(&dir)?;
        Ok(dir.join(format!("{}-{:016x}.json", application.name, key.finish())))
    }
}

fn version(program: &Path) -> anyhow::Result<Vec<u8>> {
    let output = Command::new(program).arg("--version").output();
    Ok(output.with_context(|| format!("cannot start {}", program.display()))?.stdout)
}

fn hash_files(path: &Path, key: &mut DefaultHasher) -> anyhow::Result<()> {
    if path.is_file() {
        (path.file_name(), fs::read(path)?).hash(key);
        return Ok(());
    }
    let mut entries = fs::read_dir(path)?.collect::<Result<Vec<_>, _>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    entries.iter().try_for_each(|entry| hash_files(&entry.path(), key))
}
