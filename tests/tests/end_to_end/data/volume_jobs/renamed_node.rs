//! A node gets another name than the constraints of its services have.

use super::commands::{files, run, words};
use std::fs;
use weft_tests::Cluster;

const FOLLOW: &str = "--constraint-rm node.hostname==n2 --constraint-add node.hostname==db-two";

#[test]
fn tasks_with_data_outlast_the_name_of_their_node() -> anyhow::Result<()> {
    let cluster = Cluster::start("vhost", 1, 1)?;
    let (manager, node) = (cluster.first_manager(), &cluster.workers[0]);
    let shows = |line: &str, text: &str| {
        cluster
            .wait(text, || manager.weft(&words(line)).ok()?.combined().contains(text).then_some(()))
    };
    let starts = |name: &str| fs::read_to_string(files(node, name).join("starts"));
    for (name, mode) in [("db", "replicated"), ("each", "global"), ("late", "replicated")] {
        let create = format!(
            "service create --name {name} --mode {mode} --constraint node.hostname==n2 \
             --mount source={name},target=/data -- sh -c"
        );
        let script = "printf x >> /data/starts; exec sleep infinity";
        manager.weft_ok(&[words(&create), vec![script]].concat())?;
    }
    run(&cluster, "service create --name web --constraint node.hostname==n2 -- sleep infinity")?;

    node.stop_daemon()?;
    node.start_daemon_with(&["--hostname", "db-two"])?;
    shows("node ls", "db-two")?;
    // A task without data gets a replacement, which shows that the managers have acted on the name.
    shows("service ps --no-trunc web", "node.hostname==n2")?;
    for name in ["db", "each"] {
        assert_eq!(cluster.running(name)?.len(), 1, "{name} was stopped");
        shows("status", &format!("{name} could not start again on its renamed node db-two"))?;
        run(&cluster, &format!("service update {name} {FOLLOW}"))?;
        assert_eq!(starts(name)?, "x");
    }

    run(&cluster, "service stop late")?;
    run(&cluster, "service start -d late")?;
    shows("service ps --no-trunc late", "change the constraint to keep that data")?;
    run(&cluster, &format!("service update late {FOLLOW}"))?;
    cluster.wait("a second start on the data", || (starts("late").ok()? == "xx").then_some(()))?;
    cluster.down()
}
