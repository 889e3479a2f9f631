//! Exec, port forwarding and file copies.

use crate::support::*;
use std::io::Read;
use std::os::unix::fs::symlink;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;
use weft_proto::access::{CHUNK, CopySource, ExecSpec, SourceKind, TerminalSize};

use weft_runtime::access::Ending;
use weft_runtime::{
    AccessError, FilesRequest, OpenProgram, ProcessRuntime, ProgramEvent, TaskAccess, TaskLaunch,
    connect_to_port,
};

fn sh(script: &str) -> ExecSpec {
    ExecSpec {
        command: ["sh", "-c", script].map(str::to_owned).into(),
        input: true,
        ..ExecSpec::default()
    }
}

/// The output of a program up to its exit.
#[derive(Debug, Default)]
struct Captured {
    output: Vec<u8>,
    errors: Vec<u8>,
    ending: Ending,
}

impl Captured {
    fn output(&self) -> String {
        String::from_utf8_lossy(&self.output).into_owned()
    }
}

async fn hear(mut open: OpenProgram) -> Captured {
    drop(open.input.take());
    let mut captured = Captured::default();
    loop {
        let event = timeout(TIMEOUT, open.program.next()).await;
        match event.expect("the program does something") {
            ProgramEvent::Output(data) => captured.output.extend_from_slice(&data),
            ProgramEvent::Errors(data) => captured.errors.extend_from_slice(&data),
            ProgramEvent::OutputEnd => return captured,
            ProgramEvent::Ended(ending) => {
                captured.ending = ending;
                return captured;
            }
        }
    }
}

async fn ended(runtime: &ProcessRuntime, task: &TaskLaunch, request: &ExecSpec) -> Captured {
    match runtime.exec(task.id, request).await {
        Ok(open) => hear(open).await,
        Err(AccessError(ending)) => Captured { ending, ..Captured::default() },
    }
}

async fn sleeping(bench: &Bench, runtime: &ProcessRuntime) -> TaskLaunch {
    let launch = TaskLaunch {
        env: env(&[("COLOUR", "red"), ("SIZE", "large")]),
        ..bench.launch(&["sleep", "1000"])
    };
    start(runtime, launch.clone()).await;
    launch
}

#[tokio::test]
async fn a_command_inherits_the_tasks_settings_unless_overridden() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let task = sleeping(&bench, &runtime).await;
    let captured = ended(&runtime, &task, &sh("echo $COLOUR $SIZE; echo sad >&2; exit 7")).await;
    assert_eq!((captured.output().as_str(), captured.ending.code), ("red large\n", 7));
    assert_eq!(captured.errors, b"sad\n");
    let request = ExecSpec {
        environment: vec!["COLOUR=blue".to_owned()],
        user: Some("nobody".to_owned()),
        working_dir: Some("/etc".to_owned()),
        ..sh("echo $COLOUR $SIZE; pwd; id -un; echo also >/dev/stderr; cat /proc/1/comm")
    };
    let captured = ended(&runtime, &task, &request).await;
    assert_eq!(captured.output(), "blue large\n/etc\nnobody\nsleep\n");
    assert_eq!(captured.errors, b"also\n");
    let killed = ended(&runtime, &task, &sh("kill -9 $$")).await;
    assert_eq!(killed.ending.code, 137);
}

#[tokio::test]
async fn a_command_that_cannot_run_has_dockers_exit_code_and_a_reason() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let task = sleeping(&bench, &runtime).await;
    let program = |name: &str| ExecSpec { command: vec![name.to_owned()], ..ExecSpec::default() };
    for (request, code, reason) in [
        (program("ngnix"), 127, "not found in PATH"),
        (program("/etc/passwd"), 126, "not an executable file"),
        (ExecSpec { user: Some("nemo".to_owned()), ..sh("true") }, 126, "\"nemo\""),
        (ExecSpec { working_dir: Some("/no/such".to_owned()), ..sh("true") }, 126, "/no/such"),
    ] {
        let captured = ended(&runtime, &task, &request).await;
        assert_eq!(captured.ending.code, code, "{captured:?}");
        assert!(captured.ending.message.contains(reason), "{captured:?}");
    }
}

#[tokio::test]
async fn input_passes_unchanged_and_background_processes_are_not_awaited() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let task = sleeping(&bench, &runtime).await;
    let data: Vec<u8> = (0..=250).cycle().take(40 * CHUNK + 7).collect();
    let mut open = runtime.exec(task.id, &sh("cat")).await.unwrap();
    let (mut input, sent) = (open.input.take().unwrap(), data.clone());
    let writing = tokio::spawn(async move { input.write_all(&sent).await });
    let captured = hear(open).await;
    writing.await.unwrap().unwrap();
    assert_eq!(captured.ending, Ending::default());
    assert!(captured.output == data, "{} bytes", captured.output.len());
    // The one in the background holds the output open.
    let captured = ended(&runtime, &task, &sh("sleep 1000 & seq 10000 | tail -1; echo end")).await;
    assert_eq!(captured.output(), "10000\nend\n");
}

#[tokio::test]
async fn a_command_and_its_children_stop_when_the_client_disconnects() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let task = sleeping(&bench, &runtime).await;
    let script = "trap '' HUP; sleep 1000 & echo begun; wait; sleep 1000";
    let mut open = runtime.exec(task.id, &sh(script)).await.unwrap();
    let begun = timeout(TIMEOUT, open.program.next()).await.unwrap();
    assert_eq!(begun, ProgramEvent::Output("begun\n".into()));
    assert!(processes(&bench, task.id).len() > 2);
    drop(open);
    let alone = || (processes(&bench, task.id).len() == 1).then_some(());
    wait("only the task's own process is left", alone).await;
}

#[tokio::test]
async fn signals_reach_the_command() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let task = sleeping(&bench, &runtime).await;
    let script = "trap 'echo caught; exit 5' INT; echo ready; while :; do sleep 0.05; done";
    let mut open = runtime.exec(task.id, &sh(script)).await.unwrap();
    let ready = timeout(TIMEOUT, open.program.next()).await.unwrap();
    assert_eq!(ready, ProgramEvent::Output("ready\n".into()));
    open.program.signal(2).await;
    let captured = hear(open).await;
    assert_eq!((captured.output().as_str(), captured.ending.code), ("caught\n", 5));
}

#[tokio::test]
async fn a_terminal_supports_resizing_and_control_keys() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let task = sleeping(&bench, &runtime).await;
    let size = |rows, columns| TerminalSize { rows, columns };
    let request = ExecSpec {
        terminal: Some(size(40, 100)),
        ..sh(
            "tty; stty size; trap 'stty size; exit 3' WINCH; echo ready; while :; do sleep 0.05; done",
        )
    };
    let mut open = runtime.exec(task.id, &request).await.unwrap();
    let mut shown = String::new();
    while !shown.contains("ready") {
        let event = timeout(TIMEOUT, open.program.next()).await.unwrap();
        let ProgramEvent::Output(data) = event else {
            panic!("{event:?} after {shown:?}");
        };
        shown.push_str(&String::from_utf8_lossy(&data));
    }
    assert!(shown.starts_with("/dev/pts/0\r\n40 100\r\n"), "{shown:?}");
    open.program.resize(size(50, 120)).await;
    let captured = hear(open).await;
    assert_eq!((captured.output().as_str(), captured.ending.code), ("50 120\r\n", 3));

    let request = ExecSpec { terminal: Some(size(40, 100)), ..sh("echo ready; exec sleep 1000") };
    let mut open = runtime.exec(task.id, &request).await.unwrap();
    let ready = timeout(TIMEOUT, open.program.next()).await.unwrap();
    assert_eq!(ready, ProgramEvent::Output("ready\r\n".into()));
    let mut keys = open.input.take().unwrap();
    keys.write_all(b"\x03").await.unwrap();
    assert_eq!(hear(open).await.ending.code, 130);
}

#[tokio::test]
async fn files_are_copied_within_the_tasks_own_root() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let task = sleeping(&bench, &runtime).await;
    let here = tempfile::tempdir().unwrap();
    std::fs::write(here.path().join("file"), "text").unwrap();
    symlink("/etc/weft-target", here.path().join("link")).unwrap();
    let source = weft_archive::describe(here.path()).unwrap();
    let mut packed = Vec::new();
    weft_archive::pack(here.path(), &source, "", &mut packed).unwrap();
    let request =
        FilesRequest::Write { path: "/etc/weft-copied".to_owned(), source, owners: false };
    let mut open = runtime.files(task.id, &request).await.unwrap();
    let mut input = open.input.take().unwrap();
    input.write_all(&packed).await.unwrap();
    drop(input);
    assert_eq!(hear(open).await.ending, Ending::default());
    let show = sh("cat /etc/weft-copied/file; readlink /etc/weft-copied/link");
    let captured = ended(&runtime, &task, &show).await;
    assert_eq!(captured.output(), "text/etc/weft-target\n");
    assert!(!std::path::Path::new("/etc/weft-copied").exists());

    let request =
        FilesRequest::Read { path: "/etc/weft-copied/file".to_owned(), prefix: String::new() };
    let open = runtime.files(task.id, &request).await.unwrap();
    let expected = CopySource { kind: SourceKind::File, name: "file".to_owned() };
    assert_eq!(open.source, Some(expected));
    let read = hear(open).await.output;
    let mut archive = tar::Archive::new(read.as_slice());
    let mut text = String::new();
    let mut entry = archive.entries().unwrap().next().unwrap().unwrap();
    entry.read_to_string(&mut text).unwrap();
    assert_eq!(text, "text");

    let request = FilesRequest::Read { path: "/no/such".to_owned(), prefix: String::new() };
    let refused = runtime.files(task.id, &request).await.unwrap_err();
    assert!(refused.to_string().contains("/no/such"), "{refused}");
}

#[tokio::test]
async fn a_port_of_the_tasks_own_loopback_is_reached() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let netns = NetNs::new();
    let serve = "import socket; s = socket.create_server(('127.0.0.1', 7000)); print('up', flush=True); \
                 c, _ = s.accept(); c.sendall(c.recv(100).upper()); c.close(); s.accept()";
    let launch =
        TaskLaunch { netns: Some(netns.path()), ..bench.launch(&["python3", "-c", serve]) };
    let task = launch.id;
    start(&runtime, launch).await;
    wait_for_output(&runtime, task, "up").await;
    let refused = connect_to_port(&runtime, task, 7001).await.unwrap_err();
    assert!(refused.to_string().ends_with("it listens on 7000"), "{refused}");
    let mut open = connect_to_port(&runtime, task, 7000).await.unwrap();
    open.input.as_mut().unwrap().write_all(b"hello").await.unwrap();
    let answer = timeout(TIMEOUT, open.program.next()).await.unwrap();
    assert_eq!(answer, ProgramEvent::Output("HELLO".into()));
    assert_eq!(hear(open).await.ending, Ending::default());
}
