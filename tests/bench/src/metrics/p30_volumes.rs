//! P30: measures moves, backups and restores of a volume, in comparison to rsync over SSH between the
//! same hosts, and to restic by itself.

use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::report::{Better, Measurement, Report};
use anyhow::{Context, ensure};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use weft_rig::{Host, contract};
use weft_tests::Cluster;

const TIMEOUT: Duration = Duration::from_secs(900);

/// Megabytes of the large file, and directories with 1,000 files of 1 KiB each.
const SIZE: (u32, u32) = (1024, 100);
const QUICK_SIZE: (u32, u32) = (16, 1);

/// Changes 100 small files, and 16 blocks of the large one, in the current directory.
const CHANGE: &str = "for file in 1/0??; do echo changed >>$file; done
    for block in $(seq 0 60 900); do
        dd if=/dev/urandom of=large bs=16k count=1 seek=$block conv=notrunc status=none
    done";

/// Starts an sshd on `$ADDR`, which ends with its host.
pub(super) const SSHD: &str = r#"ssh-keygen -q -t ed25519 -N '' -f key
    echo "$ADDR $(cat key.pub)" >known_hosts
    mkdir -p /run/sshd
    /usr/sbin/sshd -f /dev/null -h "$PWD/key" -o "ListenAddress $ADDR" -o 'PidFile none' \
        -o 'StrictModes no' -o 'PermitUserRC no' -o "AuthorizedKeysFile \"$PWD/key.pub\"""#;
pub(super) const SSH: &str = "ssh -F none -i key -o BatchMode=yes -o UserKnownHostsFile=known_hosts \
    -o ConnectionAttempts=5";

/// What is measured, its unit, the peer, and the goal as a ratio to the peer.
const ROWS: [(&str, &str, &str, f64); 5] = [
    ("`volume backup`, verified", "ms", "restic init, backup, check --read-data", 1.3),
    ("size of the repository", "MB", "restic", 1.1),
    ("`volume restore`", "ms", "restic restore, sync", 1.3),
    ("first copy: the whole `volume move`", "ms", "rsync -aHAXS --fsync over SSH", 1.0),
    (
        "last pass, 100 files and 16 blocks changed: the move's downtime",
        "ms",
        "the same rsync again, --inplace",
        0.5,
    ),
];

/// One value for each of [`ROWS`].
type Values = [f64; 5];

/// Measures each round on a new cluster of two nodes, which has no earlier copy to build on.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let (megabytes, dirs) = if options.quick { QUICK_SIZE } else { SIZE };
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for _ in 0..options.rounds {
        let cluster = TestCluster::start(options, 1, 1)?;
        block_in_place(|| {
            let volume = Volume::create(&cluster.inner, megabytes, dirs)?;
            // Peers go first, since a node reads the old copy in the background after a move.
            if !options.no_peers {
                theirs.push(volume.with_peers()?);
            }
            ours.push(volume.with_weft()?);
            anyhow::Ok(())
        })?;
    }
    for (index, (what, unit, peer, goal)) in ROWS.into_iter().enumerate() {
        let column = |rounds: &[Values]| rounds.iter().map(|round| round[index]).collect();
        let mut measurement = Measurement::new("P30", what, unit, Better::Less, column(&ours));
        if !options.no_peers {
            measurement = measurement.compared_with(peer, column(&theirs)).goal(goal, goal);
        }
        report.add(measurement);
    }
    report.note(format!(
        "P30: one file of {megabytes} MB and {dirs},000 files of 1 KiB, random, in the page cache, \
         and older than the task"
    ));
    Ok(())
}

/// The volume `data` of the service `app`.
struct Volume<'a> {
    cluster: &'a Cluster,
    from: &'a Host,
    to: &'a Host,
    /// Working directory of scripts, for repositories and copies.
    scratch: PathBuf,
}

impl<'a> Volume<'a> {
    fn create(cluster: &'a Cluster, megabytes: u32, dirs: u32) -> anyhow::Result<Self> {
        // The task makes its changes when it is stopped, so that only the last pass can find them.
        let task =
            format!("cd /data; end() {{ {CHANGE}; exit; }}; trap end TERM; sleep infinity & wait");
        let create = "service create --name app --mount source=data,target=/data \
            --update-monitor 0s -- sh -c";
        let args: Vec<&str> = create.split_whitespace().chain([task.as_str()]).collect();
        cluster.first_manager().weft_ok(&args)?;
        let from = cluster.node(&cluster.wait_running("app", 1)?[0].1)?;
        let to = cluster.nodes().find(|host| host.name() != from.name()).context("one node")?;
        let volume = Volume { cluster, from, to, scratch: cluster.client.state_dir() };
        fs::create_dir_all(&volume.scratch)?;
        let fill = format!(
            r#"cd "$DATA"; head -c {megabytes}M /dev/urandom >large
            for dir in $(seq {dirs}); do
                mkdir $dir; head -c 1000K /dev/urandom | split -b 1K -d -a 3 - $dir/
            done"#
        );
        volume.sh(from, &fill)?;
        volume.weft(&["service", "update", "--force", "app"])?;
        Ok(volume)
    }

    fn with_peers(&self) -> anyhow::Result<Values> {
        let backup =
            self.timed(r#"restic init; restic backup "$DATA"; restic check --read-data"#)?;
        let size = self.megabytes("restic")?;
        let restore = self.timed("restic restore latest --target restored; sync -f restored")?;
        self.sh(self.to, SSHD)?;
        let rsync = format!(r#"rsync -aHAXS --fsync -e '{SSH}' "$DATA/" "root@$ADDR:$PWD/copy""#);
        let first = self.timed(&rsync)?;
        self.sh(self.from, &format!(r#"cd "$DATA"; {CHANGE}"#))?;
        let last = self.timed(&format!("{rsync} --inplace"))?;
        Ok([backup, size, restore, first, last])
    }

    fn with_weft(&self) -> anyhow::Result<Values> {
        self.sh(self.from, "mkdir target")?;
        let location = format!("dir://{}", self.scratch.join("target").display());
        self.weft(&["volume", "update", "data", "--label-add", "weft.backup.schedule=manual"])?;
        self.weft(&["backup", "target", "add", "local", &location])?;
        self.weft(&["backup", "target", "update", "local", "--default=false"])?;
        self.weft(&["volume", "update", "data", "--label-add", "weft.copy.max-pause=60s"])?;
        let backup = self.weft(&["volume", "backup", "data", "--to", "local"])?;
        let size = self.megabytes("target/volumes/data")?;
        let restore =
            self.weft(&["volume", "restore", "data", "--from", "local", "--as", "new"])?;
        let first = self.weft(&["volume", "move", "data", self.to.name()])?;
        let jobs = self.cluster.query_json(&["volume", "jobs", "--format", "json"])?;
        let job = contract::rows(&jobs).iter().find(|job| job["kind"] == "move");
        let last = job.and_then(|job| job["downtime_ms"].as_f64());
        Ok([backup, size, restore, first, last.with_context(|| format!("no move in {jobs}"))?])
    }

    /// Returns the milliseconds that a command takes.
    fn weft(&self, args: &[&str]) -> anyhow::Result<f64> {
        self.measure(|| Ok(self.cluster.first_manager().weft_ok_within(TIMEOUT, args)?))
    }

    /// Returns the milliseconds that a script takes on the volume's node.
    fn timed(&self, script: &str) -> anyhow::Result<f64> {
        self.measure(|| self.sh(self.from, script))
    }

    fn measure(&self, work: impl FnOnce() -> anyhow::Result<String>) -> anyhow::Result<f64> {
        // Neither side pays for what the other has left unwritten.
        self.sh(self.from, "sync -f .")?;
        let start = Instant::now();
        work()?;
        Ok(start.elapsed().as_secs_f64() * 1000.0)
    }

    fn megabytes(&self, dir: &str) -> anyhow::Result<f64> {
        let bytes = self.sh(self.from, &format!("du -sb {dir} | cut -f1"))?;
        Ok(bytes.trim().parse::<f64>()? / 1e6)
    }

    fn sh(&self, host: &Host, script: &str) -> anyhow::Result<String> {
        let mut command = Command::new("sh");
        command
            .args(["-ec", script])
            .current_dir(&self.scratch)
            .env("DATA", self.from.state_dir().join("volumes/data/data"))
            .env("ADDR", self.to.addr().to_string())
            .env("RESTIC_REPOSITORY", "restic")
            .env("RESTIC_CACHE_DIR", self.scratch.join("cache"))
            .env("RESTIC_PASSWORD", "bench");
        let output = host.run_within(TIMEOUT, command)?;
        ensure!(output.success(), "{script}: {}", output.combined());
        Ok(output.stdout)
    }
}
