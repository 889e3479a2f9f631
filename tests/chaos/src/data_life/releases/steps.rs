//! Draws and takes the steps.

use crate::data_life::observation::{Name, Records};
use crate::data_life::releases::stack::{IMAGES, Stack, VOLUMES};
use crate::data_life::releases::user::{TARGET, User};
use crate::data_life::session::list;
use anyhow::{Context, bail, ensure};
use std::time::Duration;
use weft_rig::{Host, poll};
use weft_tests::TIMEOUT;

const SERVICES: &str = "app_db app_front app_back app_proxy";
/// How long a restored cluster is watched: until its agents have reconnected, and replaced a task.
const WATCH: Duration = Duration::from_secs(12);
/// How long it takes nodes to report new data, and the leader to find a problem.
const NOTICE: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Deploy,
    /// A release with the same data, and another number of proxies.
    Upgrade,
    ChangeVolume,
    ChangeImage,
    /// Changes the volume in a release whose last service fails.
    FailingRelease,
    RollBack,
    Backup,
    /// Removes the database's volume, and restores it under its name.
    RemoveAndRestore,
    RemoveUnused,
    /// Removes the stack with its volumes, and deploys it under the same names.
    Recreate,
    Move,
    Leave,
    SaveState,
    RestoreState,
}

const WEIGHTS: [(usize, Step); 13] = [
    (4, Step::Upgrade),
    (5, Step::ChangeVolume),
    (5, Step::ChangeImage),
    (1, Step::FailingRelease),
    (4, Step::RollBack),
    (3, Step::Backup),
    (2, Step::RemoveAndRestore),
    (3, Step::RemoveUnused),
    (2, Step::Recreate),
    (4, Step::Move),
    (3, Step::Leave),
    (3, Step::SaveState),
    (2, Step::RestoreState),
];

impl User<'_> {
    pub(super) fn draw(&mut self) -> Step {
        let all = WEIGHTS.into_iter().flat_map(|(weight, step)| std::iter::repeat_n(step, weight));
        if self.versions.is_empty() { Step::Deploy } else { self.any(&all.collect::<Vec<_>>()) }
    }

    pub(super) fn take(&mut self, step: Step) -> anyhow::Result<()> {
        let taken = self.act(step).and_then(|()| self.check());
        if taken.is_err() {
            for line in ["stack ps app --no-trunc", "volume ls --all", "node ls", "status"] {
                let _shown = self.attempt(line);
            }
        }
        taken
    }

    fn act(&mut self, step: Step) -> anyhow::Result<()> {
        let now = self.stack;
        let other = VOLUMES[usize::from(now.volume == VOLUMES[0])];
        match step {
            Step::Deploy => self.deploy(now).and_then(|()| self.save_state()),
            Step::Upgrade => self.deploy(Stack { proxies: 3 - now.proxies, ..now }),
            Step::ChangeVolume => {
                let line = self.release(Stack { volume: other, ..now })?;
                self.change(&line)
            }
            Step::ChangeImage => {
                let image = self.any(&IMAGES);
                let target = self.any(&[image.1, image.1, now.target]);
                let line = self.release(Stack { image, target, ..now })?;
                self.change(&line)
            }
            Step::FailingRelease => self.fail_release(Stack { volume: other, fails: true, ..now }),
            Step::RollBack => {
                self.change("stack rollback app")?;
                // The earlier release may be from while the user had stopped or removed services.
                self.require(&format!("service start {SERVICES}")).map(drop)
            }
            Step::Backup => self.back_up(),
            Step::RemoveAndRestore => self.remove_and_restore(),
            Step::RemoveUnused => {
                self.remove_volume(other, "");
                Ok(())
            }
            Step::Recreate => self.recreate(),
            Step::Move => {
                let (volume, to) = (self.any(&[now.volume, "app_static"]), self.any_worker());
                let _refused = self.attempt(&format!("volume move {volume} {}", to.name()));
                Ok(())
            }
            Step::Leave => self.leave(),
            Step::SaveState => self.save_state(),
            Step::RestoreState => self.restore_state(),
        }
    }

    fn any_worker(&mut self) -> Host {
        self.machines.workers[self.rng.index(self.machines.workers.len())].0.clone()
    }

    fn deploy(&mut self, stack: Stack) -> anyhow::Result<()> {
        let line = self.release(stack)?;
        self.require(&line).map(drop)
    }

    /// Types a command that may change the database's data. If it is refused, the user may force it.
    fn change(&mut self, line: &str) -> anyhow::Result<()> {
        if self.attempt(line).is_err_and(|error| error.contains("--force")) && self.rng.percent(60)
        {
            self.use_database()?;
            // It still fails if the volumes of one task are on several nodes.
            if self.attempt(&format!("{line} --force")).is_ok() {
                self.records = None;
            }
        }
        Ok(())
    }

    /// Types a command again with `--force`, if its error asks for that.
    fn insist(&mut self, line: &str) -> anyhow::Result<()> {
        match self.attempt(line) {
            Ok(_) => Ok(()),
            Err(error) if error.contains("--force") => {
                self.require(&format!("{line} --force")).map(drop)
            }
            Err(error) => bail!("weft {line} has failed: {error}"),
        }
    }

    /// A record that is written during the release must be there after it.
    fn fail_release(&mut self, stack: Stack) -> anyhow::Result<()> {
        if stack.home().is_none() {
            return Ok(());
        }
        let (version, line) = (self.versions.len(), self.release(stack)?);
        self.insist(&format!("{line} --detach"))?;
        let updated =
            || self.machines.containers("db").into_iter().find(|it| it.version == version);
        poll::until(TIMEOUT, updated).context("the database is not updated")?;
        self.records = None;
        self.use_database()?;
        self.machines.rig.wait_for("the release to fail", TIMEOUT, || {
            let all = list(&self.machines.manager, "stack history app").ok()?;
            let last = all.into_iter().max_by_key(|row| row["number"].as_u64())?;
            (last["state"] == "paused" || last["state"] == "rolled-back").then_some(())
        })?;
        self.use_database()?;
        self.deploy(self.stack)
    }

    /// A backup has the database's records, or is a problem.
    fn back_up(&mut self) -> anyhow::Result<()> {
        let volume = self.stack.volume;
        if self.attempt(&format!("volume backup {volume} --to {TARGET}")).is_err() {
            return Ok(());
        }
        let archive = self.targets.restic(TARGET, volume, &["dump", "latest", "/"])?;
        let is_whole = self.records.iter().flatten().all(|record| archive.contains(record));
        let status = || self.machines.manager.weft(&["status"]).ok().map(|it| it.stdout);
        if !is_whole && poll::until(NOTICE, || status().filter(|it| it.contains(volume))).is_none()
        {
            self.violations
                .push(format!("the backup of {volume} lacks the records, and nothing says so"));
        }
        Ok(())
    }

    fn remove_volume(&mut self, volume: Name, options: &str) {
        let Ok(answer) = self.attempt(&format!("volume rm {volume} {options}")) else { return };
        self.volumes.remove(volume);
        let left = self.machines.copies(volume);
        if !left.is_empty() {
            self.violations.push(format!("{left:?} is left after {answer:?}"));
        }
    }

    fn remove_and_restore(&mut self) -> anyhow::Result<()> {
        let Some(volume) = self.stack.home() else { return Ok(()) };
        // Right after its first record, a volume counts as empty until its node has reported it.
        let back_up = format!("volume backup {volume} --to {TARGET}");
        if poll::until(NOTICE, || self.attempt(&back_up).ok()).is_none() {
            self.require(&back_up)?;
        }
        self.require("service stop app_db")?;
        self.remove_volume(volume, "--force");
        self.require(&format!("volume restore {volume} --newest"))?;
        self.require("service rm app_db")?;
        self.deploy(self.stack)
    }

    fn recreate(&mut self) -> anyhow::Result<()> {
        self.require("stack rm --volumes app")?;
        // A volume that a restored state has learned of from its node belongs to no stack.
        for volume in VOLUMES.into_iter().chain(["app_static", "app_media"]) {
            self.remove_volume(volume, "");
        }
        self.volumes.clear();
        self.records = Some(Records::new());
        let target = self.any(&IMAGES).1;
        self.deploy(Stack { target, ..Stack::FIRST })
    }

    /// A worker may leave without force only if it has no current records.
    fn leave(&mut self) -> anyhow::Result<()> {
        let (host, is_removed) =
            (self.any_worker(), self.stack.home().is_some() && self.rng.percent(30));
        let name = host.name();
        if is_removed {
            self.require("stack rm app")?;
        } else if self.rng.percent(50) {
            self.require(&format!("node drain {name} --move-volumes"))?;
        }
        if self.type_on(&host, "cluster leave").is_ok() {
            for (volume, records) in &self.volumes {
                let copies = self.machines.copies(volume);
                let stays = copies.iter().any(|(machine, has)| *machine != name && has == records);
                ensure!(stays, "{name} has left with the only copy of {volume}");
            }
            self.machines.join(&host)?;
            self.newcomers.insert(name.to_owned());
        } else {
            self.require(&format!("node update {name} --availability active"))?;
        }
        if is_removed { self.deploy(self.stack) } else { Ok(()) }
    }

    fn save_state(&mut self) -> anyhow::Result<()> {
        self.newcomers.clear();
        let file = self.targets.state_file();
        self.require(&format!("cluster backup --force {}", file.display())).map(drop)
    }

    /// Replaces the manager, and then does what the manual says.
    fn restore_state(&mut self) -> anyhow::Result<()> {
        self.machines.replace_manager()?;
        let (file, addr) = (self.targets.state_file(), self.machines.manager.addr());
        let answer =
            self.require(&format!("cluster restore {} --advertise-addr {addr}", file.display()))?;
        let wrong = poll::until(WATCH, || {
            self.machines.containers("db").into_iter().find(|db| {
                let found = db.records(self.stack.image.1);
                db.version != self.stack.version || found.is_some() && found != self.records
            })
        });
        if let Some(db) = wrong {
            let found = db.records(self.stack.image.1);
            bail!(
                "the restored state has started {db:?} on {found:?}, in place of {:?}",
                self.stack
            );
        }
        if answer.contains("weft cluster resume") {
            self.require("cluster resume")?;
        }
        self.require(&format!("service stop --detach {SERVICES}"))?;
        for name in self.newcomers.clone() {
            let host = self.machines.rig.host(&name)?;
            let mut former = list(&self.machines.manager, "node ls")?.into_iter();
            let former =
                former.find(|row| row["hostname"] == name.as_str()).context("no such node")?;
            self.require(&format!(
                "node rm --force {}",
                former["id"].as_str().unwrap_or_default()
            ))?;
            self.type_on(&host, "cluster leave --force").map_err(anyhow::Error::msg)?;
            self.machines.join(&host)?;
        }
        self.require(&format!("backup target update {TARGET} --resume"))?;
        // Tasks wait for data that the state knows, and that the user has removed since.
        for volume in VOLUMES {
            if !self.volumes.contains_key(volume) {
                self.remove_volume(volume, "--force");
            }
        }
        self.insist(&self.deployment(self.stack)?)?;
        self.require(&format!("service start {SERVICES}"))?;
        // Anonymous volumes belong to a service, which may have been created anew since the backup.
        self.records.take_if(|_| self.stack.home().is_none());
        self.save_state()
    }
}
