//! The output of tasks outlasts them.

use anyhow::{Context, ensure};
use std::time::{Duration, Instant};
use weft_rig::DaemonState;
use weft_tests::{Cluster, Docker, peak_megabytes};

/// Counts its runs in a volume, and crashes in the first hundred.
const CRASHES: &str = "echo >> /d/runs; n=$(wc -l < /d/runs); echo run $n of $TASK; \
                       [ $n -gt 100 ] && exec sleep 999; exit 1";

#[test]
fn after_100_crashes_the_first_one_and_the_last_good_release_can_be_read() -> anyhow::Result<()> {
    let cluster = Cluster::start("kept-logs", 1, 0)?;
    let node = cluster.first_manager();
    let weft = |line: &str| node.weft_ok(&line.split_whitespace().collect::<Vec<_>>());
    let wait = |line: &str, words: &str| {
        cluster.wait(words, || weft(line).ok().filter(|text| text.contains(words)))
    };
    let create = "service create --name web --label com.docker.stack.namespace=shop \
                  --mount source=runs,target=/d --env TASK={{.Task.ID}} --restart-delay 1ms \
                  --update-failure-action continue -- sh -c";
    let script = format!("[ $BAD ] || {{ echo good release; exec sleep 999; }}; {CRASHES}");
    node.weft_ok(&create.split_whitespace().chain([script.as_str()]).collect::<Vec<_>>())?;
    wait("service logs web", "good release")?;
    weft("service update -d --env-add BAD=1 web")?;
    for run in [25, 50, 75, 101] {
        let has_run =
            |text: &String| text.split(' ').any(|it| it.parse().is_ok_and(|n: u32| n >= run));
        cluster
            .wait("more crashes", || weft("service logs --raw -n 1 web").ok().filter(has_run))?;
    }
    let all = weft("service logs --raw web")?;
    let expected = (1..=101).map(|run| format!("run {run}"));
    let read = all.lines().filter_map(|line| line.split(" of ").next());
    ensure!(["good release".to_owned()].into_iter().chain(expected).eq(read), "{all}");

    // Room for a third of the tasks.
    weft("cluster update --log-max-service-size 1M")?;
    cluster
        .wait("the limit", || weft("service logs web").ok().filter(|it| !it.contains("run 50 ")))?;
    weft("service rm web")?;
    cluster.restart(node)?;
    let start: String = all.split_inclusive('\n').take(2).collect();
    wait("stack logs --raw shop", &start)?;
    let found = weft(r"service logs --raw -i --grep ^RUN.1\b web")?;
    let task = found.trim().strip_prefix("run 1 of ").context("the first crash is not found")?;
    ensure!(weft(&format!("service logs --raw {task}"))? == found);
    for (size, is_refused) in [("1", true), ("0", false)] {
        let set =
            cluster.first_manager().weft(&["cluster", "update", "--log-max-service-size", size])?;
        ensure!(set.success() != is_refused, "{}", set.stderr);
        ensure!(set.stderr.contains("give a unit") == is_refused, "{}", set.stderr);
    }
    cluster.down()
}

#[test]
fn a_follower_of_many_tasks_outlasts_a_restart_and_locks_nobody_out() -> anyhow::Result<()> {
    let cluster = Cluster::start("followers", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), cluster.node("n2")?);
    for (name, replicas, script) in [
        ("s_quiet", 70, "echo old; exec sleep 999"),
        ("s_count", 1, "for n in $(seq 9999); do echo $n; sleep 0.1; done"),
    ] {
        let create = format!(
            "service create -d --name {name} --replicas {replicas} --label com.docker.stack.namespace=s \
             --constraint node.role==worker -- sh -c"
        );
        manager.weft_ok(&create.split_whitespace().chain([script]).collect::<Vec<_>>())?;
        cluster.wait_running(name, replicas)?;
    }
    let quiet = || {
        manager
            .weft_ok(&["stack", "logs", "--raw", "s", "quiet"])
            .ok()
            .filter(|it| *it == "old\n".repeat(70))
    };
    cluster.wait("the first lines", quiet)?;
    let file = manager.dir().join("followed");
    let mut command = std::process::Command::new(weft_tests::weft_binary()?);
    command.arg("--socket").arg(manager.socket()).args(["stack", "logs", "--raw", "-fn0", "s"]);
    let mut follower = manager.spawn(command.stdout(std::fs::File::create(&file)?))??;
    let read = || std::fs::read_to_string(&file).unwrap_or_default();
    for restarted in [None, Some(worker), Some(manager)] {
        restarted.map(|node| cluster.restart(node)).transpose()?;
        let before = read().lines().count();
        cluster.wait("more lines", || (read().lines().count() > before + 20).then_some(()))?;
        cluster.wait("another reader", quiet)?;
    }
    follower.kill()?;
    follower.wait()?;
    let numbers =
        read().lines().map(str::parse).collect::<Result<Vec<u32>, _>>().with_context(read)?;
    ensure!(numbers.windows(2).all(|pair| pair[0] + 1 == pair[1]), "{numbers:?}");

    let typo = manager.weft(&["stack", "logs", "s", "quiet", "typo"])?;
    ensure!(!typo.success() && typo.stderr.contains("has no service typo,"), "{}", typo.stderr);
    manager.weft_ok(&["service", "rm", "s_count"])?;
    cluster.wait("the logs of a removed service", || {
        manager.weft_ok(&["stack", "logs", "s", "count"]).ok().filter(|it| !it.is_empty())
    })?;
    manager.weft_ok(&["stack", "logs", "s", "count", "--grep", "absent"])?;
    cluster.down()
}

#[test]
#[ignore = "writes a gigabyte: make large TRIAL=logs"]
fn a_gigabyte_is_searched_in_little_memory() -> anyhow::Result<()> {
    const LINES: u32 = 4_000_000;
    let cluster = Cluster::start("log-search", 1, 0)?;
    let node = cluster.first_manager();
    let weft = |args: &[&str]| node.weft_ok_within(Duration::from_secs(900), args);
    weft(&["cluster", "update", "--log-max-service-size", "2G"])?;
    let text = "GET /api/orders?page=2 status=200 agent=Mozilla/5.0 (X11; Linux) ".repeat(3);
    let script = format!("seq -f 'request=%.0f {text}' {LINES}; echo Timeout after 30s");
    weft(&[
        "service",
        "create",
        "--name",
        "web",
        "--mode",
        "replicated-job",
        "--",
        "sh",
        "-c",
        &script,
    ])?;
    weft(&["service", "logs", "--follow", "--tail", "0", "--grep", "Timeout", "web.1"])?;
    let dir = node.state_dir().join("logs").display().to_string();
    print!("{}", node.sh(&["du", "-sb", &dir])?.stdout);

    let DaemonState::Running(daemon) = node.daemon() else { anyhow::bail!("no daemon") };
    // The first call resets the peak.
    let before = peak_megabytes(daemon.pid).and_then(|_| peak_megabytes(daemon.pid))?;
    for search in
        [&["request=1 "][..], &["timeout", "-i"], &["(Timeout|refused).* [0-9]+s$"], &["000 GET"]]
    {
        let ours = [&["service", "logs", "--raw", "web", "--grep"][..], search].concat();
        let theirs =
            [&["env", "LC_ALL=C", "grep", "-rhE"][..], search, &[dir.as_str()][..]].concat();
        let (time, found) = fastest(|| Ok(weft(&ours)?))?;
        let (grep, expected) = fastest(|| Ok(node.sh(&theirs)?.stdout))?;
        ensure!(found == expected && found > 0, "{search:?}: {found} lines, not {expected}");
        println!(
            "{search:?}: {found} lines in {time:.2} s, grep {grep:.2} s, ratio {:.1}",
            time / grep
        );
    }
    let growth = peak_megabytes(daemon.pid)?.saturating_sub(before);
    println!("the daemon's peak memory grew by {growth} MB");
    ensure!(growth < 50);
    cluster.down()
}

/// Returns the seconds of the fastest of three runs, and the number of lines.
fn fastest(run: impl Fn() -> anyhow::Result<String>) -> anyhow::Result<(f64, usize)> {
    (0..3).try_fold((f64::MAX, 0), |(best, _), _| {
        let started = Instant::now();
        let lines = run()?.lines().count();
        Ok((best.min(started.elapsed().as_secs_f64()), lines))
    })
}

#[test]
#[ignore = "needs an image with syslog-ng: make log-shipping"]
fn the_example_ships_lines_with_their_stack_service_and_task() -> anyhow::Result<()> {
    const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let cluster = Cluster::start("log-shipping", 1, 0)?.with_short_releases()?;
    let node = cluster.first_manager();
    let docker = Docker::start(&cluster.rig, node)?;
    node.stop_daemon()?;
    node.start_daemon_with(&["--container-engine", &docker.socket().display().to_string()])?;
    node.wait_ready(cluster.timeout())?;
    let paths = [weft_tests::weft_binary()?, node.socket(), docker.socket(), node.state_dir()];
    let mut trial = std::process::Command::new("sh");
    ensure!(
        trial.arg(format!("{ROOT}/tests/scripts/ship-logs.sh")).args(paths).status()?.success()
    );
    drop(docker);
    cluster.down()
}
