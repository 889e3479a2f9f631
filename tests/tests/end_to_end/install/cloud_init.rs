//! Runs the scripts in `deploy/cloud-init`, filled in as each release has told users to.

use anyhow::{Context, ensure};
use std::fs;
use std::process::Command;

const FILES: [&str; 3] = [
    include_str!("../../../../deploy/cloud-init/first.yaml"),
    include_str!("../../../../deploy/cloud-init/manager.yaml"),
    include_str!("../../../../deploy/cloud-init/worker.yaml"),
];

/// `apt-get` while another program has dpkg's lock: it gives up unless it is told to wait.
const BUSY_APT: &str = r#"case "$*" in
    *'-o DPkg::Lock::Timeout='[1-9]*) shift $(($# - 1)); cat "$1" ;;
    *) echo 'E: Could not get lock /var/lib/dpkg/lock-frontend' >&2; exit 100 ;;
esac"#;

/// Returns what a script has installed. Only `curl` is real, and only a temporary directory changes.
fn installed(file: &str, placeholder: &str, path: &str) -> anyhow::Result<String> {
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join("install.sh"), "echo release")?;
    fs::write(dir.path().join("weft_1.deb"), "package")?;
    fs::write(dir.path().join("busy-apt"), BUSY_APT)?;
    let (_, script) = file.split_once("  - |\n").context("no script")?;
    let script = script
        .replace("/var/cache/", "./")
        .replace("/root/", "./")
        .replace("apt-get install", "sh busy-apt")
        .replace("weft cluster", "true")
        .replace(placeholder, &format!("file://{}{path}", dir.path().display()));
    let output = Command::new("sh").args(["-c", &script]).current_dir(dir.path()).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

#[test]
fn user_data_takes_the_url_of_a_release_or_of_a_package() -> anyhow::Result<()> {
    for file in FILES {
        assert_eq!(installed(file, "RELEASE_URL", "")?, "release");
        assert_eq!(installed(file, "PACKAGE_URL", "/weft_1.deb")?, "package");
    }
    Ok(())
}
