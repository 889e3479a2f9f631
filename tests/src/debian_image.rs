//! Makes container images of programs that Debian's packages installed on this machine.

use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Directory with a folder for each version of PostgreSQL.
const POSTGRES: &str = "/usr/lib/postgresql";

/// Parts of packages that are large and of no use here.
const LEFT_OUT: [&str; 2] = ["*/bitcode", "*/llvmjit*"];

/// An image of programs with the libraries that they load.
#[derive(Clone, Copy, Debug)]
pub struct DebianImage<'a> {
    /// Programs of this machine.
    pub programs: &'a [&'a str],
    /// Directories of this machine.
    pub dirs: &'a [&'a str],
    /// Further files, and what is in them: the owner may execute them.
    pub files: &'a [(&'a str, &'a str)],
    /// Settings as in a Dockerfile.
    pub changes: &'a [&'a str],
}

impl DebianImage<'_> {
    /// Writes the archive from which engines import the image. `dir` is for what is not on this machine.
    pub(crate) fn pack(&self, dir: &Path, archive: &Path) -> anyhow::Result<()> {
        let mut paths: BTreeSet<String> = BTreeSet::new();
        for program in self.programs {
            paths.extend(libraries(program)?);
            paths.insert((*program).to_owned());
        }
        paths.extend(self.dirs.iter().map(|dir| (*dir).to_owned()));
        for (path, text) in self.files {
            crate::docker::write_program(&dir.join(path), text)?;
        }
        let excluded = LEFT_OUT.map(|what| format!("--exclude={what}"));
        // Libraries are links to the version that is installed.
        let packed = Command::new("tar")
            .args(["--dereference", "-C", "/", "-cf"])
            .arg(archive)
            .args(excluded)
            .args(paths.iter().map(|path| path.trim_start_matches('/')))
            .arg("-C")
            .arg(dir)
            .arg(".")
            .output()?;
        let said = String::from_utf8_lossy(&packed.stderr);
        ensure!(packed.status.success(), "{said}");
        Ok(())
    }
}

/// Directory of the newest PostgreSQL on this machine, and that of its data files.
///
/// # Errors
/// There is none.
pub fn postgres_dirs() -> anyhow::Result<(PathBuf, PathBuf)> {
    let missing = "postgresql is missing: run deploy/install-deps.sh";
    let newest = fs::read_dir(POSTGRES)
        .context(missing)?
        .filter_map(|found| found.ok()?.file_name().into_string().ok())
        .max_by_key(|version| version.parse::<u32>().ok())
        .context(missing)?;
    let shared = Path::new("/usr/share/postgresql").join(&newest);
    Ok((Path::new(POSTGRES).join(newest), shared))
}

/// Shared libraries of a program, and its loader. None for one that needs none.
fn libraries(program: &str) -> anyhow::Result<Vec<String>> {
    let output = Command::new("ldd").arg(program).output()?;
    let text = String::from_utf8(output.stdout)?;
    Ok(text
        .lines()
        .filter_map(|line| {
            line.split_whitespace().find(|word| word.starts_with('/')).map(str::to_owned)
        })
        .collect())
}
