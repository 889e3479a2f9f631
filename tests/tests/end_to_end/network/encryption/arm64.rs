//! Installs the arm64 package in an emulated machine, and joins it to a cluster: `make arm64`.

use super::{CANARY, Capture, description, request};
use anyhow::{Context, ensure};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use weft_rig::{Host, contract, poll};
use weft_tests::{Cluster, Machines};

/// Every instruction of the guest is emulated.
const TIMEOUT: Duration = Duration::from_secs(900);

/// Hands the link of a host over to a guest.
const WIRE: &str = "
    ip address flush dev eth0
    ip tuntap add dev tap0 mode tap
    ip link add socket up type bridge
    ip link set eth0 master socket
    ip link set tap0 master socket up";

#[expect(clippy::disallowed_methods, reason = "tests have no command line of their own")]
fn directory(variable: &str) -> anyhow::Result<PathBuf> {
    Ok(std::env::var(variable).with_context(|| format!("{variable} is not set"))?.into())
}

fn run(host: &Host, script: &str, args: &[&Path]) -> anyhow::Result<()> {
    let mut shell = Command::new("sh");
    shell.args(["-euc", script, "sh"]).args(args).current_dir(host.dir());
    let output = host.run(shell)?;
    ensure!(output.success(), "{script}: {}", output.combined());
    Ok(())
}

/// Boots the guest in place of `host`, with the release in `/mnt`, and waits until it has run `job`.
fn boot(host: &Host, job: &str) -> anyhow::Result<()> {
    fs::write(host.dir().join("job"), job)?;
    let disk = r#"cp -r "$1" files; mv job files; mke2fs -q -t ext4 -d files job.img 256M"#;
    run(host, disk, &[&directory("ARM64_RELEASE")?])?;
    run(host, WIRE, &[])?;

    let console = host.dir().join("console.log");
    let log = File::create(&console)?;
    let mut qemu = Command::new(directory("ARM64_GUEST")?.join("boot"));
    qemu.args(["-snapshot", "-drive", "if=virtio,format=raw,file=job.img"])
        .args(["-netdev", "tap,id=wire,ifname=tap0,script=no,downscript=no"])
        .args(["-device", "virtio-net-pci,netdev=wire,romfile="])
        .current_dir(host.dir())
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log);
    // The rig ends it, like all processes of its hosts.
    let mut qemu = host.spawn(&mut qemu)??;
    let shown = || String::from_utf8_lossy(&fs::read(&console).unwrap_or_default()).into_owned();
    poll::until(TIMEOUT, || {
        let is_off = !matches!(qemu.try_wait(), Ok(None));
        let reported =
            shown().split_once("job exited with").is_some_and(|(_, code)| code.contains('\n'));
        (is_off || reported).then_some(())
    });
    println!("{}", shown());
    ensure!(shown().contains("job exited with 0"), "the guest did not finish its job");
    Ok(())
}

#[test]
#[ignore = "needs a release for arm64, and takes minutes: `make arm64`"]
fn the_arm64_package_joins_and_its_task_answers_through_an_encrypted_network() -> anyhow::Result<()>
{
    let cluster = Cluster::start_on(&Machines::Namespaces, "arm64", 1, 0, &[])?;
    let (manager, arm) = (cluster.first_manager(), cluster.rig.host("arm")?);
    let token = manager.weft_ok(&contract::join_token("worker"))?;
    let join = contract::join(token.trim(), &manager.addr().to_string(), &arm.addr().to_string());
    // The doctor is only for the log: its probes may time out in an emulator.
    let job = format!(
        "hostname arm
         ip address add {}/{} dev eth0
         ip link set eth0 up
         sh /mnt/install.sh --from /mnt
         dpkg-query --show --showformat '${{Package}} ${{Architecture}}\\n' weft | grep -x 'weft arm64'
         weft {}
         weft doctor || true",
        arm.addr(),
        cluster.rig.subnet().prefix_len(),
        join.join(" ")
    );
    boot(&arm, &job)?;
    cluster.wait_for_nodes(2)?;
    for (host, architecture) in [(manager, "x86_64"), (&arm, "aarch64")] {
        let node = description(&cluster, host)?;
        println!("{}: {}, WireGuard: {}", host.name(), node["arch"], node["wireguard"]);
        assert_eq!(node["arch"], architecture, "{node}");
    }

    let weft = |line: &str| manager.weft_ok_within(TIMEOUT, &line.split(' ').collect::<Vec<_>>());
    // The first network shows that the capture would detect plaintext.
    for (network, encrypted) in [("open", false), ("safe", true)] {
        weft(&format!("network create --opt encrypted={encrypted} {network}"))?;
        for node in [manager.name(), arm.name()] {
            weft(&format!(
                "service create --name {network}-{node} --network {network} \
                 --constraint node.hostname=={node} -- weft whoami"
            ))?;
        }
        let capture = Capture::on(&cluster, manager)?;
        let (client, server) =
            (format!("{network}-{}.1", manager.name()), format!("{network}-arm"));
        let answer = cluster.wait("a response", || request(&cluster, &client, &server).ok())?;
        let (bytes, readable) = capture.saw(CANARY)?;
        println!("{answer}{bytes} bytes captured on {network}, request readable: {readable}\n");
        assert!(answer.lines().any(|line| line == "node: arm") && answer.contains(CANARY));
        assert!(bytes > answer.len(), "the capture missed the response");
        assert_eq!(readable, !encrypted, "on {network}");
    }
    cluster.down()
}
