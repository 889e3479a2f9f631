//! Installs a daemon with `deploy/install.sh`: first the bare binary, then the package over it.

use super::Machine;
use anyhow::ensure;
use std::fs;
use std::process::Command;
use weft_rig::Rig;
use weft_tests::{debian_package, weft_binary};

/// Makes two releases of the package in the current directory: `package` and `bare`.
const RELEASES: &str = "
    mkdir package bare
    dpkg-deb --fsys-tarfile weft_*.deb | tar -xO ./usr/bin/weft >bare/weft_0.0.0_linux_amd64
    mv weft_*.deb package
    for release in package bare; do (cd $release && sha256sum weft_* >SHA256SUMS); done";

/// Starts a run of dpkg that is killed while it configures another package. It holds the lock until
/// the script says that it waits.
const INTERRUPTED_DPKG: &str = r#"
    mkdir -p /root/other/DEBIAN && cd /root
    printf '%s\n' 'Package: other' 'Version: 1' 'Architecture: all' 'Maintainer: a' \
        'Description: a' >other/DEBIAN/control
    printf '%s\n' '#!/bin/sh' '[ ! -e /root/locked ] || exit 0' 'touch /root/locked' \
        'until grep -qs waiting /root/output; do sleep 0.5; done' 'kill -9 $PPID' >other/DEBIAN/postinst
    chmod 755 other/DEBIAN/postinst
    dpkg-deb --build other >/dev/null
    systemd-run -q --unit other-dpkg dpkg --install /root/other.deb
    until [ -e locked ]; do sleep 0.1; done"#;

/// Makes `older.deb` of that other package.
const OLDER_PACKAGE: &str =
    "sed -i 's/other/weft/; s/^Version: 1/Version: 0.1/' /root/other/DEBIAN/control
    dpkg-deb --build /root/other older.deb >/dev/null";

#[test]
fn the_script_installs_a_binary_and_then_the_package_and_a_second_run_changes_nothing()
-> anyhow::Result<()> {
    let rig = Rig::new("install", &weft_binary()?)?;
    let machine = Machine::start(&rig, "debian")?;
    machine.sh("systemctl disable --now docker.socket docker.service containerd.service 2>&1")?;
    let dir = machine.host.dir();
    debian_package(&dir)?;
    ensure!(Command::new("sh").args(["-euc", RELEASES]).current_dir(&dir).status()?.success());
    fs::write(dir.join("install.sh"), include_str!("../../../../../deploy/install.sh"))?;
    let install = |release: &str| {
        machine.sh(&format!(
            "cd {}; sh install.sh --from {release} >/root/output; cat /root/output",
            dir.display()
        ))
    };
    let unit = || machine.sh("systemctl -q is-enabled weft; systemctl show -P FragmentPath weft");

    install("bare")?;
    assert_eq!(unit()?, "/etc/systemd/system/weft.service");
    let exemption = machine.sh("cat /etc/needrestart/conf.d/weft.conf")?;
    assert_eq!(exemption, include_str!("../../../../../deploy/needrestart.conf").trim());
    machine.sh("weft cluster init")?;
    let first = machine.daemon()?;
    assert!(install("bare")?.contains("already installed"));
    assert_eq!(machine.daemon()?, first);

    machine.sh(INTERRUPTED_DPKG)?;
    let output = install("package")?;
    let journal = machine.sh("journalctl --no-pager --lines 40 --unit other-dpkg; dmesg | tail")?;
    assert!(output.contains("waiting for another program"), "{output}\n{journal}");
    assert_eq!(machine.sh("dpkg --audit")?, "");
    assert_eq!(unit()?, "/lib/systemd/system/weft.service");
    let second = machine.daemon()?;
    assert_ne!(second, first);
    assert!(install("package")?.contains("already installed"));
    let refusal = install("bare").err().map(|error| error.to_string()).unwrap_or_default();
    assert!(refusal.contains("belongs to the Debian package"), "{refusal}");
    machine.sh(&format!("cd {}; {OLDER_PACKAGE}", dir.display()))?;
    let refusal = install("older.deb").err().map(|error| error.to_string()).unwrap_or_default();
    assert!(refusal.contains("a later version of Weft is installed"), "{refusal}");
    assert_eq!(machine.daemon()?, second);
    assert!(machine.sh("weft node ls")?.contains("Ready"));
    Ok(rig.down()?)
}
