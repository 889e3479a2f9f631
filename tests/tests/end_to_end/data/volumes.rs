//! Volume data stays with its service through failures of tasks and nodes.

use weft_rig::{Host, contract};
use weft_tests::Cluster;

/// Records its start in the volume, and fails when the file `end` appears there.
const PROGRAM: &str = "echo began >> /data/lives; \
    until test -e /data/end; do sleep 0.1; done; rm /data/end; exit 1";

/// The node with the volume, and the number of tasks that have started with it.
struct Data<'a> {
    cluster: &'a Cluster,
    home: &'a Host,
}

impl Data<'_> {
    /// Waits until the task runs, and checks that it found what earlier tasks wrote.
    #[track_caller]
    fn holds(&self, lives: usize, after: &str) -> anyhow::Result<()> {
        self.cluster.wait(&format!("the task after {after}"), || {
            let tasks = self.cluster.running("db").ok()?;
            let text = self.cluster.in_task_ok("db.1", &["cat", "/data/lives"]);
            let all = text.ok()?.lines().count() == lives;
            (all && tasks.len() == 1 && tasks[0].1 == self.home.name()).then_some(())
        })
    }

    /// Waits until `service ps` reports that the task waits for its node, and why.
    fn is_waited_for(&self, why: &str) -> anyhow::Result<()> {
        let node = self.home.name();
        let args = format!("waiting for node {node}, which has volume db and is {why}");
        self.cluster.wait(&args, || {
            self.cluster
                .query_json(&["service", "ps", "db", "--format", "json"])
                .ok()?
                .to_string()
                .contains(&args)
                .then_some(())
        })
    }
}

#[test]
fn a_volume_keeps_its_data_and_its_task_through_every_failure() -> anyhow::Result<()> {
    let cluster = Cluster::start("volumes", 1, 2)?;
    let manager = cluster.first_manager();
    let create = "service create --name db --mount source=db,target=/data --restart-delay 100ms \
                  --constraint node.role==worker --";
    let create: Vec<&str> = create.split_whitespace().collect();
    manager.weft_ok(&[&create[..], &["sh", "-c", PROGRAM]].concat())?;
    let tasks = cluster.wait_running("db", 1)?;
    let home = cluster.node(&tasks[0].1)?;
    let name = home.name();
    let data = Data { cluster: &cluster, home };
    data.holds(1, "its creation")?;
    manager.weft_ok(&["service", "update", "--force", "db"])?;
    data.holds(2, "an update")?;
    cluster.in_task_ok("db.1", &["touch", "/data/end"])?;
    data.holds(3, "a crash")?;

    let drain = ["node", "drain", name];
    let output = manager.weft(&drain)?;
    assert!(
        output.stderr.contains("db.1 stops and waits")
            && output.stderr.contains("data is in db")
            && output.stderr.contains("--move-volumes"),
        "{}",
        output.combined()
    );
    data.is_waited_for("drained")?;
    manager.weft_ok(&["node", "update", "--availability", "active", name])?;
    data.holds(4, "a drain")?;

    // The partitioned task keeps writing, so no second task may start.
    home.cut()?;
    data.is_waited_for("down")?;
    let listed = cluster.query_json(&["volume", "ls", "--format", "json"])?;
    assert_eq!(listed[0]["name"], "db", "{listed}");
    assert_eq!(listed[0]["nodes"][0]["hostname"], name, "{listed}");
    let refused = manager.weft(&["node", "rm", name])?;
    assert!(refused.stderr.contains("current data of volume db"), "{}", refused.combined());
    home.heal()?;
    data.holds(4, "the loss and return of its node, which does not restart it")?;

    let refused = manager.weft(&["volume", "rm", "db"])?;
    assert!(refused.stderr.contains("in use by service db"), "{}", refused.combined());
    manager.weft_ok(&["service", "rm", "db"])?;
    let files = home.state_dir().join("volumes/db/data/lives");
    assert!(files.exists(), "a service leaves its volumes behind");
    cluster.wait("the volume to be unused", || {
        let left = manager.weft_ok(&["volume", "ls", "-q", "--filter", "dangling=true"]);
        (left.ok()?.trim() == "db").then_some(())
    })?;
    let output = manager.weft(&["volume", "rm", "db"])?;
    assert!(
        output.success()
            && output.stderr.contains(&format!("its data on {name} is kept for a day")),
        "{}",
        output.combined()
    );
    cluster.wait("the volume to be deleted", || {
        (!home.state_dir().join("volumes/db").exists()).then_some(())
    })?;
    assert_eq!(manager.weft_ok(&["volume", "ls", "-q"])?.trim(), "");
    cluster.down()
}

#[test]
fn a_database_waits_for_the_data_of_a_removed_node_and_is_not_scaled_apart() -> anyhow::Result<()> {
    let cluster = Cluster::start("vremoved", 1, 2)?;
    let manager = cluster.first_manager();
    let create = "service create --name db --mount source=db,target=/data \
                  --constraint node.role==worker -- sh -c";
    cluster.command(create, PROGRAM)?;
    let home = cluster.node(&cluster.wait_running("db", 1)?[0].1)?;
    let data = Data { cluster: &cluster, home };
    data.holds(1, "its creation")?;
    let refused = manager.weft(&["service", "scale", "db=2"])?;
    assert!(!refused.success() && refused.stderr.contains("other files"), "{}", refused.combined());

    cluster.wait("a refusal that names the data", || {
        let refused = manager.weft(&["node", "rm", home.name()]).ok()?;
        refused.stderr.contains("current data of volume db").then_some(())
    })?;
    manager.weft_ok(&["node", "rm", "--force", home.name()])?;
    cluster.wait("the task to wait", || {
        let tasks = manager.weft_ok(&["service", "ps", "--no-trunc", "db"]).ok()?;
        tasks.contains("which was removed").then_some(())
    })?;
    let status = cluster.wait("the problem", || {
        manager.weft(&["status"]).ok().filter(|it| it.stdout.contains("which was removed"))
    })?;
    assert!(!status.stdout.contains("backup of volume"), "{}", status.stdout);
    for node in cluster.nodes().filter(|node| node.name() != home.name()) {
        assert!(!node.state_dir().join("volumes/db").exists(), "a task has started empty");
    }

    cluster.wait("the machine to leave", || (cluster.state_of(home)? == "none").then_some(()))?;
    let token = manager.weft_ok(&contract::join_token("worker"))?;
    let addr = manager.addr().to_string();
    let own = home.addr().to_string();
    home.weft_ok(&contract::join(token.trim(), &addr, &own))?;
    data.holds(2, "the machine has joined again")?;
    cluster.down()
}
