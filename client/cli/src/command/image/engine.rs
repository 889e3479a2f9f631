//! Runs `docker` or `podman` on this machine. As programs, they bring the user's contexts, logins
//! and `DOCKER_HOST` along.

use crate::command::image::archive::{self, SavedImage};
use crate::environment;
use anyhow::{Context, bail};
use clap::Args;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use weft_proto::spec::ImageRef;
use weft_stack::Recipe;

/// The engines, in order of preference.
const PROGRAMS: [&str; 2] = ["docker", "podman"];
/// Flags that Docker's legacy builder lacks.
const BUILDKIT_FLAGS: [&str; 3] = ["--ssh=", "--build-context=", "--cache-to="];

/// Selects the container engine of this machine.
#[derive(Debug, Args)]
pub(crate) struct EngineArgs {
    /// Program that builds and exports images on this machine [default: docker, or else podman]
    #[arg(long, value_name = "PROGRAM", env = "WEFT_ENGINE", hide_env_values = true)]
    engine: Option<PathBuf>,
}

/// The command-line program of an engine.
#[derive(Debug)]
pub(crate) struct Engine(PathBuf);

impl EngineArgs {
    pub(crate) fn find(&self) -> anyhow::Result<Engine> {
        let path = environment::variable("PATH").unwrap_or_default();
        let is_installed =
            |name: &&str| std::env::split_paths(&path).any(|it| it.join(name).is_file());
        let found = || PROGRAMS.into_iter().find(is_installed).map(PathBuf::from);
        self.engine.clone().or_else(found).map(Engine).context(
            "this machine has neither docker nor podman, which build and export images: install one",
        )
    }
}

impl Engine {
    fn command(&self, verb: &str) -> Command {
        let mut command = Command::new(&self.0);
        command.arg(verb).stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    fn cannot_run(&self) -> String {
        format!("cannot run {}", self.0.display())
    }

    /// Exports an image. Unlike a push to a tunnel, that also works if the engine is in a virtual
    /// machine or on another host.
    pub(crate) async fn save(
        &self,
        image: &str,
        name: &ImageRef,
    ) -> anyhow::Result<Vec<SavedImage>> {
        let file = archive::temporary_file()?;
        let mut command = self.command("save");
        command.arg(image).stdout(file.try_clone()?).stderr(Stdio::piped());
        let output = command.spawn().with_context(|| self.cannot_run())?.wait_with_output().await?;
        if !output.status.success() {
            let why = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            let is_ours = why.contains("/dev/stdout") && why.contains("no space left");
            let why = if is_ours { archive::no_space() } else { why };
            bail!("\"{} save {image}\" failed: {why}", self.0.display());
        }
        SavedImage::read(file, name).with_context(|| format!("cannot read image {image}"))
    }

    fn builder(&self, recipe: &Recipe) -> Command {
        let mut command = self.command("build");
        // Podman's default format has no health check.
        command.env("BUILDAH_FORMAT", "docker");
        let is_new = |flag: &String| BUILDKIT_FLAGS.iter().any(|new| flag.starts_with(new));
        if !recipe.secrets.is_empty() || recipe.flags.iter().any(is_new) {
            command.env("DOCKER_BUILDKIT", "1");
        }
        command
    }

    /// Builds an image. The engine's output goes to standard error.
    pub(crate) async fn build(
        &self,
        recipe: &Recipe,
        name: &ImageRef,
        platform: &str,
    ) -> anyhow::Result<()> {
        if recipe.context.starts_with('/') && !Path::new(&recipe.context).is_dir() {
            bail!("its build context {} is no directory", recipe.context);
        }
        let mut command = self.builder(recipe);
        command
            .args([format!("--tag={name}"), format!("--platform={platform}")])
            .args(&recipe.flags);
        // Some builders of buildx keep the image to themselves otherwise, and `save` would export
        // an older one. Builders without the flag reject it.
        let help = self.builder(recipe).arg("--help").output().await;
        if String::from_utf8_lossy(&help.with_context(|| self.cannot_run())?.stdout)
            .contains("--load")
        {
            command.arg("--load");
        }
        // Through the environment, so that they are neither on a disk nor in the list of processes.
        for (number, (id, data)) in recipe.secrets.iter().enumerate() {
            let variable = format!("WEFT_BUILD_SECRET_{number}");
            command.arg(format!("--secret=id={id},env={variable}"));
            command.env(variable, OsStr::from_bytes(data.bytes()));
        }
        if recipe.inline.is_some() {
            command.arg("--file=-").stdin(Stdio::piped());
        } else if let Some(path) = &recipe.dockerfile {
            command.arg("--file").arg(path);
        }
        command.arg(&recipe.context).stdout(io::stderr());
        let mut child = command.spawn().with_context(|| self.cannot_run())?;
        if let Some((mut input, text)) = child.stdin.take().zip(recipe.inline.as_ref()) {
            // If the engine does not read it, its exit code tells why.
            drop(input.write_all(text.as_bytes()).await);
        }
        let status = child.wait().await?;
        if !status.success() {
            bail!(
                "\"{} build\" failed for {platform} ({status}), as shown above",
                self.0.display()
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    #[tokio::test]
    async fn the_image_is_loaded_into_the_engine_if_the_builder_has_a_flag_for_it() {
        for (help, expected) in [("--load", true), ("--pull", false)] {
            let dir = tempfile::tempdir().unwrap();
            let engine = Engine(dir.path().join("engine"));
            let script = format!(
                "#!/bin/sh\nif [ $2 = --help ]; then echo {help}; else echo \"$@\" >\"$0.args\"; fi"
            );
            fs::write(&engine.0, script).unwrap();
            fs::set_permissions(&engine.0, fs::Permissions::from_mode(0o755)).unwrap();
            let mut recipe = Recipe::default();
            recipe.context.push('/');
            engine.build(&recipe, &"app".parse().unwrap(), "linux/amd64").await.unwrap();
            let args = fs::read_to_string(dir.path().join("engine.args")).unwrap();
            assert_eq!(args.contains("--load"), expected, "{args}");
        }
    }
}
