//! Types commands, writes records, and checks what the containers find.

use crate::data_life::observation::{Name, Records, TARGETS};
use crate::data_life::releases::machines::{Container, Machines};
use crate::data_life::releases::stack::{Stack, WRITERS};
use crate::data_life::session::Answer;
use crate::data_life::targets::Targets;
use crate::rng::SeededRng;
use anyhow::{Context, ensure};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::Path;
use weft_rig::{Host, poll};
use weft_tests::TIMEOUT;

pub(super) const TARGET: Name = TARGETS[0];

#[derive(Debug)]
pub(super) struct User<'a> {
    pub(super) machines: Machines,
    pub(super) targets: Targets,
    pub(super) rng: &'a mut SeededRng,
    pub(super) journal: Vec<String>,
    /// Those after which the test can go on.
    pub(super) violations: Vec<String>,
    /// All versions of the file.
    pub(super) versions: Vec<Stack>,
    /// The one that runs.
    pub(super) stack: Stack,
    /// What the database must have; `None` once the user has accepted other data.
    pub(super) records: Option<Records>,
    /// What the named volumes must have, whether or not they are in use.
    pub(super) volumes: BTreeMap<String, Records>,
    /// The workers that have joined since the state was saved.
    pub(super) newcomers: BTreeSet<String>,
}

impl<'a> User<'a> {
    pub(super) fn start(weft: &Path, rng: &'a mut SeededRng) -> anyhow::Result<Self> {
        let machines = Machines::start(weft)?;
        let targets = Targets::create(machines.rig.layout().run.join("targets"))?;
        let add = ["backup", "target", "add", TARGET, &targets.location(TARGET)];
        fs::write(targets.key_file(TARGET), machines.manager.weft_ok(&add)?)?;
        machines.manager.weft_ok(&["backup", "target", "update", TARGET, "--default=false"])?;
        machines.manager.weft_ok(&["cluster", "update", "--release-monitor", "1s"])?;
        Ok(User {
            machines,
            targets,
            rng,
            journal: Vec::new(),
            violations: Vec::new(),
            versions: Vec::new(),
            stack: Stack::FIRST,
            records: Some(Records::new()),
            volumes: BTreeMap::new(),
            newcomers: BTreeSet::new(),
        })
    }

    pub(super) fn any<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.rng.index(items.len())]
    }

    pub(super) fn type_on(&mut self, host: &Host, line: &str) -> Answer {
        self.journal.push(format!("{}# weft {line}", host.name()));
        let output = host.weft(&line.split_whitespace().collect::<Vec<_>>());
        let text = output.as_ref().map_or_else(ToString::to_string, |it| it.combined());
        self.journal.extend(text.lines().map(|line| format!("    {line}")));
        if output.is_ok_and(|it| it.success()) { Ok(text) } else { Err(text) }
    }

    pub(super) fn attempt(&mut self, line: &str) -> Answer {
        self.type_on(&self.machines.manager.clone(), line)
    }

    pub(super) fn require(&mut self, line: &str) -> anyhow::Result<String> {
        self.attempt(line).map_err(|error| anyhow::anyhow!("weft {line} has failed: {error}"))
    }

    /// Returns the command that deploys a file.
    pub(super) fn deployment(&self, stack: Stack) -> anyhow::Result<String> {
        let file = self.machines.rig.layout().run.join("compose.yaml");
        fs::write(&file, stack.compose())?;
        Ok(format!("stack deploy -c {} app", file.display()))
    }

    /// As [`User::deployment`], as a new version.
    pub(super) fn release(&mut self, stack: Stack) -> anyhow::Result<String> {
        let stack = Stack { version: self.versions.len(), ..stack };
        self.journal.push(format!("    {stack:?}"));
        self.versions.push(Stack { fails: false, ..stack });
        self.deployment(stack)
    }

    /// Waits until one container of a service runs.
    pub(super) fn container(&self, role: &str) -> anyhow::Result<Container> {
        let only = || <[Container; 1]>::try_from(self.machines.containers(role)).ok();
        let [found] = poll::until(TIMEOUT, only).with_context(|| {
            format!("{role} has the containers {:?}", self.machines.containers(role))
        })?;
        Ok(found)
    }

    /// Checks what a service finds in a directory, and appends a record there.
    fn append(
        &mut self,
        to: &Container,
        dir: &str,
        has: Option<Records>,
    ) -> anyhow::Result<Records> {
        let mut found = to.records(dir).with_context(|| format!("{to:?} has ended"))?;
        if let Some(expected) = has.filter(|it| *it != found) {
            self.violations.push(format!("{to:?} has {found:?} in {dir}, instead of {expected:?}"));
        }
        let record = format!("r{}.", self.journal.len());
        writeln!(OpenOptions::new().create(true).append(true).open(to.file_in(dir))?, "{record}")?;
        self.journal.push(format!("    {record} is written to {dir} on {}", to.machine));
        found.push(record);
        Ok(found)
    }

    /// Checks the database's records, and adds one.
    pub(super) fn use_database(&mut self) -> anyhow::Result<()> {
        let db = self.container("db")?;
        self.stack = *self.versions.get(db.version).context("an unknown version")?;
        let home = self.stack.home();
        let of_volume = home.map(|it| self.volumes.get(it).cloned().unwrap_or_default());
        let expected = self.records.take().or(of_volume);
        let records = self.append(&db, self.stack.image.1, expected)?;
        self.volumes.extend(home.map(|it| (it.to_owned(), records.clone())));
        self.records = Some(records);
        Ok(())
    }

    /// Checks all records, and adds one to each service.
    pub(super) fn check(&mut self) -> anyhow::Result<()> {
        self.use_database()?;
        for (role, dir) in WRITERS {
            let volume = dir.replace('/', "app_");
            let expected = self.volumes.remove(&volume).unwrap_or_default();
            let records = self.append(&self.container(role)?, dir, Some(expected))?;
            let running = || Some(self.machines.containers("proxy")).filter(|it| !it.is_empty());
            for proxy in poll::until(TIMEOUT, running).context("no proxy runs")? {
                if let Some(found) = proxy.records(dir).filter(|it| *it != records) {
                    self.violations.push(format!("{volume} is split: {proxy:?} has {found:?}"));
                }
            }
            self.volumes.insert(volume, records);
        }
        for (volume, records) in &self.volumes {
            let copies = self.machines.copies(volume);
            ensure!(
                copies.iter().any(|it| it.1 == *records),
                "{volume} has lost {records:?}: {copies:?}"
            );
        }
        Ok(())
    }
}
