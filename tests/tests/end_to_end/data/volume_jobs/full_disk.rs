//! Data leaves an ext4 disk that tasks have filled, and on which they take whatever is freed. The
//! state directory and Docker's are on it too.

use super::commands::{
    add_directory_target, files, retry, run, said, start_daemon, wait_for_spare, wait_running_on,
    words,
};
use super::containers::Machine;
use anyhow::ensure;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use weft_rig::{Host, Rig};
use weft_tests::{Cluster, Docker, Machines, QuickRestic, weft_binary};

/// Ways to fill a disk. The small writes take its last blocks.
const BYTES: &str = "busybox head -c 1000000 /dev/urandom >> log; echo $n >> log";
const INODES: &str = "while true > $n; do n=$((n + 1)); done";

/// Puts the directories `$2` and `$3` on a new disk at `$1`, which the rig unmounts.
const MOUNT: &str = r#"
    truncate -s 64M "$1.ext4"; mke2fs -q -t ext4 -b 4096 -m 0 -N 1024 "$1.ext4"
    mkdir -p "$1" "$3"; mount -o loop "$1.ext4" "$1"
    cp -ax "$2" "$1/state"; mount --bind "$1/state" "$2"
    mkdir "$1/engine"; mount --bind "$1/engine" "$3""#;

fn give_small_disk(cluster: &Cluster, node: &Host) -> anyhow::Result<()> {
    node.stop_daemon()?;
    let dirs = [node.dir().join("disk"), node.state_dir(), Docker::data_dir(node)];
    ensure!(Command::new("sh").args(["-ec", MOUNT, "sh"]).args(&dirs).status()?.success());
    start_daemon(cluster, node)
}

/// The node n2 has the disk, and the services and volumes `db` and `other`.
struct Site<'a> {
    cluster: &'a Cluster,
    full: &'a Host,
    /// The node that gets the data.
    to: &'a Host,
    /// Empty if the tasks have no image.
    engines: Vec<Machine<'a>>,
}

impl<'a> Site<'a> {
    fn start(cluster: &'a Cluster, has_docker: bool, fill: &str) -> anyhow::Result<Self> {
        let (first, full) = (cluster.first_manager(), cluster.node("n2")?);
        give_small_disk(cluster, full)?;
        let to = cluster.node("n4").unwrap_or(first);
        let nodes = [to, full].into_iter().filter(|_| has_docker);
        let engines = nodes.map(|node| Machine::start(cluster, node)).collect::<Result<_, _>>()?;
        let site = Site { cluster, full, to, engines };
        add_directory_target(cluster)?;
        // A task that finds files leaves them as they are, so that they can be compared.
        let script = format!(
            "trap exit TERM; cd /data; while [ -e rows ]; do sleep 0.1; done; echo paid > rows; n=0
            until [ -e go ]; do sleep 0.1; done; while :; do {fill}; sleep 0.02; done 2> /dev/null"
        );
        let image = if has_docker { "--image app:1 --pull never" } else { "" };
        for name in ["db", "other"] {
            let create = format!(
                "service create --name {name} {image} --constraint node.hostname==n2 \
                 --mount source={name},target=/data -- sh -c"
            );
            first.weft_ok(&[words(&create), vec![&script]].concat())?;
            run(cluster, &format!("service update -d {name} --constraint-rm node.hostname==n2"))?;
        }
        for name in ["db", "other"] {
            fs::write(site.files(full, name).join("go"), "")?;
        }
        cluster.wait("the disk to be full", || {
            let shown = first.weft(&["node", "ls"]).ok()?.combined();
            shown.contains("n2 has a full").then_some(())
        })?;
        Ok(site)
    }

    fn files(&self, node: &Host, name: &str) -> PathBuf {
        match self.engines.is_empty() {
            true => files(node, name),
            false => Docker::data_dir(node).join("volumes").join(name).join("_data"),
        }
    }

    /// Runs commands, after which the volume `copy` must have all that `name` had before.
    fn check_copy(&self, name: &str, copy: &str, lines: &[&str]) -> anyhow::Result<()> {
        let mut before = Vec::new();
        for entry in fs::read_dir(self.files(self.full, name))? {
            let entry = entry?;
            before.push((entry.file_name(), fs::read(entry.path())?));
        }
        lines.iter().try_for_each(|line| run(self.cluster, line).map(drop))?;
        let dir = self.files(self.to, copy);
        for (file, bytes) in before {
            ensure!(fs::read(dir.join(&file))?.starts_with(&bytes), "{file:?} differs");
        }
        Ok(())
    }

    fn back_up(&self) -> anyhow::Result<()> {
        self.check_copy(
            "db",
            "copy",
            &["volume backup db", "volume restore db --as copy --node n1"],
        )
    }

    fn move_away(&self) -> anyhow::Result<()> {
        let (cluster, one) = (self.cluster, format!("volume move db {}", self.to.name()));
        for (name, line) in [("db", one.as_str()), ("other", "node drain n2 --move-volumes --wait")]
        {
            self.check_copy(name, name, &[line])?;
            wait_running_on(cluster, name, self.to)?;
            wait_for_spare(cluster, name, "retired", self.full, 0)?;
        }
        for name in ["db", "other"] {
            retry(cluster, &format!("volume discard {name} n2"))?;
        }
        let disk = self.full.state_dir();
        cluster.wait("room on the disk", || fs::write(disk.join("x"), vec![1; 30 << 20]).ok())?;
        let memory = self.full.run_dir().join("volume-jobs");
        cluster.wait("the memory to be freed", || (!memory.exists()).then_some(()))
    }

    fn remove(&self) -> anyhow::Result<()> {
        run(self.cluster, "service stop db")?;
        said(self.cluster, "volume rm --force db", "its data on n2 is deleted")?;
        ensure!(!self.files(self.full, "db").exists());
        Ok(())
    }
}

fn with_cluster(
    name: &str,
    (managers, workers): (usize, usize),
    test: impl FnOnce(&Cluster) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let restic = QuickRestic::new(&weft_binary()?)?;
    let rig = Rig::new(name, &restic.weft())?;
    let cluster = Cluster::start_on_rig(rig, &Machines::Namespaces, managers, workers, &[])?;
    test(&cluster)?;
    cluster.down()
}

#[test]
fn the_volumes_of_containers_leave_a_full_disk() -> anyhow::Result<()> {
    with_cluster("vfullc", (1, 1), |cluster| Site::start(cluster, true, BYTES)?.move_away())
}

#[test]
fn a_volume_on_a_full_disk_is_backed_up_and_removed() -> anyhow::Result<()> {
    with_cluster("vfullr", (1, 1), |cluster| {
        let site = Site::start(cluster, true, BYTES)?;
        site.back_up()?;
        site.remove()
    })
}

#[test]
fn volumes_leave_a_disk_without_inodes_after_a_restart_of_the_daemon() -> anyhow::Result<()> {
    with_cluster("vfulli", (1, 1), |cluster| {
        let site = Site::start(cluster, false, INODES)?;
        cluster.restart(site.full)?;
        site.back_up()?;
        site.move_away()
    })
}

#[test]
fn volumes_leave_the_full_disk_of_a_manager() -> anyhow::Result<()> {
    with_cluster("vfullm", (3, 1), |cluster| {
        run(cluster, "node update n1 --availability pause")?;
        run(cluster, "node update n3 --availability pause")?;
        Site::start(cluster, false, BYTES)?.move_away()
    })
}

#[test]
fn a_filling_disk_takes_the_oldest_removed_volume_and_no_more() -> anyhow::Result<()> {
    with_cluster("vroom", (1, 1), |cluster| {
        let node = cluster.node("n2")?;
        give_small_disk(cluster, node)?;
        for name in ["older", "newer"] {
            let create = format!(
                "service create --name {name} --constraint node.hostname==n2 \
                 --mount source={name},target=/data -- sleep 1000"
            );
            run(cluster, &create)?;
            fs::write(files(node, name).join("rows"), vec![1; 18 << 20])?;
            run(cluster, &format!("service rm {name}"))?;
            retry(cluster, &format!("volume rm {name}"))?;
        }
        // This fits only without one of them.
        let filler = node.state_dir().join("filler");
        cluster.wait("room on the disk", || fs::write(&filler, vec![1; 25 << 20]).ok())?;
        run(cluster, "volume restore newer")?;
        ensure!(fs::read(files(node, "newer").join("rows"))?.len() == 18 << 20);
        Ok(())
    })
}
