//! Runs `docker` or `podman` on this machine. As programs, they bring the user's contexts, logins
//! and `DOCKER_HOST` along.

use crate::command::image::archive::{self, SavedImage};
use crate::command::image::dockerfile::Dockerfile;
use crate::environment;
use anyhow::{Context, bail, ensure};
use clap::Args;
use serde::Deserialize;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWriteExt, BufReader};
use tokio::process::Command;
use weft_proto::spec::{Digest, ImageRef};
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
#[derive(Clone, Debug)]
pub(crate) struct Engine(PathBuf);

/// What an engine says about an image.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Inspected {
    pub(super) id: Digest,
    /// In bytes.
    pub(super) size: u64,
    repo_tags: Vec<String>,
}

/// A tag that is removed on drop, so also if the user interrupts the command.
struct TemporaryTag<'a> {
    engine: &'a Engine,
    name: String,
}

impl Drop for TemporaryTag<'_> {
    fn drop(&mut self) {
        let mut command = std::process::Command::new(&self.engine.0);
        drop(command.args(["rmi", "--no-prune", self.name.as_str()]).output());
    }
}

/// The builder that an engine uses for a recipe.
#[derive(Debug)]
pub(crate) struct Builder<'a> {
    engine: &'a Engine,
    recipe: &'a Recipe,
    /// Its help text, which tells what it is.
    help: String,
}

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

    /// Returns the output of a command, if it succeeds.
    pub(super) async fn output(&self, verb: &str, args: &[&str]) -> Option<Vec<u8>> {
        let output = self.command(verb).args(args).output().await.ok()?;
        output.status.success().then_some(output.stdout)
    }

    /// Describes an image, unless it has no tag: removing a temporary one would then delete it.
    pub(super) async fn inspect_tagged(&self, image: &str) -> Option<Inspected> {
        let output = self.output("inspect", &["--type=image", image]).await?;
        let [found]: [Inspected; 1] = serde_json::from_slice(&output).ok()?;
        (!found.repo_tags.is_empty()).then_some(found)
    }

    /// Checks for Podman, which compresses all layers again for a registry on another port.
    pub(super) async fn is_podman(&self) -> bool {
        let help = self.output("push", &["--help"]).await.unwrap_or_default();
        String::from_utf8_lossy(&help).contains("--tls-verify")
    }

    /// Pushes an image that has a tag. Docker pushes only what is named after the registry.
    pub(super) async fn push(&self, id: &Digest, repository: &str) -> Option<()> {
        let name = format!("{repository}:{:016x}", rand::random::<u64>());
        let tag = TemporaryTag { engine: self, name };
        self.output("tag", &[id.as_str(), tag.name.as_str()]).await?;
        self.output("push", &[tag.name.as_str()]).await.map(drop)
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

    /// Exports the image of a build by its ID, since another build may have taken its tag.
    pub(crate) async fn save_built(
        &self,
        id: Option<&Digest>,
        tag: &ImageRef,
    ) -> anyhow::Result<SavedImage> {
        let Some(id) = id else {
            return Ok(self.save(tag.as_str(), tag).await?.swap_remove(0));
        };
        let error = match self.save(id.as_str(), tag).await {
            Ok(mut images) => return Ok(images.swap_remove(0)),
            Err(error) => error,
        };
        // Some builders report the digest of the config, which is no ID in containerd's image store.
        let tagged = self.save(tag.as_str(), tag).await.unwrap_or_default();
        tagged.into_iter().find(|image| Digest::of(&image.config) == *id).ok_or(error)
    }

    fn build_command(&self, recipe: &Recipe) -> Command {
        let mut command = self.command("build");
        // Podman's default format has no health check.
        command.env("BUILDAH_FORMAT", "docker");
        let is_new = |flag: &String| BUILDKIT_FLAGS.iter().any(|new| flag.starts_with(new));
        if !recipe.secrets.is_empty()
            || recipe.flags.iter().any(is_new)
            || Dockerfile::of(recipe).needs_buildkit()
        {
            command.env("DOCKER_BUILDKIT", "1");
        }
        command
    }

    pub(crate) async fn builder<'a>(&'a self, recipe: &'a Recipe) -> anyhow::Result<Builder<'a>> {
        check_context(recipe)?;
        let help = self.build_command(recipe).arg("--help").output().await;
        let help = String::from_utf8_lossy(&help.with_context(|| self.cannot_run())?.stdout).into();
        Ok(Builder { engine: self, recipe, help })
    }
}

/// Checks that the context of a build exists, unless it is a URL.
pub(crate) fn check_context(recipe: &Recipe) -> anyhow::Result<()> {
    if recipe.context.starts_with('/') && !Path::new(&recipe.context).is_dir() {
        bail!("its build context {} is no directory", recipe.context);
    }
    Ok(())
}

impl Builder<'_> {
    /// Checks whether it is BuildKit, and neither Docker's legacy builder nor Podman's.
    pub(crate) fn is_buildkit(&self) -> bool {
        self.help.contains("--ssh") && !self.help.contains("--layers")
    }

    /// Builds an image, and returns its ID unless the program runs where it cannot write to our files.
    /// Its output goes to standard error, with `prefix` before each line.
    pub(crate) async fn build(
        &self,
        tags: &[ImageRef],
        platform: &str,
        prefix: Option<&str>,
    ) -> anyhow::Result<Option<Digest>> {
        let Builder { engine, recipe, help } = self;
        let id_file = tempfile::NamedTempFile::new().context("cannot create a temporary file")?;
        let mut command = engine.build_command(recipe);
        command
            .args(tags.iter().map(|tag| format!("--tag={tag}")))
            .arg(format!("--platform={platform}"))
            .arg(format!("--iidfile={}", id_file.path().display()))
            .args(&recipe.flags);
        // Some builders of buildx keep the image to themselves otherwise. Those without the flag
        // reject it.
        if help.contains("--load") {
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
        if prefix.is_some() {
            command.stdout(Stdio::piped()).stderr(Stdio::piped());
        }
        let mut child = command.spawn().with_context(|| engine.cannot_run())?;
        if let Some((mut input, text)) = child.stdin.take().zip(recipe.inline.as_ref()) {
            // If the engine does not read it, its exit code tells why.
            drop(input.write_all(text.as_bytes()).await);
        }
        tokio::join!(relay(child.stdout.take(), prefix), relay(child.stderr.take(), prefix));
        let (status, program) = (child.wait().await?, engine.0.display());
        ensure!(
            status.success(),
            "\"{program} build\" failed for {platform} ({status}), as shown above"
        );
        let id = std::fs::read_to_string(id_file.path()).unwrap_or_default();
        Ok(format!("sha256:{}", id.trim().trim_start_matches("sha256:")).parse().ok())
    }
}

async fn relay(output: Option<impl AsyncRead + Unpin>, prefix: Option<&str>) {
    let Some((output, prefix)) = output.zip(prefix) else { return };
    let mut lines = BufReader::new(output).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        eprintln!("{prefix} | {}", String::from_utf8_lossy(&line));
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
            let builder = engine.builder(&recipe).await.unwrap();
            builder.build(&["app".parse().unwrap()], "linux/amd64", None).await.unwrap();
            let args = fs::read_to_string(dir.path().join("engine.args")).unwrap();
            assert_eq!(args.contains("--load"), expected, "{args}");
        }
    }
}
