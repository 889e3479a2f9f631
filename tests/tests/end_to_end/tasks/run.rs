//! `weft run` is a pipe: for tasks without an image, in Docker and in Podman.

use crate::tasks::exec::a_terminal_follows_its_size;
use anyhow::{Context, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use weft_rig::{DaemonState, Host};
use weft_tests::{Cluster, Docker, Workstation, peak_megabytes};

/// Size of the data that passes through: more than all buffers on the way hold.
const DATA_BYTES: u64 = 6_000_003;
/// The services to run like: a process and a Docker container on n2, and a Podman container on n3.
pub(crate) const SERVICES: [&str; 3] = ["process", "docker", "podman"];

pub(crate) fn use_engine(cluster: &Cluster, worker: &Host, engine: &Docker) -> anyhow::Result<()> {
    worker.start_daemon_with(&["--container-engine", &engine.socket().display().to_string()])?;
    Ok(worker.wait_ready(cluster.timeout())?)
}

/// The containers have a terminal, which their runs must not get.
pub(crate) fn start_cluster(name: &str) -> anyhow::Result<(Cluster, [Docker; 2])> {
    let cluster = Cluster::start(name, 1, 2)?;
    let (rig, workers) = (&cluster.rig, &cluster.workers);
    let engines = [Docker::start(rig, &workers[0])?, Docker::start_podman(rig, &workers[1])?];
    for (worker, engine) in workers.iter().zip(&engines) {
        engine.import("box:1", &[], &["ENV PATH=/bin", r#"ENTRYPOINT ["/bin/busybox"]"#])?;
        worker.stop_daemon()?;
        use_engine(&cluster, worker, engine)?;
    }
    let image = "--image box:1 --tty";
    for (name, (node, options)) in SERVICES.iter().zip([("n2", ""), ("n2", image), ("n3", image)]) {
        let line = format!(
            "service create -d --name {name} --replicas 0 --stop-grace-period 1s \
             --constraint node.hostname=={node} {options} -- true"
        );
        cluster.first_manager().weft_ok(&line.split_whitespace().collect::<Vec<_>>())?;
    }
    Ok((cluster, engines))
}

fn script(workstation: &Workstation, like: &str, script: &str) -> anyhow::Result<Command> {
    workstation.command("ada", &["run", "--like", like, "--", "sh", "-c", script])
}

fn write_random(path: &Path, bytes: u64) -> io::Result<u64> {
    io::copy(&mut File::open("/dev/urandom")?.take(bytes), &mut File::create(path)?)
}

/// Starts a script, and waits for its first line.
fn begin(workstation: &Workstation, like: &str, rest: &str) -> anyhow::Result<Child> {
    let mut command = script(workstation, like, &format!("echo begun; {rest}"))?;
    command.stdin(Stdio::piped());
    let (mut child, mut line) = (workstation.spawn(command)?, String::new());
    BufReader::new(child.stdout.as_mut().context("no output")?).read_line(&mut line)?;
    ensure!(line == "begun\n", "{like}: {:?}", child.wait_with_output()?);
    Ok(child)
}

/// Waits for the exit code, with the input still open.
fn check_exit(mut child: Child, code: i32, what: &str) -> anyhow::Result<()> {
    let _input = child.stdin.take();
    let output = child.wait_with_output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.code() == Some(code), "{what}: {}: {errors}", output.status);
    Ok(())
}

/// Waits until no task of a run is running, according to the cluster.
fn wait_stopped(cluster: &Cluster) -> anyhow::Result<()> {
    cluster.wait("all runs to stop", || {
        let names = cluster.first_manager().weft_ok(&["service", "ls", "-q"]).ok()?;
        let is_over = |name| cluster.running(name).is_ok_and(|tasks| tasks.is_empty());
        names.lines().all(is_over).then_some(())
    })
}

fn bytes_pass_unchanged(workstation: &Workstation, like: &str) -> anyhow::Result<()> {
    let sent = workstation.path("sent");
    let mut command = script(workstation, like, r"cat; printf 'a\r\n\351\nb' >&2; exit 3")?;
    command.stdin(File::open(&sent)?);
    let output = workstation.spawn(command)?.wait_with_output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.stdout == fs::read(&sent)?, "{like}: {} bytes: {errors}", output.stdout.len());
    ensure!(output.stderr.ends_with(b"a\r\n\xe9\nb"), "{like}: {errors}");
    ensure!(output.status.code() == Some(3), "{like}: {errors}");
    Ok(())
}

fn unread_input_does_not_harm_the_output(
    workstation: &Workstation,
    like: &str,
) -> anyhow::Result<()> {
    let write = "exec <&-; busybox dd if=/dev/zero bs=1000 count=3000 2>/dev/null";
    let mut command = script(workstation, like, write)?;
    command.stdin(File::open(workstation.path("sent"))?);
    let output = workstation.spawn(command)?.wait_with_output()?;
    let (length, errors) = (output.stdout.len(), String::from_utf8_lossy(&output.stderr));
    let is_exact = output.stdout == vec![0; 3_000_000] && !errors.contains("Error");
    ensure!(output.status.success() && is_exact, "{like}: {length} bytes: {errors}");
    Ok(())
}

/// A command that has written all of its output exits, while the reader has not read a byte. Docker
/// keeps such output for only two seconds. The sizes surround what the buffers hold.
fn a_late_reader_gets_everything(workstation: &Workstation, like: &str) -> anyhow::Result<()> {
    let start = |kibibytes: usize| {
        let write = format!("busybox dd if=/dev/zero bs=1024 count={kibibytes} 2>/dev/null");
        let mut child = begin(workstation, like, &format!("read go; {write}"))?;
        child.stdin.take().context("no input")?.write_all(b"go\n")?;
        anyhow::Ok((kibibytes, child))
    };
    let children = [1500, 2000, 2500].into_iter().map(start).collect::<Result<Vec<_>, _>>()?;
    // The lateness is the subject of this test.
    std::thread::sleep(Duration::from_secs(4));
    for (kibibytes, child) in children {
        let output = child.wait_with_output()?;
        let (length, errors) = (output.stdout.len(), String::from_utf8_lossy(&output.stderr));
        ensure!(output.status.success() && length == kibibytes << 10, "{like}: {length}: {errors}");
    }
    Ok(())
}

fn a_run_ends_with_its_client(
    cluster: &Cluster,
    workstation: &Workstation,
    like: &str,
) -> anyhow::Result<()> {
    let mut unread = begin(workstation, like, "read go; exec cat /dev/zero")?;
    drop(unread.stdout.take());
    unread.stdin.as_mut().context("no input")?.write_all(b"go\n")?;
    check_exit(unread, 141, "a closed reader")?;
    let interrupted = begin(workstation, like, "trap 'exit 0' TERM; sleep 86400 & wait")?;
    kill(Pid::from_raw(i32::try_from(interrupted.id())?), Signal::SIGINT)?;
    check_exit(interrupted, 130, "Ctrl-C")?;
    let mut killed = begin(workstation, like, "exec sleep 86400")?;
    killed.kill()?;
    killed.wait()?;
    wait_stopped(cluster)
}

#[test]
fn a_run_passes_exact_bytes_or_fails() -> anyhow::Result<()> {
    let (cluster, [mut docker, _podman]) = start_cluster("run")?;
    let workstation = Workstation::new(&cluster.client)?;
    workstation.add_user(&cluster, "ada", &["--role", "admin"])?;
    write_random(&workstation.path("sent"), DATA_BYTES)?;
    for like in SERVICES {
        bytes_pass_unchanged(&workstation, like)?;
        unread_input_does_not_harm_the_output(&workstation, like)?;
        a_terminal_follows_its_size(&workstation, &["run", "--like", like, "-it", "--", "sh"])?;
        a_run_ends_with_its_client(&cluster, &workstation, like)?;
    }
    a_late_reader_gets_everything(&workstation, "docker")?;
    let echo = ["run", "--like", "docker", "--entrypoint", "sh -c", "--", "echo own"];
    assert_eq!(workstation.ok(&echo)?, "own\n");
    let missing = ["run", "--like", "docker", "--entrypoint", "no-such-program"];
    workstation.fails("ada", &missing, 125, "no-such-program")?;
    let missing = ["run", "--like", "process", "no-such-program"];
    workstation.fails("ada", &missing, 125, "no-such-program")?;
    let audit = cluster.query_json(&["audit", "--format", "json"])?.to_string();
    assert!(audit.contains(r#"began: sh -c \"echo own\""#), "{audit}");

    // Each of these commands would exit with 0.
    let willing = "trap 'exit 0' TERM; sleep 86400 & wait";
    let removed = begin(&workstation, "process", willing)?;
    let services = cluster.first_manager().weft_ok(&["service", "ls", "-q"])?;
    for id in services.lines().filter(|id| cluster.running(id).is_ok_and(|it| !it.is_empty())) {
        cluster.first_manager().weft_ok(&["service", "rm", id])?;
    }
    check_exit(removed, 125, "a removed job")?;
    let resumed = SERVICES.map(|like| begin(&workstation, like, "read code; exit $code"));
    cluster.restart(cluster.first_manager())?;
    for child in resumed {
        let mut child = child?;
        child.stdin.as_mut().context("no input")?.write_all(b"7\n")?;
        check_exit(child, 7, "a killed manager")?;
    }
    wait_stopped(&cluster)?;
    let cut = begin(&workstation, "docker", willing)?;
    docker.kill()?;
    check_exit(cut, 125, "a killed engine")?;
    docker.start_again(&cluster.rig)?;
    cluster.wait("all containers to stop", || {
        docker.run(&["ps", "-q"]).ok()?.is_empty().then_some(())
    })?;
    cluster.down()
}

fn sha256(input: impl Into<Stdio>) -> io::Result<Child> {
    Command::new("sha256sum").stdin(input).stdout(Stdio::piped()).spawn()
}

#[test]
#[ignore = "passes 6 GB: make large TRIAL=run"]
fn a_gigabyte_passes_in_both_directions_in_little_memory() -> anyhow::Result<()> {
    const MAX_GROWTH_MEGABYTES: u64 = 50;
    let (cluster, _engines) = start_cluster("largerun")?;
    let workstation = Workstation::new(&cluster.client)?;
    workstation.add_user(&cluster, "ada", &["--role", "admin"])?;
    let sent = workstation.path("sent");
    write_random(&sent, 1_000_000_000)?;
    let hash = sha256(File::open(&sent)?)?.wait_with_output()?.stdout;
    let peak = |host: &Host| {
        let DaemonState::Running(daemon) = host.daemon() else {
            anyhow::bail!("the daemon of {} does not run", host.name());
        };
        peak_megabytes(daemon.pid)
    };
    let peaks = || cluster.nodes().map(peak).collect::<anyhow::Result<Vec<_>>>();
    for like in SERVICES {
        // The first call resets the peaks.
        let (before, begun) = (peaks().and_then(|_| peaks())?, Instant::now());
        let mut command = script(&workstation, like, "exec cat")?;
        command.stdin(File::open(&sent)?).stderr(Stdio::inherit());
        let mut client = workstation.spawn(command)?;
        let received = sha256(client.stdout.take().context("no output")?)?;
        let (pid, mut of_client) = (i32::try_from(client.id())?, 0);
        let status = weft_rig::poll::until(Duration::from_secs(30 * 60), || {
            of_client = of_client.max(peak_megabytes(pid).unwrap_or_default());
            client.try_wait().ok()?
        });
        ensure!(status.is_some_and(|status| status.success()), "{like}: {status:?}");
        ensure!(received.wait_with_output()?.stdout == hash, "{like}: it came back changed");
        let (after, seconds) = (peaks()?, begun.elapsed().as_secs());
        println!(
            "{like}: {seconds} s; peak MB: client {of_client}, daemons {after:?}, before {before:?}"
        );
        let is_bounded = |(before, after): (&u64, &u64)| *after < before + MAX_GROWTH_MEGABYTES;
        ensure!(before.iter().zip(&after).all(is_bounded), "{like}: a daemon has grown");
        ensure!(of_client < 2 * MAX_GROWTH_MEGABYTES, "{like}: the client has grown");
    }
    cluster.down()
}
