//! Redis keeps the data that was meant when its mounts or its image change, and when volumes are
//! removed. Its own client is the judge.

use super::commands::{add_directory_target, refused, run, said};
use super::containers::Machine;
use std::fs;
use weft_tests::{Cluster, DebianImage};

const STACK: &str = r#"
services:
  db:
    image: IMAGE
    pull_policy: never
    ports: ["6379:6379"]
    volumes: ["MOUNT"]
volumes: {data: {}, renamed: {}}
"#;

struct Shop<'a> {
    cluster: &'a Cluster,
    machine: Machine<'a>,
}

impl<'a> Shop<'a> {
    /// The data of `redis:1` is in /db/data and that of `redis:2` in /db, as with PostgreSQL 17 and 18.
    fn start(cluster: &'a Cluster) -> anyhow::Result<Self> {
        let machine = Machine::start(cluster, &cluster.workers[0])?;
        for (name, dir) in [("redis:1", "/db/data"), ("redis:2", "/db")] {
            let config = format!("protected-mode no\nappendonly yes\ndir {dir}\n");
            let volume = format!("VOLUME {dir}");
            let image = DebianImage {
                programs: &["/usr/bin/redis-server"],
                dirs: &[],
                files: &[("etc/redis.conf", &config)],
                changes: &[r#"CMD ["/usr/bin/redis-server", "/etc/redis.conf"]"#, &volume],
            };
            machine.docker.import_debian(name, &image)?;
        }
        Ok(Shop { cluster, machine })
    }

    /// Writes the stack's file, and returns the command that deploys it.
    fn deploy(&self, image: &str, mount: &str) -> anyhow::Result<String> {
        let file = self.cluster.client.dir().join("compose.yaml");
        fs::write(&file, STACK.replace("IMAGE", image).replace("MOUNT", mount))?;
        Ok(format!("stack deploy -c {} shop", file.display()))
    }

    fn redis(&self, command: &str) -> anyhow::Result<String> {
        let line = format!("redis-cli -e -h {} {command}", self.cluster.first_manager().addr());
        let words: Vec<&str> = line.split(' ').collect();
        let answer = self.cluster.wait(&line, || self.cluster.client.sh_ok(&words).ok())?;
        Ok(answer.trim().to_owned())
    }

    fn has_volume(&self) -> bool {
        self.machine.docker.volumes_dir().join("shop_data").exists()
    }
}

fn with_shop(
    name: &str,
    test: impl FnOnce(&Cluster, &Shop<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let cluster = Cluster::start(name, 1, 1)?.with_short_releases()?;
    test(&cluster, &Shop::start(&cluster)?)?;
    cluster.down()
}

#[test]
fn a_renamed_volume_takes_effect_only_by_force_and_so_does_its_rollback() -> anyhow::Result<()> {
    with_shop("vrename", |cluster, shop| {
        run(cluster, &shop.deploy("redis:1", "data:/db/data")?)?;
        shop.redis("set order old")?;
        let rename = shop.deploy("redis:1", "renamed:/db/data")?;
        let both = "/db/data gets volume shop_renamed instead of volume shop_data";
        refused(cluster, &rename, both)?;
        refused(cluster, &format!("{rename} --dry-run"), both)?;
        refused(
            cluster,
            "service update shop_db --mount-rm /db/data",
            "instead of volume shop_data",
        )?;
        said(cluster, &format!("{rename} --dry-run --force"), both)?;
        assert_eq!(shop.redis("get order")?, "old");

        said(cluster, &format!("{rename} --force"), both)?;
        assert_eq!(shop.redis("getset order new")?, "");
        let back = "/db/data gets volume shop_data instead of volume shop_renamed";
        refused(cluster, "stack rollback shop", back)?;
        refused(cluster, "service rollback shop_db", back)?;
        assert_eq!(shop.redis("get order")?, "new");
        said(cluster, "stack rollback shop --force", back)?;
        assert_eq!(shop.redis("get order")?, "old");
        Ok(())
    })
}

#[test]
fn an_image_whose_volume_has_moved_starts_only_by_force() -> anyhow::Result<()> {
    with_shop("vmoved", |cluster, shop| {
        run(cluster, &shop.deploy("redis:1", "data:/db/data")?)?;
        shop.redis("set order paid")?;
        let container = shop.machine.docker.run(&["ps", "-q"])?;
        let upgrade = shop.deploy("redis:2", "data:/db/data")?;
        refused(cluster, &upgrade, "VOLUME moves from /db/data to /db")?;
        assert_eq!(shop.redis("get order")?, "paid");
        assert_eq!(shop.machine.docker.run(&["ps", "-q"])?, container, "the old task was stopped");

        // Also if there is no old task.
        run(cluster, "service stop shop_db")?;
        run(cluster, &upgrade)?;
        refused(cluster, "service start shop_db", "VOLUME moves from /db/data to /db")?;

        run(cluster, &format!("{upgrade} --force"))?;
        assert_eq!(shop.redis("get order")?, "");
        Ok(())
    })
}

#[test]
fn an_image_whose_volume_moves_within_a_named_one_starts_only_by_force() -> anyhow::Result<()> {
    with_shop("vwithin", |cluster, shop| {
        run(cluster, &shop.deploy("redis:1", "data:/db")?)?;
        shop.redis("set order paid")?;
        refused(
            cluster,
            &shop.deploy("redis:2", "data:/db")?,
            "VOLUME moves from /db/data to /db",
        )?;
        assert_eq!(shop.redis("get order")?, "paid");
        Ok(())
    })
}

#[test]
fn an_anonymous_volume_that_gets_a_mount_above_it_keeps_its_files_and_is_reported()
-> anyhow::Result<()> {
    with_shop("vhidden", |cluster, shop| {
        run(cluster, "cluster update --release-monitor 5s")?;
        add_directory_target(cluster)?;
        run(cluster, &shop.deploy("redis:1", "renamed:/other")?)?;
        shop.redis("set order paid")?;
        let hidden = "the files in /db/data of shop_db.1 are not in volume shop_data";
        said(cluster, &shop.deploy("redis:1", r#"renamed:/other", "data:/db"#)?, hidden)?;
        run(cluster, "volume backup shop_data")?;
        cluster.wait("the problem of the backup", || {
            let shown = cluster.first_manager().weft(&["status"]).ok()?;
            shown.stdout.contains("backups miss data").then_some(())
        })?;
        // Following the advice must not cost the data that is there.
        refused(
            cluster,
            &shop.deploy("redis:1", r#"renamed:/other", "data:/db/data"#)?,
            "instead of volume shop_db.1.",
        )?;
        assert_eq!(shop.redis("get order")?, "paid");
        Ok(())
    })
}

#[test]
fn a_removed_volume_is_gone_on_return_and_its_restored_successor_stays() -> anyhow::Result<()> {
    with_shop("vremove", |cluster, shop| {
        add_directory_target(cluster)?;
        let deploy = shop.deploy("redis:1", "data:/db/data")?;
        run(cluster, &deploy)?;
        shop.redis("set order paid")?;
        run(cluster, "volume backup shop_data")?;
        run(cluster, "service stop shop_db")?;
        said(cluster, "volume rm --force shop_data", "its data on n2 is kept for a day")?;
        assert!(!shop.has_volume());
        assert!(run(cluster, "service logs shop_db")?.contains("Ready to accept connections"));

        run(cluster, "volume restore shop_data --newest")?;
        run(cluster, "service start shop_db")?;
        run(cluster, "service rm shop_db")?;
        run(cluster, &deploy)?;
        assert_eq!(shop.redis("get order")?, "paid");

        // A container that is not Weft's keeps the volume.
        let docker = &shop.machine.docker;
        docker.run(&[
            "create",
            "--name",
            "other",
            "--network",
            "none",
            "-v",
            "shop_data:/x",
            "app:1",
        ])?;
        run(cluster, "service stop shop_db")?;
        said(cluster, "volume rm --force shop_data", "n2 still has its data")?;
        refused(cluster, "volume restore shop_data --newest", "has yet to delete an older volume")?;
        docker.run(&["rm", "other"])?;
        cluster.wait("the volume to be deleted", || (!shop.has_volume()).then_some(()))
    })
}
