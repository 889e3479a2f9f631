//! Tests guests of the rig: real kernels, with a fake `weft`.
#![expect(clippy::unwrap_used, reason = "test helpers fail by panicking")]

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use weft_rig::guest::GuestConfig;
use weft_rig::leftovers::leftovers;
use weft_rig::{DaemonState, Host, Rig, RigError};

const TIMEOUT: Duration = Duration::from_secs(120);

fn guest(name: &str) -> (Rig, Host) {
    let fake = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fake-weft.sh");
    let rig = Rig::new(name, &fake).unwrap();
    let parts = GuestConfig::built(Path::new(env!("CARGO_BIN_EXE_weft-rig-init"))).unwrap();
    let guest = rig.guest("n1", &parts).unwrap();
    (rig, guest)
}

fn stdout_of(host: &Host, args: &[&str]) -> String {
    let output = host.sh(args).unwrap();
    assert!(output.success(), "{args:?}: {}", output.combined());
    output.stdout.trim().to_owned()
}

#[test]
fn a_guest_has_its_own_kernel_and_runs_commands_to_completion() {
    let (rig, guest) = guest("run");
    let own = stdout_of(&guest, &["uname", "-r"]);
    let this = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    assert_ne!(own, this.trim());
    assert_eq!(stdout_of(&guest, &["hostname"]), "n1");
    let mut command = Command::new("sh");
    command.args(["-c", "echo out $WORD; echo err >&2; pwd; exit 3"]);
    command.env("WORD", "a b").current_dir("/usr/share");
    let output = guest.run(command).unwrap();
    assert_eq!(output.status.code(), Some(3));
    assert_eq!(output.stdout, "out a b\n/usr/share\n");
    assert_eq!(output.stderr, "err\n");
    let missing = guest.sh(&["no-such-program"]);
    assert!(matches!(missing, Err(RigError::Spawn { .. })));
    let mut hang = Command::new("sh");
    hang.args(["-c", "echo begun; sleep 1000"]);
    let hung = guest.run_within(Duration::from_secs(2), hang);
    assert!(matches!(&hung, Err(RigError::TooSlow { output, .. }) if output.contains("begun")));
    let ways = stdout_of(&guest, &["cat", "/proc/filesystems"]);
    assert!(["ext4", "overlay", "cgroup2"].iter().all(|kind| ways.contains(kind)));
    rig.down().unwrap();
}

#[test]
fn a_guest_keeps_its_disk_contents_after_a_power_failure() {
    let (rig, guest) = guest("power");
    let dir = guest.state_dir();
    let write = "echo kept > $0/kept && sync $0/kept && echo lost > /run/lost && dmesg -n 1";
    stdout_of(&guest, &["sh", "-c", write, &dir.display().to_string()]);
    guest.power_off().unwrap();
    assert!(!guest.is_on());
    assert!(matches!(guest.sh(&["true"]), Err(RigError::GuestOff { .. })));
    guest.power_on().unwrap();
    let read = "cat $0/kept; ls /run/lost 2>/dev/null";
    let output = guest.sh(&["sh", "-c", read, &dir.display().to_string()]);
    assert_eq!(output.unwrap().stdout, "kept\n");
    let layout = rig.layout();
    rig.down().unwrap();
    assert_eq!(leftovers(&layout).unwrap(), [] as [String; 0]);
}

#[test]
fn a_guest_is_cut_off_healed_and_slowed_down() {
    let (rig, guest) = guest("cable");
    let client = rig.client().unwrap();
    let listener = client.netns().run(|| TcpListener::bind((client.addr(), 0))).unwrap().unwrap();
    let port = listener.local_addr().unwrap().port();
    let connect = format!("exec 3<>/dev/tcp/{}/{port}", client.addr());
    let reaches = || {
        let tried = guest.sh(&["timeout", "5", "bash", "-c", &connect]).unwrap();
        tried.success().then_some(())
    };
    rig.wait_for("the client", TIMEOUT, reaches).unwrap();
    let (_, from) = listener.accept().unwrap();
    assert_eq!(from.ip(), guest.addr());

    guest.cut().unwrap();
    assert_eq!(reaches(), None, "a packet crossed the partition");
    guest.heal().unwrap();
    rig.wait_for("the client again", TIMEOUT, reaches).unwrap();

    guest.slow_down(&["delay", "20ms"]).unwrap();
    let shown = ["tc", "qdisc", "show", "dev", "eth0"];
    assert!(stdout_of(&guest, &shown).contains("netem"));
    rig.wait_for("the client, late", TIMEOUT, reaches).unwrap();
    guest.slow_down(&[]).unwrap();
    assert!(!stdout_of(&guest, &shown).contains("netem"));
    rig.down().unwrap();
}

#[test]
fn a_guests_daemon_is_started_stopped_and_gone_with_its_machine() {
    let (rig, guest) = guest("daemon");
    assert_eq!(guest.daemon(), DaemonState::Absent);
    guest.start_daemon().unwrap();
    assert!(matches!(guest.start_daemon(), Err(RigError::DaemonRunning { .. })));
    let logs = || guest.log().contains("fake daemon up").then_some(());
    rig.wait_for("it logs", TIMEOUT, logs).unwrap();
    let error = guest.wait_ready(Duration::from_millis(200)).unwrap_err();
    assert!(error.to_string().contains("fake daemon up"), "{error}");
    assert_eq!(guest.weft_ok(&["hostname"]).unwrap().trim(), "n1");

    guest.stop_daemon().unwrap();
    assert_eq!(guest.daemon(), DaemonState::Absent);
    assert!(guest.is_on());
    let group = stdout_of(&guest, &["cat", "/proc/self/cgroup"]);
    assert_eq!(group, "0::/", "control groups are of version 2");

    guest.start_daemon_with(&["--as", "asked"]).unwrap();
    let reported = || guest.log().contains("--as asked").then_some(());
    rig.wait_for("its options", TIMEOUT, reported).unwrap();
    let running = || matches!(guest.daemon(), DaemonState::Running(_)).then_some(());
    rig.wait_for("it runs", TIMEOUT, running).unwrap();
    guest.kill_all().unwrap();
    assert_eq!(guest.daemon(), DaemonState::Absent);
    assert!(!guest.is_on());
    let layout = rig.layout();
    drop(rig);
    assert_eq!(leftovers(&layout).unwrap(), [] as [String; 0]);
}
