//! `weft units`: writes the systemd units, for installations without a package.

use anyhow::Context;
use clap::Args;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

const UNITS: [(&str, &str); 2] = [
    ("weft.service", include_str!("../../../deploy/weft.service")),
    ("weft-tasks.service", include_str!("../../../deploy/weft-tasks.service")),
];

/// Options of `weft units`.
#[derive(Debug, Args)]
pub(crate) struct UnitsArgs {
    /// Output directory, such as /etc/systemd/system
    dir: PathBuf,
}

pub(crate) fn run(args: &UnitsArgs) -> anyhow::Result<()> {
    UNITS.iter().try_for_each(|(name, text)| {
        let path = args.dir.join(name);
        fs::create_dir_all(&args.dir)
            .and_then(|()| replace(&path, text))
            .with_context(|| format!("cannot write {}", path.display()))
    })
}

/// Replaces a file atomically, since systemd takes an empty unit for a masked one.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    if fs::read(path).is_ok_and(|old| old == text.as_bytes()) {
        return Ok(());
    }
    let staged = path.with_extension("new");
    let mut file = File::create(&staged)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(staged, path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt;

    #[test]
    fn only_a_unit_that_differs_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let args = UnitsArgs { dir: dir.path().join("system") };
        let (daemon, tasks) = (args.dir.join("weft.service"), args.dir.join("weft-tasks.service"));
        run(&args).unwrap();
        let inode = fs::metadata(&tasks).unwrap().ino();
        fs::write(&daemon, "old").unwrap();
        run(&args).unwrap();
        assert!(fs::read_to_string(daemon).unwrap().contains("ExecStart=/usr/bin/weft daemon"));
        assert_eq!(fs::metadata(&tasks).unwrap().ino(), inode);
        assert_eq!(fs::read_dir(&args.dir).unwrap().count(), 2);
    }
}
