use crate::support::*;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};
use weft_runtime::{ExitReason, LaunchOptions, Runtime, RuntimeError, TaskLaunch, TaskObservation};

#[tokio::test]
async fn the_exit_code_of_a_command_is_reported() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let (exit, output) = run(&runtime, bench.shell("echo out; echo err >&2; exit 7")).await;
    assert_eq!(exit.reason, ExitReason::Code(7));
    assert_eq!(exit.shell_code(), Some(7));
    assert!(!exit.oom_killed);
    assert!(output.contains("out\n") && output.contains("err\n"), "{output}");
}

#[tokio::test]
async fn a_death_by_signal_is_reported_as_such() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    // The first process of a namespace cannot kill itself with SIGKILL, so the host does it.
    let launch = bench.shell("sleep 1000; true");
    let task = launch.id;
    let pid = pid(&start(&runtime, launch).await);
    let killed = nix::sys::signal::kill(
        nix::unistd::Pid::from_raw(i32::try_from(pid).unwrap()),
        nix::sys::signal::Signal::SIGKILL,
    );
    killed.unwrap();
    assert_eq!(exit(&runtime, task).await.reason, ExitReason::Signal(9));
}

#[tokio::test]
async fn a_missing_command_is_named_in_the_exit() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let (exit, _) = run(&runtime, bench.launch(&["ngnix"])).await;
    let ExitReason::NotStarted(message) = &exit.reason else {
        panic!("{exit:?}");
    };
    assert!(message.starts_with("command \"ngnix\" not found in PATH"), "{message}");
}

#[tokio::test]
async fn a_missing_working_directory_is_named_in_the_exit() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = TaskLaunch { working_dir: "/no/such/dir".into(), ..bench.launch(&["true"]) };
    let (exit, _) = run(&runtime, launch).await;
    let ExitReason::NotStarted(message) = &exit.reason else {
        panic!("{exit:?}");
    };
    assert!(message.starts_with("working directory /no/such/dir: No such file"), "{message}");
}

#[tokio::test]
async fn a_missing_network_namespace_is_named_in_the_exit() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = TaskLaunch { netns: Some("/run/netns/no-such".into()), ..bench.launch(&["true"]) };
    let (exit, _) = run(&runtime, launch).await;
    let ExitReason::NotStarted(message) = &exit.reason else {
        panic!("{exit:?}");
    };
    assert!(message.contains("network namespace /run/netns/no-such"), "{message}");
}

#[tokio::test]
async fn a_task_that_handles_the_signal_exits_with_its_own_code() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch =
        bench.shell("trap 'echo bye; exit 3' TERM; echo ready; while :; do sleep 0.05; done");
    let task = launch.id;
    start(&runtime, launch).await;
    wait_for_output(&runtime, task, "ready").await;
    let ended = runtime.stop(task, term(TIMEOUT)).await.unwrap();
    assert_eq!(ended.exit().unwrap().reason, ExitReason::Code(3));
    assert_eq!(output(&runtime, task).await, "ready\nbye\n");
}

#[tokio::test]
async fn a_task_that_ignores_the_signal_is_killed_after_its_grace() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = bench.shell("trap '' TERM; echo ready; while :; do sleep 0.05; done");
    let task = launch.id;
    start(&runtime, launch).await;
    wait_for_output(&runtime, task, "ready").await;
    let before = Instant::now();
    let ended = runtime.stop(task, term(Duration::from_millis(300))).await.unwrap();
    assert_eq!(ended.exit().unwrap().reason, ExitReason::Signal(9));
    assert!(before.elapsed() >= Duration::from_millis(300));
}

#[tokio::test]
async fn an_idle_task_without_a_signal_handler_is_not_waited_for() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = bench.launch(&["sleep", "1000"]);
    let task = launch.id;
    start(&runtime, launch).await;
    let before = Instant::now();
    let ended = runtime.stop(task, term(TIMEOUT * 2)).await.unwrap();
    assert_eq!(ended.exit().unwrap().reason, ExitReason::Signal(9));
    assert!(before.elapsed() < TIMEOUT);
}

#[tokio::test]
async fn a_server_behind_a_shell_that_ignores_the_signal_gets_its_grace_period() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = bench.shell("(sleep 1; echo served); echo bye");
    let task = launch.id;
    start(&runtime, launch).await;
    let ended = runtime.stop(task, term(TIMEOUT)).await.unwrap();
    assert_eq!(ended.exit().unwrap().reason, ExitReason::Code(0));
    assert_eq!(output(&runtime, task).await, "served\nbye\n");
}

#[tokio::test]
async fn a_server_without_a_handler_finishes_the_current_request() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let netns = NetNs::new();
    let server = "import http.server, time\n\
                  class Slow(http.server.BaseHTTPRequestHandler):\n  \
                  def do_GET(self):\n    print('asked', flush=True); time.sleep(1)\n    \
                  self.send_response(200); self.end_headers(); self.wfile.write(b'whole')\n\
                  http.server.HTTPServer(('', 8000), Slow).serve_forever()";
    let launch =
        TaskLaunch { netns: Some(netns.path()), ..bench.launch(&["python3", "-c", server]) };
    let task = launch.id;
    start(&runtime, launch).await;
    wait("it listens", || (!runtime.open_ports(task).is_empty()).then_some(())).await;
    let answer = std::thread::spawn(move || (netns.curl("http://127.0.0.1:8000/"), netns));
    wait_for_output(&runtime, task, "asked").await;
    let ended = runtime.stop(task, term(TIMEOUT * 2)).await.unwrap();
    assert_eq!(ended.exit().unwrap().reason, ExitReason::Signal(9));
    let (answer, _netns) = answer.join().unwrap();
    assert_eq!(answer.as_deref(), Some("whole"));
}

#[tokio::test]
async fn a_task_is_removed_even_if_its_start_was_canceled_midway() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    for _ in 0..5 {
        let launch = bench.launch(&["sleep", "1000"]);
        let task = launch.id;
        runtime.prepare(launch).await.unwrap();
        let mut start = runtime.start(task);
        assert!(futures::poll!(&mut start).is_pending());
        drop(start);
        runtime.remove(task).await.unwrap();
        assert!(runtime.observe().is_empty());
    }
}

#[tokio::test]
async fn an_init_process_forwards_signals_and_reaps_orphans() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    // Its child is a program that would not reap the orphans that it inherited as PID 1.
    let orphans = "$| = 1; $SIG{TERM} = sub { exit 3 }; system('sleep 0.01 & sleep 0.01 &'); \
                   print qq(ready\\n); sleep 1 while 1";
    let with_init = |command: &[&str]| TaskLaunch {
        options: LaunchOptions { init: true, ..LaunchOptions::default() },
        ..bench.launch(command)
    };
    let launch = with_init(&["/usr/bin/perl", "-e", orphans]);
    let task = launch.id;
    let init = pid(&start(&runtime, launch).await);
    wait_for_output(&runtime, task, "ready").await;
    wait("all orphans are reaped", || (children(init).len() == 1).then_some(())).await;
    let ended = runtime.stop(task, term(TIMEOUT)).await.unwrap();
    assert_eq!(ended.exit().unwrap().reason, ExitReason::Code(3));

    let (exit, _) = run(&runtime, with_init(&["sh", "-c", "kill -9 $$"])).await;
    assert_eq!(exit.reason, ExitReason::Code(137));
    let (exit, _) = run(&runtime, with_init(&["/etc/passwd"])).await;
    assert!(matches!(exit.reason, ExitReason::NotStarted(_)), "{exit:?}");
}

#[tokio::test]
async fn health_checks_leave_no_zombies_to_a_program_that_does_not_reap() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = bench.launch(&["sleep", "1000"]);
    let task = launch.id;
    let first = pid(&start(&runtime, launch).await);
    let check = async |script: &str, millis| {
        let command = ["/bin/sh", "-c", script].map(str::to_owned);
        runtime.check(task, &command, Duration::from_millis(millis)).await
    };
    check("sleep 987 | cat", 200).await.unwrap_err();
    check("setsid sleep 987 & true", 20_000).await.unwrap();
    check("(sleep 987 & sleep 987 &) ; exit 1", 20_000).await.unwrap_err();
    assert_eq!(processes(&bench, task), [first]);
    assert_eq!(children(first), [0; 0], "zombies");
}

#[tokio::test]
async fn stopping_before_the_start_keeps_the_task_from_starting() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = bench.launch(&["true"]);
    let task = launch.id;
    runtime.prepare(launch).await.unwrap();
    assert_eq!(runtime.observe()[&task], TaskObservation::Prepared);
    runtime.stop(task, term(TIMEOUT)).await.unwrap();
    let seen = runtime.start(task).await.unwrap();
    assert!(matches!(seen.exit().unwrap().reason, ExitReason::NotStarted(_)), "{seen:?}");
}

#[tokio::test]
async fn preparing_is_idempotent_and_a_different_configuration_is_rejected() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = bench.launch(&["true"]);
    runtime.prepare(launch.clone()).await.unwrap();
    runtime.prepare(launch.clone()).await.unwrap();
    let other = TaskLaunch { command: vec!["false".to_owned()], ..launch };
    let refused = runtime.prepare(other).await;
    assert!(matches!(refused, Err(RuntimeError::Conflict(_))), "{refused:?}");
}

#[tokio::test]
async fn an_unknown_task_is_an_error_except_for_removal() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let refused = runtime.start(task_id()).await;
    assert!(matches!(refused, Err(RuntimeError::UnknownTask(_))), "{refused:?}");
    runtime.remove(task_id()).await.unwrap();
}

#[tokio::test]
async fn nothing_is_left_of_a_running_task_that_is_removed() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let mounts = || fs::read_to_string("/proc/self/mountinfo").unwrap();
    let launch = bench.shell("sleep 1000 & sleep 1000 & echo ready; wait");
    let task = launch.id;
    let pid = pid(&start(&runtime, launch).await);
    wait_for_output(&runtime, task, "ready").await;
    let tasks = format!("{}/{task}", bench.cgroup_base);
    let members = processes(&bench, task);
    assert!(members.contains(&pid) && members.len() == 3, "{members:?}");

    runtime.remove(task).await.unwrap();
    for member in members {
        assert!(!Path::new(&format!("/proc/{member}")).exists(), "{member} is alive");
    }
    assert!(cgroup_dirs(&tasks).is_empty());
    assert!(!bench.tasks_dir().join(task.as_str()).exists());
    assert!(!mounts().contains(task.as_str()));
    assert!(runtime.observe().is_empty());
    runtime.remove_base_cgroup().unwrap();
    assert!(cgroup_dirs(&bench.cgroup_base).is_empty());
}

#[tokio::test]
async fn a_running_task_holds_no_inotify_watch() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    start(&runtime, bench.launch(&["sleep", "1000"])).await;
    let watches = fs::read_dir("/proc/self/fd")
        .unwrap()
        .flatten()
        .filter_map(|fd| fs::read_link(fd.path()).ok())
        .filter(|file| file.to_string_lossy().contains("inotify"));
    assert_eq!(watches.count(), 0);
}

#[tokio::test]
async fn a_check_runs_in_the_task_as_its_own_command_does() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = TaskLaunch {
        user: Some("nobody".to_owned()),
        working_dir: "/tmp".into(),
        env: env(&[("COLOUR", "red")]),
        ..bench.shell("echo inside > /tmp/mark; exec sleep 1000")
    };
    let task = launch.id;
    start(&runtime, launch).await;
    let check = async |script: &str, timeout| {
        let command = ["/bin/sh", "-c", script].map(str::to_owned);
        runtime.check(task, &command, timeout).await
    };
    let patient = Duration::from_secs(60);
    let same = "test -e mark && test $COLOUR = red && test $(id -un) = nobody \
                && test $(readlink /proc/1/ns/pid) = $(readlink /proc/self/ns/pid) \
                && grep -q sleep /proc/1/cmdline";
    let mut seen = check(same, patient).await;
    for _ in 0..100 {
        if seen.is_ok() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
        seen = check(same, patient).await;
    }
    assert_eq!(seen, Ok(()));
    let failed = check("echo no answer; exit 3", patient).await;
    assert_eq!(failed, Err("exit code 3: no answer".to_owned()));
    let mute = check("exit 1", patient).await;
    assert_eq!(mute, Err("exit code 1".to_owned()));

    let begun = Instant::now();
    let slow = check("sleep 987 & sleep 987", Duration::from_millis(300)).await;
    assert!(slow.unwrap_err().contains("longer than 300ms"));
    assert!(begun.elapsed() < Duration::from_secs(60));
    let left = check("! grep -l '98[7]' /proc/[0-9]*/cmdline", patient).await;
    assert_eq!(left, Ok(()), "all that it began has ended");
    assert!(matches!(runtime.observe()[&task], TaskObservation::Running { .. }));
}
