//! Gives the machines of a test a restic whose calls are cheap, and buckets without a network.
//!
//! restic chooses keys that take half a second to derive, and derives one in each of the calls
//! of a backup. Here `init` writes a repository with a cheap key. Every other call is restic's own.
//! A location at Amazon S3 is a directory, for those who have the credentials.

use anyhow::Context;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

const ACCESS_KEY: &str = "test";
const SECRET_KEY: &str = "secret-of-the-bucket";

/// A directory with the programs `restic` and `weft`. Dropping it removes the buckets too.
#[derive(Debug)]
pub struct QuickRestic(TempDir);

impl QuickRestic {
    /// Creates the programs for the binary `weft`.
    pub fn new(weft: &Path) -> anyhow::Result<Self> {
        let weft = weft.canonicalize().with_context(|| format!("no binary {}", weft.display()))?;
        let this = QuickRestic(tempfile::tempdir()?);
        let dir = this.dir();
        let start = format!(
            "#!/bin/sh\nPATH='{0}':${{PATH#'{0}':}} exec '{1}' \"$@\"\n",
            dir.display(),
            weft.display()
        );
        for (name, text) in [
            ("weft", start.as_str()),
            ("restic", include_str!("quick_restic/restic.sh")),
            ("init.py", include_str!("quick_restic/init.py")),
            ("credentials", &format!("{ACCESS_KEY}:{SECRET_KEY}")),
        ] {
            fs::write(dir.join(name), text)?;
            fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o755))?;
        }
        Ok(this)
    }

    /// The directory, for the beginning of a `PATH`.
    pub fn dir(&self) -> &Path {
        self.0.path()
    }

    /// The `weft` that uses this restic, for a rig.
    pub fn weft(&self) -> PathBuf {
        self.dir().join("weft")
    }

    /// The variables that open the buckets, as a file has them.
    pub fn credentials() -> String {
        format!("AWS_ACCESS_KEY_ID={ACCESS_KEY}\nAWS_SECRET_ACCESS_KEY={SECRET_KEY}\n")
    }

    /// Lists the arguments of each call so far for the repository in a directory.
    pub fn calls(&self, repository: &Path) -> anyhow::Result<Vec<String>> {
        let prefix = format!("{} ", repository.display());
        let log = fs::read_to_string(self.dir().join("calls"))?;
        Ok(log.lines().filter_map(|line| line.strip_prefix(&prefix)).map(str::to_owned).collect())
    }

    /// Lists the files in all buckets, each with its size.
    pub fn files_in_buckets(&self) -> anyhow::Result<Vec<String>> {
        Self::files_in(&self.dir().join("buckets"))
    }

    /// Lists the files below a directory, each with its size. restic names files after their hash.
    pub fn files_in(dir: &Path) -> anyhow::Result<Vec<String>> {
        let found =
            Command::new("find").arg(dir).args(["-type", "f", "-printf", "%P %s\n"]).output();
        Ok(crate::distinct(String::from_utf8(found?.stdout)?.lines().map(str::to_owned)))
    }

    /// Makes every call that would write fail at once, or ends that. Permissions do not stop root,
    /// and restic would try again for a minute.
    pub fn refuse_writes(&self, refuse: bool) -> anyhow::Result<()> {
        let marker = self.dir().join("refuses");
        Ok(if refuse { fs::write(marker, "") } else { fs::remove_file(marker) }?)
    }
}
