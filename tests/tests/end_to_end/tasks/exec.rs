//! Remote users access running tasks with exec, cp and port forwarding: processes and containers,
//! on any node and through any manager.

use anyhow::{Context, ensure};
use nix::pty::{Winsize, openpty};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use weft_rig::contract;
use weft_tests::{Cluster, Docker, Workstation, get_from};

/// Size of the data that is sent in and read back: several flow control windows.
const DATA_BYTES: usize = 5_000_003;

/// `web` is a process on the last node, and `box` a container there. Both belong to the stack
/// `shop`.
fn start_cluster(name: &str) -> anyhow::Result<(Cluster, Docker)> {
    let cluster = Cluster::start(name, 2, 1)?;
    let worker = &cluster.workers[0];
    let docker = Docker::start(&cluster.rig, worker)?;
    docker.import("box:1", &[], &["ENV PATH=/bin", "WORKDIR /bin"])?;
    worker.stop_daemon()?;
    let socket = docker.socket().display().to_string();
    worker.start_daemon_with(&["--container-engine", &socket])?;
    worker.wait_ready(cluster.timeout())?;
    let create = ["service", "create", "-d", "--label", "weft.stack=shop"];
    let place = ["--constraint", "node.hostname==n3", "--name"];
    let web = [&create[..], &place, &["web", "--", "weft", "whoami"]].concat();
    cluster.first_manager().weft_ok(&web)?;
    let image = ["box", "--image", "box:1", "--", "sleep", "100000"];
    cluster.first_manager().weft_ok(&[&create[..], &place, &image].concat())?;
    for service in ["web", "box"] {
        cluster.wait_running(service, 1)?;
    }
    Ok((cluster, docker))
}

/// Both kinds of tasks behave as with `docker exec`.
fn a_command_has_its_own_exit_code_streams_and_settings(
    workstation: &Workstation,
    target: &str,
) -> anyhow::Result<()> {
    workstation.fails(
        "ada",
        &["exec", target, "--", "sh", "-c", "echo sad >&2; exit 7"],
        7,
        "sad\n",
    )?;
    workstation.fails("ada", &["exec", target, "--", "no-such-program"], 127, "no-such-program")?;
    workstation.fails("ada", &["exec", target, "--", "/etc/hosts"], 126, "/etc/hosts")?;
    let settings = [
        "exec",
        "-e",
        "COLOUR=blue",
        "-u",
        "65534",
        "-w",
        "/etc",
        target,
        "--",
        "sh",
        "-c",
        "echo $COLOUR; pwd; id -u",
    ];
    assert_eq!(workstation.ok(&settings)?, "blue\n/etc\n65534\n");
    Ok(())
}

/// Several megabytes pass through unchanged.
fn data_passes_unchanged(workstation: &Workstation, target: &str) -> anyhow::Result<()> {
    let (sent, received) = (workstation.path("sent"), workstation.path("received"));
    let mut data = Vec::new();
    File::open("/dev/urandom")?.take(DATA_BYTES as u64).read_to_end(&mut data)?;
    fs::write(&sent, &data)?;
    let mut command = workstation.command("ada", &["exec", "-i", target, "--", "cat"])?;
    command.stdin(File::open(&sent)?).stdout(File::create(&received)?);
    let output = workstation.spawn(command)?.wait_with_output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    ensure!(fs::read(&received)? == data, "it came back changed");
    Ok(())
}

/// A shell in a terminal whose size changes.
pub(crate) fn a_terminal_follows_its_size(
    workstation: &Workstation,
    shell: &[&str],
) -> anyhow::Result<()> {
    let size =
        |rows, columns| Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
    let terminal = openpty(&size(40, 100), None)?;
    let mut command = workstation.command("ada", shell)?;
    let inside = || terminal.slave.try_clone().map(Stdio::from);
    command.stdin(inside()?).stdout(inside()?).stderr(inside()?);
    let mut child = workstation.spawn(command)?;
    let (mut keys, shown) =
        (File::from(terminal.master.try_clone()?), Screen::of(&terminal.master)?);
    keys.write_all(b"echo size $(stty size </dev/tty 2>/dev/null || echo none)\n")?;
    let done = shown.wait("size 40 100").and_then(|()| {
        resize(&terminal.master, 50, 120)?;
        // This is not the client's controlling terminal, so the kernel does not send it the signal.
        kill(Pid::from_raw(i32::try_from(child.id())?), Signal::SIGWINCH)?;
        keys.write_all(
            b"while [ \"$(stty size </dev/tty)\" != '50 120' ]; do :; done; echo it is\\ larger\n",
        )?;
        shown.wait("it is larger")?;
        // Ctrl-C stops the foreground process, and not the shell.
        keys.write_all(b"echo begun\\ it; sleep 100000\n")?;
        shown.wait("begun it")?;
        keys.write_all(b"\x03")?;
        keys.write_all(b"exit 3\n")?;
        Ok(())
    });
    if done.is_err() {
        child.kill()?;
    }
    let status = child.wait()?;
    done.with_context(|| shown.text())?;
    assert_eq!(status.code(), Some(3), "{}", shown.text());
    Ok(())
}

fn resize(terminal: &OwnedFd, rows: u16, columns: u16) -> anyhow::Result<()> {
    let size =
        rustix::termios::Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
    Ok(rustix::termios::tcsetwinsize(terminal, size)?)
}

/// The output of a terminal so far.
struct Screen(Arc<Mutex<Vec<u8>>>);

impl Screen {
    fn of(terminal: &OwnedFd) -> anyhow::Result<Screen> {
        let (mut from, text) = (File::from(terminal.try_clone()?), Arc::default());
        let screen = Screen(Arc::clone(&text));
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            // Exits when the terminal is closed.
            while let Ok(count @ 1..) = from.read(&mut buffer) {
                let mut text = text.lock().unwrap_or_else(PoisonError::into_inner);
                text.extend_from_slice(&buffer[..count]);
            }
        });
        Ok(screen)
    }

    fn text(&self) -> String {
        let text = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        String::from_utf8_lossy(&text).into_owned()
    }

    fn wait(&self, wanted: &str) -> anyhow::Result<()> {
        let shown = || self.text().contains(wanted).then_some(());
        weft_rig::poll::until(weft_tests::TIMEOUT, shown)
            .with_context(|| format!("the terminal does not show {wanted:?}"))
    }
}

/// Starts a command that runs until it is killed. `number` identifies its process.
fn spawn_long_command(
    workstation: &Workstation,
    who: &str,
    target: &str,
    number: &str,
) -> anyhow::Result<Child> {
    let script = format!("echo begun; exec sleep {number}");
    let mut child = workstation
        .spawn(workstation.command(who, &["exec", target, "--", "sh", "-c", &script])?)?;
    let mut line = String::new();
    let stdout = child.stdout.as_mut().context("no output")?;
    BufReader::new(stdout).read_line(&mut line)?;
    if line != "begun\n" {
        child.kill()?;
        let output = child.wait_with_output()?;
        anyhow::bail!("{target}: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(child)
}

/// Waits until no process of a task has this number in its command line.
fn wait_gone(
    cluster: &Cluster,
    workstation: &Workstation,
    target: &str,
    number: &str,
) -> anyhow::Result<()> {
    // The pattern does not match itself.
    let (head, tail) = number.split_at(number.len() - 1);
    let check = format!(
        "for p in /proc/[0-9]*; do read -r line <$p/cmdline; case $line in *{head}[{tail}]*) exit 1; esac; \
         done 2>/dev/null; exit 0"
    );
    cluster.wait(&format!("command {number} in {target} to exit"), || {
        workstation.ok(&["exec", target, "--", "sh", "-c", &check]).ok()
    })?;
    Ok(())
}

/// A user's command is stopped when the user disconnects or loses permission.
fn a_command_stops_when_its_user_is_gone(
    cluster: &Cluster,
    workstation: &Workstation,
    target: &str,
    numbers: [&str; 2],
) -> anyhow::Result<()> {
    let mut child = spawn_long_command(workstation, "ada", target, numbers[0])?;
    child.kill()?;
    child.wait()?;
    wait_gone(cluster, workstation, target, numbers[0])?;

    let otto = format!("otto-{}", numbers[1]);
    workstation.add_user(cluster, &otto, &["--role", "admin"])?;
    let mut child = spawn_long_command(workstation, &otto, target, numbers[1])?;
    cluster.first_manager().weft_ok(&["user", "rm", &otto])?;
    let ended =
        cluster.wait("a removed user's command to exit", || child.try_wait().ok().flatten());
    if ended.is_err() {
        child.kill()?;
    }
    let output = child.wait_with_output()?;
    assert_eq!(ended?.code(), Some(125));
    let report = String::from_utf8(output.stderr)?;
    assert!(report.contains("permissions"), "{report}");
    wait_gone(cluster, workstation, target, numbers[1])
}

/// Ports of a task are forwarded to local ports.
fn ports_are_forwarded(cluster: &Cluster, workstation: &Workstation) -> anyhow::Result<()> {
    let mut command = workstation.command("ada", &["forward", "web", "0:8000", "0:9"])?;
    let errors = workstation.path("forward-errors");
    command.stderr(File::create(&errors)?);
    let mut child = workstation.spawn(command)?;
    let stdout = child.stdout.take().context("no output")?;
    let done = use_ports(cluster, workstation, BufReader::new(stdout), &errors);
    child.kill()?;
    child.wait()?;
    done.with_context(|| fs::read_to_string(&errors).unwrap_or_default())
}

fn use_ports(
    cluster: &Cluster,
    workstation: &Workstation,
    report: impl BufRead,
    errors: &Path,
) -> anyhow::Result<()> {
    let mut lines = report.lines();
    let mut next = |port: u16| {
        let line = lines.next().context("no port was printed")??;
        let (local, inside) = line.split_once(" -> ").context("no arrow")?;
        ensure!(inside == format!("web.1:{port}"), "{line}");
        Ok(format!("http://{local}/"))
    };
    let (page, nothing) = (next(8000)?, next(9)?);
    // Concurrently: each client waits for the others' connections.
    let pages = std::thread::scope(|scope| {
        let all: Vec<_> =
            (0..5).map(|_| scope.spawn(|| get_from(workstation.host, &page))).collect();
        all.into_iter()
            .map(|one| one.join().map_err(|_| anyhow::anyhow!("a thread broke"))?)
            .collect::<anyhow::Result<Vec<_>>>()
    })?;
    assert!(pages.iter().all(|page| page.contains("web.1")), "{pages:?}");
    assert!(get_from(workstation.host, &nothing).is_err());
    cluster.wait("the reason to be reported", || {
        let report = fs::read_to_string(errors).ok()?;
        report.contains("nothing listens on port 9 in the task; it listens on 8000").then_some(())
    })
}

/// Copies files and directories in both directions, also as archives.
fn files_are_copied(workstation: &Workstation, target: &str) -> anyhow::Result<()> {
    let tree = workstation.path("tree");
    if !tree.exists() {
        fs::create_dir_all(tree.join("deep"))?;
        fs::write(tree.join("deep/tool"), "#!/bin/sh\necho copied\n")?;
        fs::set_permissions(tree.join("deep/tool"), fs::Permissions::from_mode(0o750))?;
        std::os::unix::fs::symlink("deep/tool", tree.join("link"))?;
    }
    let place = |path: &str| format!("{target}:{path}");
    workstation.ok(&["cp", "tree", &place("/etc")])?;
    workstation.ok(&["cp", "tree", &place("/etc/other")])?;
    assert_eq!(workstation.ok(&["exec", target, "--", "/etc/tree/link"])?, "copied\n");
    let back = workstation.path(&format!("back-{target}"));
    let back_path = back.display().to_string();
    workstation.ok(&["cp", &place("/etc/other"), &back_path])?;
    let mode = fs::metadata(back.join("deep/tool"))?.permissions().mode();
    assert_eq!(mode & 0o777, 0o750);
    assert_eq!(fs::read_link(back.join("link"))?, Path::new("deep/tool"));

    let archive = workstation.path("archive.tar");
    let mut command = workstation.command("ada", &["cp", &place("/etc/tree/deep"), "-"])?;
    command.stdout(File::create(&archive)?);
    let output = workstation.spawn(command)?.wait_with_output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let mut command = workstation.command("ada", &["cp", "-", &place("/etc/unpacked")])?;
    command.stdin(File::open(&archive)?);
    let output = workstation.spawn(command)?.wait_with_output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let run = ["exec", target, "--", "/etc/unpacked/deep/tool"];
    assert_eq!(workstation.ok(&run)?, "copied\n");
    workstation.fails("ada", &["cp", &place("/no/such"), "x"], 1, "/no/such")?;
    workstation.fails("ada", &["cp", "tree", &place("/etc/hosts")], 1, "is a file")
}

/// Permissions are enforced, and each use is audited.
fn permissions_are_enforced_and_audited(
    cluster: &Cluster,
    workstation: &Workstation,
) -> anyhow::Result<()> {
    let shop = ["--role", "operator", "--stack", "shop", "--allow", "no-image"];
    let other = ["--role", "operator", "--stack", "other"];
    workstation.add_user(cluster, "carol", &shop)?;
    workstation.add_user(cluster, "dave", &other)?;
    workstation.add_user(cluster, "vera", &["--role", "viewer"])?;
    let run = ["exec", "-e", "PASSWORD=hunter2", "web.1", "--", "sh", "-c", "exit 9"];
    assert_eq!(workstation.weft("carol", &run)?.0, 9);
    workstation.fails("dave", &run, 125, "there is no service")?;
    workstation.fails("vera", &run, 125, "not permitted for users of role viewer")?;
    workstation.fails("vera", &["cp", "web.1:/etc/hosts", "x"], 1, "not permitted")?;
    workstation.fails("dave", &["forward", "web", "0:8000"], 1, "there is no service")?;

    let mut audit = serde_json::Value::Null;
    cluster.wait("the audit log to record every use", || {
        audit = cluster.query_json(&["audit", "--format", "json"]).ok()?;
        let text = audit.to_string();
        let others = ["forward to web.1 ended after", "cp to web.1 ended after"];
        if !others.iter().all(|other| text.contains(other)) {
            return None;
        }
        let is_told = |row: &serde_json::Value| {
            let summary = row["summary"].as_str().unwrap_or_default();
            row.to_string().contains("user/carol")
                && summary.starts_with("exec in web.1 ended with exit code 9 after ")
                && summary.ends_with(r#": -e PASSWORD sh -c "exit 9""#)
        };
        contract::rows(&audit).iter().any(is_told).then_some(())
    })?;
    let audit = audit.to_string();
    assert!(!audit.contains("hunter2") && !audit.contains("user/dave"), "{audit}");
    Ok(())
}

/// A container whose health check never passes stays starting, and is entered by each of its names.
fn a_task_is_entered_before_it_is_healthy(
    cluster: &Cluster,
    workstation: &Workstation,
) -> anyhow::Result<()> {
    let create = "service create -d --name sick --constraint node.hostname==n3 --image box:1 \
        --health-cmd false --health-start-period 1h --stop-grace-period 1s -- sleep 100000";
    workstation.ok(&Vec::from_iter(create.split_whitespace()))?;
    let enter = |target: &str| workstation.ok(&["exec", target, "--", "sh", "-c", "echo inside"]);
    cluster.wait("a command to run in sick.1", || enter("sick.1").ok())?;
    let id = workstation.ok(&["service", "ps", "-q", "sick"])?;
    for target in ["sick", "sick.1", id.trim()] {
        assert_eq!(enter(target)?, "inside\n", "{target}");
    }
    workstation.ok(&["cp", "sick.1:/etc/hosts", "sick-hosts"])?;
    assert!(fs::read_to_string(workstation.path("sick-hosts"))?.contains("localhost"));
    assert!(cluster.running("sick")?.is_empty(), "it has passed its health check");
    workstation.ok(&["service", "rm", "sick"])?;
    Ok(())
}

#[test]
fn remote_users_exec_into_tasks_on_any_node() -> anyhow::Result<()> {
    let (cluster, docker) = start_cluster("exec")?;
    let workstation = Workstation::new(&cluster.client)?;
    workstation.add_user(&cluster, "ada", &["--role", "admin"])?;
    // Every manager works, although only one has the session of the task's node.
    for manager in &cluster.managers {
        let shown = manager.weft_ok(&["exec", "web", "--", "cat", "/proc/1/comm"])?;
        assert_eq!(shown, "weft\n", "{}", manager.name());
    }
    for (target, numbers) in [("web.1", ["86411", "86412"]), ("box.1", ["86421", "86422"])] {
        a_command_has_its_own_exit_code_streams_and_settings(&workstation, target)?;
        data_passes_unchanged(&workstation, target)?;
        files_are_copied(&workstation, target)?;
        a_command_stops_when_its_user_is_gone(&cluster, &workstation, target, numbers)?;
    }
    a_terminal_follows_its_size(&workstation, &["exec", "-it", "web.1", "--", "sh"])?;
    ports_are_forwarded(&cluster, &workstation)?;
    permissions_are_enforced_and_audited(&cluster, &workstation)?;
    a_task_is_entered_before_it_is_healthy(&cluster, &workstation)?;
    cluster.first_manager().weft_ok(&["service", "rm", "box"])?;
    cluster.wait("the container to be removed", || {
        docker.run(&["ps", "-aq"]).ok()?.is_empty().then_some(())
    })?;
    cluster.down()
}
