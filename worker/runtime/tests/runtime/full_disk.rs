use crate::support::*;
use std::fs;
use weft_proto::TaskId;
use weft_runtime::{Bind, Exit, ExitReason, ProcessRuntime, Runtime, TaskLaunch};

/// Starts a task on a full disk, lets it print much more than a pipe holds, and returns how it
/// exited.
async fn run_noisy_task(
    bench: &Bench,
    runtime: &ProcessRuntime,
    full_before_start: bool,
) -> (TaskId, Exit) {
    let shared = tempfile::tempdir_in("/var/tmp").unwrap();
    let output = |name: &str| shared.path().join(name);
    let launch = TaskLaunch {
        mounts: vec![Bind {
            source: shared.path().to_owned(),
            target: "/data".into(),
            read_only: false,
            origin: weft_runtime::Origin::Daemon,
        }],
        ..bench.shell(
            "until test -e /data/talk; do sleep 0.02; done; yes | head -c 500000; : > /data/told
             until test -e /data/end; do sleep 0.02; done; exit 7",
        )
    };
    let task = launch.id;
    runtime.prepare(launch).await.unwrap();
    if full_before_start {
        bench.fill();
    }
    pid(&runtime.start(task).await.unwrap());
    bench.fill();
    fs::write(output("talk"), "").unwrap();
    wait("it has printed", || output("told").exists().then_some(())).await;
    fs::write(output("end"), "").unwrap();
    (task, exit(runtime, task).await)
}

#[tokio::test]
async fn a_task_runs_on_a_full_disk_and_its_exit_is_known() {
    let orders = tempfile::tempdir().unwrap();
    let mut bench = Bench::on_small_disk();
    bench.launch_records_dir = Some(orders.path().to_owned());
    let runtime = bench.open().await;
    let (task, exit) = run_noisy_task(&bench, &runtime, true).await;
    assert_eq!(exit.reason, ExitReason::Code(7));
    drop(runtime);
    let runtime = bench.open().await;
    assert_eq!(runtime.observe()[&task].exit(), Some(&exit));
    runtime.remove(task).await.unwrap();
    assert_eq!(fs::read_dir(orders.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn an_exit_that_cannot_be_recorded_is_still_reported_also_by_the_next_daemon() {
    let bench = Bench::on_small_disk();
    let runtime = bench.open().await;
    let (task, exit) = run_noisy_task(&bench, &runtime, false).await;
    assert!(matches!(exit.reason, ExitReason::Lost(_)), "{exit:?}");
    drop(runtime);
    let runtime = bench.open().await;
    let again = runtime.observe()[&task].exit().cloned().unwrap();
    assert_eq!(again.reason, exit.reason);
}

#[tokio::test]
async fn a_task_that_cannot_be_recorded_as_running_does_not_run() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = bench.launch(&["sleep", "1000"]);
    let task = launch.id;
    runtime.prepare(launch).await.unwrap();
    // A directory at that path makes the write fail.
    let dir = bench.tasks_dir().join(task.as_str());
    fs::create_dir(dir.join("running.json.new")).unwrap();
    let ended = runtime.start(task).await.unwrap();
    let ExitReason::NotStarted(why) = &ended.exit().unwrap().reason else {
        panic!("{ended:?}");
    };
    assert!(why.contains("running record"), "{why}");
    for group in cgroup_dirs(&format!("{}/{task}", bench.cgroup_base)) {
        let alive = fs::read_to_string(group.join("cgroup.procs")).unwrap();
        assert_eq!(alive, "");
    }
}
