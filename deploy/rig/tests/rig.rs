//! Tests the rig with real namespaces and a fake `weft`.
#![expect(clippy::unwrap_used, reason = "test helpers fail by panicking")]

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use weft_rig::leftovers::leftovers;
use weft_rig::process::ProcessId;
use weft_rig::{DaemonState, Host, Nat, Rig, RigError, contract, poll, process};

const TIMEOUT: Duration = Duration::from_secs(20);

fn rig(name: &str) -> Rig {
    let fake = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fake-weft.sh");
    Rig::new(name, &fake).unwrap()
}

fn listen(host: &Host) -> (TcpListener, SocketAddr) {
    let listener = host.netns().run(|| TcpListener::bind((host.addr(), 0))).unwrap().unwrap();
    let addr = listener.local_addr().unwrap();
    (listener, addr)
}

fn connect(host: &Host, to: SocketAddr) -> io::Result<TcpStream> {
    host.netns().run(|| TcpStream::connect_timeout(&to, Duration::from_millis(500))).unwrap()
}

/// Running processes with this rig's cgroup, marker or namespaces.
fn running_processes(host: &Host, rig: &Rig) -> Vec<ProcessId> {
    let netns = host.netns().inode().unwrap();
    let tag = rig.layout().tag;
    let owner = process::Owner {
        marker: format!("{tag}/{}", host.name()),
        netns: [netns].into(),
        cgroup_tag: format!("{tag}-{}", host.name()),
        state_dirs: Vec::new(),
    };
    process::owned(&owner).unwrap().iter().map(|process| process.id).collect()
}

#[test]
fn hosts_with_one_address_behind_two_routers_appear_at_the_addresses_of_their_routers() {
    let fake = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fake-weft.sh");
    let rig = Rig::internet("routers", &fake).unwrap();
    let public = rig.routed_host("public", None, None).unwrap();
    let bind = |host: &Host| {
        let socket = host.netns().run(|| UdpSocket::bind((host.addr(), 7000))).unwrap().unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        socket
    };
    let server = bind(&public);
    for (name, nat) in [("a", Nat::KeepsPorts), ("b", Nat::AcceptsForItself)] {
        let gateway = Ipv4Addr::new(192, 168, 1, 1);
        let router = rig.router(&format!("router-{name}"), nat, gateway, None).unwrap();
        let host = rig.routed_host(name, None, Some((&router, 10))).unwrap();
        assert_eq!(host.addr(), Ipv4Addr::new(192, 168, 1, 10));
        let client = bind(&host);
        client.send_to(b"?", (public.addr(), 7000)).unwrap();
        let (_, source) = server.recv_from(&mut [0; 1]).unwrap();
        assert_eq!(source, SocketAddr::from((router.outer_addr(), 7000)));
        server.send_to(b"!", source).unwrap();
        client.recv(&mut [0; 1]).unwrap();
    }
    drop(server);
    rig.down().unwrap();
}

#[test]
fn a_partition_separates_two_hosts_until_it_is_healed() {
    let rig = rig("cut");
    let (n1, n2) = (rig.host("n1").unwrap(), rig.host("n2").unwrap());
    assert_eq!(n1.addr(), Ipv4Addr::new(10, 77, 0, 11));
    assert_eq!(n2.addr(), Ipv4Addr::new(10, 77, 0, 12));
    let (_listener, addr) = listen(&n2);
    rig.wait_for("n2 answers n1", TIMEOUT, || connect(&n1, addr).ok()).unwrap();

    n2.cut().unwrap();
    assert!(connect(&n1, addr).is_err(), "a packet crossed the partition");

    n2.heal().unwrap();
    rig.wait_for("n2 responds to n1 again", TIMEOUT, || connect(&n1, addr).ok()).unwrap();
    let layout = rig.layout();
    rig.down().unwrap();
    assert_eq!(leftovers(&layout).unwrap(), [] as [String; 0]);
}

#[test]
fn the_client_reaches_hosts_and_has_its_own_address() {
    let rig = rig("client");
    let (n1, client) = (rig.host("n1").unwrap(), rig.client().unwrap());
    let (listener, addr) = listen(&n1);
    rig.wait_for("n1 responds to the client", TIMEOUT, || connect(&client, addr).ok()).unwrap();
    let (_, from) = listener.accept().unwrap();
    assert_eq!(from.ip(), Ipv4Addr::new(10, 77, 0, 200));
    assert_eq!(rig.host("n2").unwrap().addr(), Ipv4Addr::new(10, 77, 0, 12));
}

#[test]
fn rigs_side_by_side_with_equal_addresses_do_not_see_each_other() {
    let (one, two) = (rig("same"), rig("same"));
    let (a, b) = (one.host("n1").unwrap(), one.host("n2").unwrap());
    let (c, d) = (two.host("n1").unwrap(), two.host("n2").unwrap());
    assert_eq!((a.addr(), b.addr()), (c.addr(), d.addr()));
    let (_listener, addr) = listen(&b);
    one.wait_for("b answers a", TIMEOUT, || connect(&a, addr).ok()).unwrap();
    assert!(connect(&c, addr).is_err(), "the other rig's host responded");
    drop(two);
    assert!(connect(&a, addr).is_ok(), "removing one rig disturbed the other");
}

#[test]
fn kill_all_kills_the_daemon_and_tasks_that_left_its_namespaces() {
    let rig = rig("killall");
    let (n1, n2) = (rig.host("n1").unwrap(), rig.host("n2").unwrap());
    n1.start_daemon().unwrap();
    let neighbour = n2.start_daemon().unwrap();
    for host in [&n1, &n2] {
        // The shell, its own sleep, the plain child, and the task in its cgroup.
        rig.wait_for("the task left", TIMEOUT, || {
            (running_processes(host, &rig).len() >= 4).then_some(())
        })
        .unwrap();
    }
    n1.kill_all().unwrap();
    assert_eq!(running_processes(&n1, &rig), []);
    assert_eq!(n1.daemon(), DaemonState::Absent);
    assert!(neighbour.is_alive(), "the other host's daemon was killed too");
    assert!(running_processes(&n2, &rig).len() >= 3);
    let layout = rig.layout();
    drop(rig);
    assert_eq!(leftovers(&layout).unwrap(), [] as [String; 0]);
}

#[test]
fn a_stopped_daemon_leaves_its_tasks_and_can_be_started_again() {
    let rig = rig("stop");
    let n1 = rig.host("n1").unwrap();
    let first = n1.start_daemon().unwrap();
    assert!(matches!(n1.start_daemon(), Err(RigError::DaemonRunning { .. })));
    rig.wait_for("it logs", TIMEOUT, || n1.log().contains("fake daemon up").then_some(())).unwrap();
    n1.stop_daemon().unwrap();
    assert!(!first.is_alive());
    assert_eq!(n1.daemon(), DaemonState::Absent);
    assert!(!running_processes(&n1, &rig).is_empty(), "tasks died with the daemon");

    let second = n1.start_daemon().unwrap();
    assert_eq!(n1.daemon(), DaemonState::Running(second));
    n1.kill_daemon().unwrap();
    assert!(!second.is_alive());
}

#[test]
fn a_daemon_that_never_responds_is_reported_with_its_log() {
    let rig = rig("mute");
    let n1 = rig.host("n1").unwrap();
    n1.start_daemon().unwrap();
    rig.wait_for("it logs", TIMEOUT, || n1.log().contains("up").then_some(())).unwrap();
    let error = n1.wait_ready(Duration::from_millis(200)).unwrap_err();
    assert!(error.to_string().contains("fake daemon up"), "{error}");
    n1.kill_daemon().unwrap();
    let error = n1.wait_ready(TIMEOUT).unwrap_err();
    assert!(matches!(error, RigError::DaemonExited { .. }), "{error}");
}

#[test]
fn commands_run_under_the_hosts_name_and_report_failures_and_hangs() {
    let rig = rig("cmd");
    let n1 = rig.host("n1").unwrap();
    assert_eq!(n1.weft_ok(&["hostname"]).unwrap().trim(), "n1");
    let response = n1.weft_json(&["json"]).unwrap();
    assert_eq!(contract::running_tasks(&response), 1);
    let error = n1.weft_ok(&["fail", "nonsense"]).unwrap_err().to_string();
    assert!(error.contains("refused: nonsense"), "{error}");
    assert!(matches!(n1.weft_json(&["hostname"]), Err(RigError::Json { .. })));
    let mut hang = Command::new("sleep");
    hang.arg("1000");
    let hung = n1.run_within(Duration::from_millis(200), hang);
    assert!(matches!(hung, Err(RigError::TooSlow { .. })));
}

#[test]
fn names_that_do_not_fit_a_link_are_rejected() {
    let rig = rig("names");
    for bad in ["", "N1", "a b", "wire", "../x", "thirteen-long"] {
        assert!(matches!(rig.host(bad), Err(RigError::BadName { .. })), "{bad:?} was accepted");
    }
}

#[test]
fn a_timeout_names_the_awaited_condition() {
    let rig = rig("wait");
    let error = rig.wait_for::<()>("pigs fly", Duration::ZERO, || None).unwrap_err();
    assert!(error.to_string().contains("pigs fly"), "{error}");
}

/// A helper, not a test: `a_rig_whose_creator_was_killed_is_swept` starts it with a file to write
/// to, and kills it while it owns a rig.
#[test]
#[ignore = "started by a_rig_whose_creator_was_killed_is_swept in a separate process"]
fn creator_that_waits_to_be_killed() {
    let rig = rig("crash");
    rig.host("n1").unwrap().start_daemon().unwrap();
    // The test harness accepts any string as the argument of `--skip`.
    let out = std::env::args().next_back().unwrap();
    std::fs::write(&out, rig.layout().tag).unwrap();
    poll::until::<()>(Duration::from_secs(60), || None);
}

#[test]
fn a_rig_whose_creator_was_killed_is_swept() {
    let out = tempfile::NamedTempFile::new().unwrap();
    let mut creator = Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "creator_that_waits_to_be_killed", "--nocapture", "--skip"])
        .arg(out.path())
        .process_group(0)
        .spawn()
        .unwrap();
    let tag = poll::until(TIMEOUT, || {
        let tag = std::fs::read_to_string(out.path()).ok()?;
        (!tag.is_empty()).then_some(tag)
    });
    creator.kill().unwrap();
    creator.wait().unwrap();
    let layout = weft_rig::layout::Layout::test(&tag.unwrap());
    // Another test's rig may have swept meanwhile; then there is nothing left to be found.
    poll::until(TIMEOUT, || {
        weft_rig::teardown::sweep().unwrap();
        leftovers(&layout).unwrap().is_empty().then_some(())
    });
    assert_eq!(leftovers(&layout).unwrap(), [] as [String; 0]);
    assert!(!layout.run.exists());
}

#[test]
fn an_opened_rig_can_be_controlled_and_is_not_removed_when_dropped() {
    let rig = rig("open");
    let daemon = rig.host("n1").unwrap().start_daemon().unwrap();
    let stranger = Rig::open(&rig.layout().run).unwrap();
    let n1 = stranger.host("n1").unwrap();
    assert_eq!(n1.daemon(), DaemonState::Running(daemon));
    drop(stranger);
    assert!(daemon.is_alive());
    assert_eq!(
        Rig::open(Path::new("/run/weft-rig/none")).unwrap_err().to_string(),
        "no rig in /run/weft-rig/none"
    );
}

#[test]
fn a_program_enters_all_namespaces_of_a_task() {
    let rig = rig("enter");
    let n1 = rig.host("n1").unwrap();
    let mut task = Command::new("unshare");
    task.args([
        "-n",
        "-u",
        "-m",
        "-p",
        "-f",
        "--mount-proc",
        "sh",
        "-c",
        "hostname inside; exec sleep 1000",
    ]);
    let mut child = n1.spawn(&mut task).unwrap().unwrap();
    let id = i32::try_from(child.id()).unwrap();
    let inner = rig
        .wait_for("the task runs", TIMEOUT, || {
            let all = process::scan().unwrap();
            let inner = all
                .iter()
                .find(|p| p.parent == id && p.args.first().is_some_and(|a| a == "sleep"))?;
            Some(inner.id.pid)
        })
        .unwrap();
    let mut check = Command::new("sh");
    check.args(["-c", "hostname; readlink /proc/self/ns/net; cat /proc/1/comm"]);
    let out = tempfile::NamedTempFile::new().unwrap();
    check.stdout(out.reopen().unwrap());
    assert!(weft_rig::nsenter::spawn(inner, &mut check).unwrap().wait().unwrap().success());
    let output = std::fs::read_to_string(out.path()).unwrap();
    let ns = std::fs::read_link(format!("/proc/{inner}/ns/net")).unwrap();
    assert_eq!(output, format!("inside\n{}\nsleep\n", ns.display()));
    rig.down().unwrap();
    child.wait().unwrap();
}

#[test]
fn a_power_cut_leaves_only_the_files_of_a_host_and_its_private_directory() {
    let rig = rig("power-cut");
    let (n1, n2) = (rig.host("n1").unwrap(), rig.host("n2").unwrap());
    let common = rig.layout().run.join("srv");
    let sh = |host: &Host, script: &str| {
        host.sh(&["sh", "-ec", &format!("cd {}; {script}", common.display())]).unwrap()
    };
    for host in [&n1, &n2] {
        host.mount_private(&host.dir().join("srv"), &common).unwrap();
        assert!(sh(host, "hostname >name").success());
    }
    let leave = "mkdir m; mount -t tmpfs none m; touch m/file; ip link add left type bridge";
    assert!(sh(&n1, leave).success());
    let look = "cat name; ls m; ip -o link | grep -o left || true";
    assert_eq!(sh(&n1, look).stdout, "n1\nfile\nleft\n");

    rig.cut_power(&n1).unwrap();
    assert_eq!(sh(&n1, look).stdout, "n1\n");
    assert_eq!(sh(&n2, "cat name").stdout, "n2\n");
    let (_listener, addr) = listen(&n2);
    assert!(connect(&n1, addr).is_err(), "a host without power sent a packet");
    n1.heal().unwrap();
    rig.wait_for("n2 responds to n1", TIMEOUT, || connect(&n1, addr).ok()).unwrap();
    rig.down().unwrap();
}

/// `ip netns add` leaves `/run/netns` like this where `/run` is shared, as under systemd.
#[test]
fn a_mount_that_propagation_has_doubled_is_removed() {
    use nix::mount::{MsFlags, mount};
    let top = tempfile::tempdir().unwrap();
    let (dir, point) = (top.path().join("netns"), top.path().join("netns/one"));
    let bind = |path: &Path| mount(Some(path), path, None::<&str>, MsFlags::MS_BIND, None::<&str>);
    std::fs::create_dir_all(&point).unwrap();
    bind(top.path()).unwrap();
    for flag in [MsFlags::MS_PRIVATE, MsFlags::MS_SHARED] {
        mount(None::<&str>, top.path(), None::<&str>, flag, None::<&str>).unwrap();
    }
    bind(&dir).unwrap();
    bind(&point).unwrap();
    let listed = weft_rig::mounts::below(&point).unwrap().len();
    let removed = weft_rig::mounts::unmount_below(&point);
    weft_rig::mounts::unmount_below(top.path()).unwrap();
    assert_eq!(listed, 2);
    removed.unwrap();
}
