//! Redis in a stack keeps its keys through a release, and gets them back from a backup.

use super::commands::{add_directory_target, run};
use super::containers::Machine;
use std::fs;
use weft_tests::{Cluster, DebianImage};

const REDIS: DebianImage<'_> = DebianImage {
    programs: &["/usr/bin/redis-server"],
    dirs: &[],
    files: &[("etc/redis.conf", "protected-mode no\nappendonly yes\ndir /data\n")],
    changes: &[r#"CMD ["/usr/bin/redis-server", "/etc/redis.conf"]"#],
};

const STACK: &str = r#"
services:
  db:
    image: redis:7
    pull_policy: never
    environment: {RELEASE: NUMBER}
    ports: ["6379:6379"]
    volumes: ["data:/data"]
volumes:
  data:
"#;

#[test]
fn a_stack_keeps_its_data_through_a_release_and_gets_it_back_from_a_backup() -> anyhow::Result<()> {
    let cluster = Cluster::start("vstack", 1, 1)?.with_short_releases()?;
    let worker = Machine::start(&cluster, &cluster.workers[0])?;
    worker.docker.import_debian("redis:7", &REDIS)?;
    add_directory_target(&cluster)?;
    let deploy = |release: &str| {
        let file = cluster.client.dir().join("compose.yaml");
        fs::write(&file, STACK.replace("NUMBER", release))?;
        run(&cluster, &format!("stack deploy -c {} shop", file.display()))
    };
    let address = cluster.first_manager().addr().to_string();
    let redis = |command: &[&str]| {
        let words = [&["redis-cli", "-e", "-h", &address], command].concat();
        cluster.wait("an answer from Redis", || cluster.client.sh_ok(&words).ok())
    };

    deploy("1")?;
    redis(&["set", "order", "paid"])?;
    let first = worker.docker.run(&["ps", "-q"])?;
    deploy("2")?;
    assert_ne!(worker.docker.run(&["ps", "-q"])?, first, "the release has replaced nothing");
    assert_eq!(redis(&["get", "order"])?.trim(), "paid");

    run(&cluster, "volume backup shop_data")?;
    redis(&["flushall"])?;
    assert_eq!(redis(&["get", "order"])?.trim(), "");
    run(&cluster, "volume restore shop_data")?;
    assert_eq!(redis(&["get", "order"])?.trim(), "paid");
    drop(worker);
    cluster.down()
}
