//! Finds the file of a release that suits a machine, and installs it there.

use crate::command::node::machines::facts::{self, Facts};
use crate::command::node::machines::machine::Machine;
use crate::command::node::machines::progress::Progress;
use anyhow::{Context, bail, ensure};
use aws_lc_rs::digest::{SHA256, digest};
use clap::Args;
use futures::TryStreamExt;
use std::env::consts;
use std::path::{Path, PathBuf};
use tokio::fs;
use tokio::process::Command;
use tokio::sync::{Mutex, OnceCell};
use tokio_util::io::{ReaderStream, StreamReader};

const INSTALL_SCRIPT: &str = include_str!("../../../../../../deploy/install.sh");
const UPLOAD_SCRIPT: &str = include_str!("upload.sh");

/// Where this build was published, if it was.
const RELEASE_URL: Option<&str> = option_env!("WEFT_RELEASE_URL");

/// The file that lists a release.
const SUMS: &str = "SHA256SUMS";

/// Bytes that an upload reads at a time.
const CHUNK: usize = 256 << 10;

/// The option that selects a release.
#[derive(Debug, Args)]
pub(crate) struct ReleaseArgs {
    /// Directory or URL of the release to install, as built by `make dist` [default: the release of
    /// this program, or else this program itself]
    #[arg(long, value_name = "DIR|URL")]
    from: Option<String>,
}

#[derive(Debug)]
enum Source {
    Directory(PathBuf),
    Url(String),
    ThisProgram,
}

/// A package or binary of a release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Artifact {
    name: String,
    checksum: String,
    pub(crate) version: String,
}

/// A release. Nothing is read or downloaded until a machine needs it.
#[derive(Debug)]
pub(crate) struct Release {
    source: Source,
    artifacts: OnceCell<Vec<Artifact>>,
    /// Directory of downloads; locked during one, so that machines share it.
    downloads: Mutex<PathBuf>,
}

impl Release {
    pub(crate) fn new(args: &ReleaseArgs, downloads: &Path) -> Release {
        let source = match args.from.as_deref().or(RELEASE_URL.filter(|url| !url.is_empty())) {
            Some(url) if url.starts_with("https://") || url.starts_with("http://") => {
                Source::Url(url.trim_end_matches('/').to_owned())
            }
            Some(dir) => Source::Directory(dir.into()),
            None => Source::ThisProgram,
        };
        Release { source, artifacts: OnceCell::new(), downloads: Mutex::new(downloads.to_owned()) }
    }

    /// Returns the file to install on a machine.
    pub(crate) async fn artifact(&self, facts: &Facts) -> anyhow::Result<&Artifact> {
        let architecture = facts.architecture()?;
        let artifacts = self.artifacts.get_or_try_init(|| self.list()).await?;
        let takes_package = facts.dpkg.as_deref() == Some(architecture);
        match (choose(artifacts, architecture, takes_package), &self.source) {
            (Some(artifact), _) => Ok(artifact),
            (None, Source::ThisProgram) => bail!(
                "it needs Weft for Linux on {architecture}, and this program is for {} on {}: \
                 \"make dist\" builds for both amd64 and arm64; then add --from target/dist",
                consts::OS,
                consts::ARCH
            ),
            (None, Source::Directory(_) | Source::Url(_)) => {
                bail!("the release's {SUMS} lists no file that it can install ({architecture})")
            }
        }
    }

    /// Uploads and installs Weft, and starts or restarts its daemon. `wrapper` is a command that
    /// runs the installation; it may be empty.
    pub(crate) async fn install(
        &self,
        machine: &Machine,
        wrapper: &[&str],
        progress: &Progress,
    ) -> anyhow::Result<()> {
        let Artifact { name, checksum, .. } = self.artifact(&machine.facts).await?;
        if matches!(self.source, Source::Url(_)) {
            progress.step(&format!("downloading {name}"));
        }
        let path = self.fetch(name).await?;
        let file = fs::File::open(&path).await.with_context(|| cannot_read(&path))?;
        let size = usize::try_from(file.metadata().await?.len())?.max(1);
        progress.step(&format!("uploading {name}"));
        let mut sent = 0;
        let chunks = ReaderStream::with_capacity(file, CHUNK).inspect_ok(|chunk| {
            sent += chunk.len();
            progress.detail(&format!("uploading {name}: {}%", sent * 100 / size));
        });
        let words =
            [wrapper, &["sh", "-c", UPLOAD_SCRIPT, "sh", INSTALL_SCRIPT, name, checksum]].concat();
        let installing = machine.session.stream(&words, StreamReader::new(chunks), show(progress));
        installing.await.context("cannot install Weft")
    }

    async fn list(&self) -> anyhow::Result<Vec<Artifact>> {
        let path = self.fetch(SUMS).await?;
        let content = fs::read(&path).await.with_context(|| cannot_read(&path))?;
        if !matches!(self.source, Source::ThisProgram) {
            return Ok(parse_sums(&String::from_utf8_lossy(&content)));
        }
        let version = env!("CARGO_PKG_VERSION");
        let checksum = digest(&SHA256, &content);
        let own = facts::architecture(consts::ARCH).map(|architecture| Artifact {
            name: format!("weft_{version}_{}_{architecture}", consts::OS),
            checksum: checksum.as_ref().iter().map(|byte| format!("{byte:02x}")).collect(),
            version: version.to_owned(),
        });
        Ok(own.into_iter().collect())
    }

    /// Returns the local path of a file of the release.
    async fn fetch(&self, name: &str) -> anyhow::Result<PathBuf> {
        match &self.source {
            Source::Directory(dir) => Ok(dir.join(name)),
            Source::ThisProgram => std::env::current_exe().context("cannot find this program"),
            Source::Url(url) => {
                let dir = self.downloads.lock().await;
                let (path, partial) = (dir.join(name), dir.join("partial"));
                if !path.exists() {
                    download(&format!("{url}/{name}"), &partial).await?;
                    fs::rename(&partial, &path).await?;
                }
                Ok(path)
            }
        }
    }
}

fn cannot_read(path: &Path) -> String {
    format!("cannot read {} on this machine", path.display())
}

async fn download(url: &str, path: &Path) -> anyhow::Result<()> {
    let ended = Command::new("curl")
        .args(["--fail", "--silent", "--show-error", "--location", "--globoff", "--retry", "3"])
        .args(["--user-agent", weft_http::USER_AGENT])
        .args(["--connect-timeout", "30", "--speed-time", "60", "--url", url, "--output"])
        .arg(path)
        .kill_on_drop(true)
        .output()
        .await
        .context("cannot run curl: install it, or download the release and pass it with --from")?;
    let reason = String::from_utf8_lossy(&ended.stderr);
    ensure!(ended.status.success(), "cannot download {url}: {}", reason.trim());
    Ok(())
}

/// Reads the lines of `sha256sum` that are about files named `weft_VERSION_...`.
fn parse_sums(text: &str) -> Vec<Artifact> {
    let parse = |line: &str| {
        let (checksum, name) = line.split_once(' ')?;
        let name = name.trim().trim_start_matches('*');
        let (version, _) = name.strip_prefix("weft_")?.split_once('_')?;
        // The name becomes a path, here and on the machines.
        name.chars().all(|c| c.is_ascii_alphanumeric() || "._+~-".contains(c)).then(|| Artifact {
            name: name.to_owned(),
            checksum: checksum.to_owned(),
            // Debian writes 1.0.0-rc.1 with a tilde.
            version: version.replace('~', "-"),
        })
    };
    text.lines().filter_map(parse).collect()
}

/// Installs what an option of the install script names, without Weft.
pub(crate) async fn install_only(
    option: &str,
    machine: &Machine,
    progress: &Progress,
) -> anyhow::Result<()> {
    let words = ["sh", "-c", INSTALL_SCRIPT, "install.sh", "--without-weft", option];
    machine.session.stream(&words, tokio::io::empty(), show(progress)).await
}

fn show(progress: &Progress) -> impl Fn(&str) {
    |line| progress.step(line.trim_start_matches("install.sh: "))
}

/// Prefers the package, as the install script does.
fn choose<'a>(
    all: &'a [Artifact],
    architecture: &str,
    takes_package: bool,
) -> Option<&'a Artifact> {
    let find = |suffix: String| all.iter().find(|artifact| artifact.name.ends_with(&suffix));
    let package = find(format!("_{architecture}.deb")).filter(|_| takes_package);
    package.or_else(|| find(format!("_linux_{architecture}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::node::machines::fixture::debian;

    #[test]
    fn a_machine_gets_the_package_if_it_can_and_otherwise_the_binary() {
        let all = parse_sums(
            "00  install.sh\n11  weft_1.0.0~rc.1_amd64.deb\n22 *weft_1.0.0-rc.1_linux_amd64\n\
             33  weft_1_/../x_arm64.deb\n",
        );
        let chosen = |architecture, takes_package| {
            choose(&all, architecture, takes_package).map(|it| (&*it.checksum, &*it.version))
        };
        assert_eq!(chosen("amd64", true), Some(("11", "1.0.0-rc.1")));
        assert_eq!(chosen("amd64", false), Some(("22", "1.0.0-rc.1")));
        assert_eq!(chosen("arm64", true), None);
    }

    #[tokio::test]
    async fn this_program_is_not_installed_on_another_kind_of_processor() {
        let own = parse_sums("00  weft_0.3.0_linux_amd64");
        let release = Release {
            source: Source::ThisProgram,
            artifacts: OnceCell::from(own),
            downloads: Mutex::default(),
        };
        release.artifact(&debian("")).await.unwrap();
        let error = release.artifact(&debian("processor=aarch64")).await.unwrap_err().to_string();
        assert!(error.contains("Linux on arm64") && error.contains("--from"), "{error}");
    }
}
