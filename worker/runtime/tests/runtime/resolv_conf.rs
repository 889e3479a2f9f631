use crate::support::*;
use std::fs;
use std::os::unix::fs::symlink;
use weft_runtime::{Bind, Origin, Runtime, TaskLaunch};

const FIRST: &str = "search first.test\n";

fn sleeper(bench: &Bench) -> TaskLaunch {
    TaskLaunch { resolv_conf: FIRST.to_owned(), ..bench.launch(&["sleep", "600"]) }
}

#[tokio::test]
async fn a_task_follows_the_nodes_resolvers_across_a_restart_until_it_writes_its_own() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let launch = sleeper(&bench);
    let task = launch.id;
    let path = format!("/proc/{}/root/etc/resolv.conf", pid(&start(&runtime, launch).await));
    runtime.update_resolv_conf(task, "search b.test\n").await.unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "search b.test\n");

    drop(runtime);
    let runtime = bench.open().await;
    runtime.update_resolv_conf(task, "search c.test\n").await.unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "search c.test\n");

    fs::write(&path, "nameserver 10.8.0.1\n").unwrap();
    runtime.update_resolv_conf(task, "search d.test\n").await.unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "nameserver 10.8.0.1\n");
    runtime.remove(task).await.unwrap();
}

#[tokio::test]
async fn a_file_of_the_node_is_not_rewritten_through_a_mount_or_a_link() {
    let bench = Bench::new();
    let runtime = bench.open().await;
    let file = tempfile::NamedTempFile::new_in("/var/tmp").unwrap();
    fs::write(file.path(), FIRST).unwrap();
    let mount = Bind {
        source: file.path().to_owned(),
        target: "/etc/resolv.conf".into(),
        read_only: false,
        origin: Origin::Host { create: false, follow: false },
    };
    let (mounting, linking) =
        (TaskLaunch { mounts: vec![mount], ..sleeper(&bench) }, sleeper(&bench));
    let tasks = [mounting.id, linking.id];
    pid(&start(&runtime, mounting).await);
    let path = format!("/proc/{}/root/etc/resolv.conf", pid(&start(&runtime, linking).await));
    fs::remove_file(&path).unwrap();
    symlink(file.path(), &path).unwrap();
    for task in tasks {
        runtime.update_resolv_conf(task, "search b.test\n").await.unwrap();
        runtime.remove(task).await.unwrap();
    }
    assert_eq!(fs::read_to_string(file.path()).unwrap(), FIRST);
}
