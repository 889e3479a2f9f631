//! `weft man`: writes the man pages that packages ship.

use anyhow::Context;
use clap::Args;
use std::path::PathBuf;

/// Options of `weft man`.
#[derive(Debug, Args)]
pub(crate) struct ManArgs {
    /// Output directory; one page is written per command
    dir: PathBuf,
}

pub(crate) fn run(root: clap::Command, args: &ManArgs) -> anyhow::Result<()> {
    let dir = &args.dir;
    std::fs::create_dir_all(dir)
        .and_then(|()| clap_mangen::generate_to(root, dir))
        .with_context(|| format!("cannot write man pages to {}", dir.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Cli;
    use clap::CommandFactory;

    #[test]
    fn every_visible_command_has_a_page_with_its_options() {
        let dir = tempfile::tempdir().unwrap();
        let args = ManArgs { dir: dir.path().join("man1") };
        run(Cli::command(), &args).unwrap();
        let page = |name| std::fs::read_to_string(args.dir.join(name));
        let create = page("weft-service-create.1").unwrap();
        assert!(create.contains("replicas"), "{create}");
        assert!(page("weft.1").unwrap().contains("weft\\-service(1)"));
        assert!(page("weft-man.1").is_err(), "hidden commands have none");
    }
}
