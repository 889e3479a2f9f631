//! Takes the steps of one stack, and records what should come of each and what did.

use crate::releases::judge::{Event, Exit, Record};
use crate::releases::observer::Observer;
use crate::releases::plan::{Change, Flaw, Meanwhile, Release, Step, Version};
use crate::releases::site::{Client, MANAGERS, Row, Site, State};
use crate::rng::SeededRng;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use std::{fs, mem, thread};
use weft_tests::TIMEOUT;

/// Longer than a command waits by itself.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(330);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const HISTORY_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Stack<'a> {
    pub(super) name: String,
    /// Of the current step, or between steps of the last.
    pub(super) record: Record,
    pub(super) transcript: String,
    site: &'a Site,
    replicas: usize,
    dir: PathBuf,
    observer: Arc<Observer>,
    rng: SeededRng,
    newest: Version,
    /// The migration that the next release can leave unchanged.
    migration: Option<Version>,
    /// The last version that the stack has rightly ended as.
    current: Version,
    /// The versions of the good releases in the history, by number.
    good: BTreeMap<u64, Version>,
    /// The highest number in the history before this step.
    last_number: u64,
}

impl<'a> Stack<'a> {
    pub(super) fn new(site: &'a Site, index: usize, rng: SeededRng) -> anyhow::Result<Self> {
        let name = format!("s{index}");
        let dir = site.nodes.cluster.rig.layout().run.join("stacks").join(&name);
        Ok(Stack {
            observer: Observer::start(&site.nodes.cluster, &name, &dir.join("journal"))?,
            name,
            record: Record::default(),
            transcript: String::new(),
            site,
            replicas: [1, 2, 1, 3][index % 4],
            dir,
            rng,
            newest: 0,
            migration: None,
            current: 0,
            good: BTreeMap::new(),
            last_number: 0,
        })
    }

    /// Whether the last step has left a good release, and nothing else.
    pub(super) fn is_sound(&self) -> bool {
        !self.record.paused && self.record.whole() == Some(self.current)
    }

    /// Takes the step, or a good release if it is not possible. Returns the one that it took.
    pub(super) fn take(&mut self, step: Step) -> anyhow::Result<Step> {
        let (start, was_sound) = (Instant::now(), self.is_sound());
        let last = mem::take(&mut self.record);
        let has_answered = !last.end.iter().any(|it| matches!(it, Event::RequestFailed(_)));
        self.record.was_serving = was_sound || (last.paused && last.must_serve() && has_answered);
        self.record.earlier_migrations = &last.earlier_migrations | &last.migrations().collect();
        self.record.expected = vec![self.current];
        self.transcript.clear();
        let others = self.good.iter().filter(|it| last.paused || *it.1 != self.current);
        let others = Vec::from_iter(others.map(|(number, version)| (*number, *version)));
        let is_possible = match step {
            Step::Rollback | Step::RollbackTo(_) => !others.is_empty(),
            Step::Canary { .. } | Step::Deploy(_, Meanwhile::Rollback) => self.site.has_releases,
            Step::Deploy(..) | Step::Restart(_) => true,
        };
        let step = if is_possible { step } else { Step::GOOD };
        match step {
            Step::Deploy(change, meanwhile) => self.release(change, meanwhile)?,
            Step::Canary { migrates, promote } => self.canary(migrates, promote)?,
            Step::Rollback if last.paused => self.roll_back(None, self.current)?,
            Step::Rollback => self.roll_back_one()?,
            Step::RollbackTo(pick) => {
                let (number, version) = others[pick % others.len()];
                self.roll_back(Some(number), version)?;
            }
            Step::Restart(service) => {
                let client = self.spawn(&format!("service restart {}_{service}", self.name))?;
                self.finish(client, None, true, true)?;
            }
        }
        self.settle()?;
        self.record.leader_killed = self.site.leader_killed_since(start);
        Ok(step)
    }

    fn release(&mut self, change: Change, meanwhile: Meanwhile) -> anyhow::Result<()> {
        let (mut client, release) = self.deploy(change, "")?;
        let is_good = change.flaw.is_none();
        let is_new = |event: &Event| matches!(event, Event::Runs(_, it, _) | Event::MigrationBegan(it) if *it == release.version);
        wait(POLL_INTERVAL, || Ok(client.has_exited() || self.observer.has_seen(is_new)))?;
        match meanwhile {
            Meanwhile::Nothing => {}
            Meanwhile::KillClient(delay) => {
                thread::sleep(delay);
                if !client.has_exited() {
                    self.transcript += &client.end()?.1;
                    return Ok(());
                }
            }
            Meanwhile::KillLeader(delay) => {
                thread::sleep(delay);
                self.site.kill_leader()?;
            }
            Meanwhile::Deploy { count, migrates } => {
                let later = (0..count).map(|_| self.deploy(Change { flaw: None, migrates }, ""));
                let later = later.collect::<anyhow::Result<Vec<_>>>()?;
                for (client, release) in later.into_iter().rev() {
                    let is_last = release.version == self.newest;
                    self.finish(client, Some(release), is_last, is_last)?;
                }
                // A later release may take its place, unless it has a migration.
                let rows = self.site.history(&self.name)?;
                let is_superseded = rows.iter().any(|row| {
                    version_of(row) == Some(release.version) && row.state == State::Superseded
                });
                let may_fail = is_superseded && release.migration != release.version;
                return self.finish(client, Some(release), is_good && !may_fail, false);
            }
            Meanwhile::Rollback => {
                self.roll_back(None, self.current)?;
                return self.finish(client, Some(release), false, false);
            }
        }
        self.finish(client, Some(release), is_good, true)
    }

    fn canary(&mut self, migrates: bool, promote: bool) -> anyhow::Result<()> {
        let (client, release) = self.deploy(Change { flaw: None, migrates }, "--canary 1")?;
        self.history_at_rest()?;
        if promote {
            let is_promoted = |rows: &[Row]| rows.iter().all(|it| it.state != State::Canary);
            let promotion = self.submit(&format!("stack promote {}", self.name), is_promoted)?;
            self.finish(promotion, Some(release), true, true)?;
        } else {
            self.roll_back(None, self.current)?;
        }
        self.finish(client, None, promote, false)
    }

    /// Goes to the last good release before the one that first had the current version.
    fn roll_back_one(&mut self) -> anyhow::Result<()> {
        let rows = self.site.history(&self.name)?;
        let origin = rows.iter().find(|row| version_of(row) == Some(self.current));
        if let Some((_, version)) = origin.and_then(|it| self.good.range(..it.number).next_back()) {
            return self.roll_back(None, *version);
        }
        // The history no longer shows which one that is, so the command may also refuse.
        self.migration = None;
        self.record.expected.extend(self.good.values());
        let client = self.spawn(&format!("stack rollback {}", self.name))?;
        self.finish(client, None, false, true)
    }

    fn roll_back(&mut self, number: Option<u64>, version: Version) -> anyhow::Result<()> {
        // To deploy a migration again after going back behind it is a change, which may run it.
        self.migration = self.migration.filter(|it| *it <= version);
        self.record.expected = vec![version];
        let number = number.map(|it| it.to_string()).unwrap_or_default();
        let before = self.site.history(&self.name)?.last().map(|it| it.number);
        let line = format!("stack rollback {} {number}", self.name);
        let client = self.submit(&line, |rows| rows.last().map(|it| it.number) > before)?;
        self.finish(client, None, true, true)
    }

    fn deploy(&mut self, change: Change, options: &str) -> anyhow::Result<(Client, Release)> {
        self.newest += 1;
        let (version, flaw) = (self.newest, change.flaw);
        let fails = flaw == Some(Flaw::MigrationFails);
        let migration = self.migration.filter(|_| !change.migrates && !fails).unwrap_or(version);
        self.migration = (!fails).then_some(migration);
        let release = Release { version, flaw, migration };
        self.record.releases.push(release);
        if flaw.is_none() {
            self.record.expected = vec![version];
        }
        self.observer.busy.fetch_or(flaw == Some(Flaw::Answers500), Ordering::Relaxed);

        let dir = self.dir.join(version.to_string());
        let file = dir.join("compose.yaml");
        let content = release.compose_file(&self.name, self.replicas, &self.dir.join("journal"));
        fs::create_dir(&dir)?;
        fs::write(&file, format!("{content:#}"))?;
        fs::write(dir.join("key"), version.to_string())?;
        let message = if self.site.has_releases { format!("-m v{version}") } else { String::new() };
        let line = format!("stack deploy -c {} {message} {options} {}", file.display(), self.name);
        let is_listed = |rows: &[Row]| rows.iter().any(|row| version_of(row) == Some(version));
        Ok((self.submit(&line, is_listed)?, release))
    }

    fn spawn(&mut self, line: &str) -> anyhow::Result<Client> {
        self.site.spawn(self.rng.index(MANAGERS), line)
    }

    /// Starts a command, and waits until the history shows it, which determines the order of releases.
    /// Types it again if it was lost with a leader.
    fn submit(&mut self, line: &str, is_shown: impl Fn(&[Row]) -> bool) -> anyhow::Result<Client> {
        loop {
            let (start, mut client) = (Instant::now(), self.spawn(line)?);
            thread::sleep(HISTORY_INTERVAL);
            let site = self.site;
            let has_arrived = || Ok(!site.has_releases || is_shown(&site.history(&self.name)?));
            wait(HISTORY_INTERVAL, || if client.has_exited() { Ok(true) } else { has_arrived() })?;
            if !site.leader_killed_since(start) || has_arrived()? {
                return Ok(client);
            }
            self.transcript += &client.end()?.1;
        }
    }

    fn finish(
        &mut self,
        mut client: Client,
        release: Option<Release>,
        must_succeed: bool,
        is_last: bool,
    ) -> anyhow::Result<()> {
        self.record.timed_out |= !wait(POLL_INTERVAL, || Ok(client.has_exited()))?;
        let last_at = is_last.then(|| self.observer.count());
        let (success, transcript) = client.end()?;
        self.record.exits.push(Exit { success, must_succeed, release, last_at });
        self.transcript += &transcript;
        Ok(())
    }

    fn history_at_rest(&mut self) -> anyhow::Result<Vec<Row>> {
        let mut rows = Vec::new();
        self.record.timed_out |= !wait(HISTORY_INTERVAL, || {
            rows = self.site.history(&self.name)?;
            Ok(!rows.iter().any(Row::is_moving))
        })?;
        Ok(rows)
    }

    /// Waits until all releases have ended and old tasks have stopped, and completes the record.
    fn settle(&mut self) -> anyhow::Result<()> {
        let rows = self.history_at_rest()?;
        let record = &mut self.record;
        record.timed_out |= rows.iter().any(|it| it.state == State::Canary);
        record.paused = match rows.last() {
            Some(row) => row.state == State::Paused,
            // Without a history, only the exit code of a bad release can say so.
            None => record
                .exits
                .iter()
                .any(|it| it.last_at.is_some() && !it.success && !it.must_succeed),
        };
        weft_rig::poll::until(TIMEOUT, || {
            record.end = self.observer.watch();
            let version = record.whole().filter(|it| record.expected.contains(it));
            self.current = version.unwrap_or(self.current);
            (record.paused || version.is_some()).then_some(())
        });
        let (events, summary) = self.observer.take();
        record.events = events;
        self.transcript += &summary;
        self.observer.busy.store(false, Ordering::Relaxed);

        self.good.retain(|number, _| rows.iter().any(|it| it.number == *number));
        let new =
            rows.iter().filter(|it| it.number > self.last_number && it.state == State::Succeeded);
        self.good.extend(new.map(|row| (row.number, version_of(row).unwrap_or(self.current))));
        self.last_number = rows.last().map_or(0, |it| it.number);
        Ok(())
    }
}

/// Reads the message of a deployment.
fn version_of(row: &Row) -> Option<Version> {
    row.message.as_ref()?.strip_prefix('v')?.parse().ok()
}

/// Returns false if it takes too long.
fn wait(
    pause: Duration,
    mut is_done: impl FnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<bool> {
    let start = Instant::now();
    while !is_done()? {
        if start.elapsed() > RELEASE_TIMEOUT {
            return Ok(false);
        }
        thread::sleep(pause);
    }
    Ok(true)
}
