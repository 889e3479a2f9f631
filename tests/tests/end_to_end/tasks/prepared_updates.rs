//! Updates stop a task only when its replacement is prepared, and never give data two writers.

use weft_tests::Cluster;

/// Takes a second to stop, and records in its volume when it starts and ends.
const PROGRAM: &str = "echo start >> /data/log; \
    trap 'sleep 1; echo end >> /data/log; kill $!; exit' TERM; weft whoami & wait";

#[test]
fn an_update_keeps_one_writer_and_a_failed_one_keeps_the_old_task() -> anyhow::Result<()> {
    let cluster = Cluster::start("prepared", 1, 0)?;
    let manager = cluster.first_manager();
    manager.weft_ok(&["network", "create", "demo"])?;
    let mut create = vec!["service", "create", "--name", "db", "--network", "demo"];
    create.extend(["--publish", "mode=host,published=8000,target=8000"]);
    create.extend(["--mount", "source=db,target=/data", "--update-order", "start-first"]);
    create.extend(["--update-monitor", "100ms", "--", "sh", "-c", PROGRAM]);
    let created = manager.weft(&create)?;
    let warned = created.stderr.contains("only one task at a time may use volume db");
    assert!(created.success() && warned, "{}", created.combined());

    manager.weft_ok(&["service", "restart", "db"])?;
    let log = cluster.in_task_ok("db.1", &["cat", "/data/log"])?;
    assert_eq!(log.lines().collect::<Vec<_>>(), ["start", "end", "start"]);
    cluster.wait_for_responses(cluster.nodes(), 8000)?;

    let before = cluster.running("db")?;
    let impossible = "type=bind,source=/var/tmp,target=/more,bind-propagation=rshared";
    let failed = manager.weft(&["service", "update", "db", "--mount-add", impossible])?;
    let told = ["the update is paused", "cannot propagate", "1 old task keeps running"];
    assert!(told.iter().all(|text| failed.stderr.contains(text)), "{}", failed.combined());
    assert_eq!(cluster.running("db")?, before);
    cluster.get(manager, 8000)?;
    cluster.down()
}
