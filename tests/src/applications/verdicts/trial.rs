//! Deploys the two versions of one release, and judges the outcome.

use super::remote::Remote;
use super::scheduled_job::Run;
use super::stack::Stack;
use super::table::{JobRun, Kind, Meanwhile, Release, Table};
use super::visits::Visits;
use crate::applications::run::{in_parallel, join};
use anyhow::{bail, ensure};
use serde_json::json;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

/// Each sends a request every second.
const VISITORS: usize = 3;
const SECOND: Duration = Duration::from_secs(1);
/// How long visitors use the first version.
const LEAD: Duration = Duration::from_secs(10);

/// One release, with or without visitors.
pub(super) struct Trial<'a> {
    pub(super) stack: Stack<'a>,
    pub(super) kind: Kind,
    pub(super) release: &'a Release,
    pub(super) has_visitors: bool,
    pub(super) table: &'a Table,
}

/// The first version of a trial.
pub(super) struct Begun {
    log: String,
    error: Option<String>,
}

impl Trial<'_> {
    pub(super) fn begin(&self) -> Begun {
        let mut log = String::new();
        let error = self.deploy_first(&mut log).err().map(|error| format!("{error:#}"));
        Begun { log, error }
    }

    /// Deploys the change and prints the outcome. Returns the trial's kind if its verdict is wrong.
    pub(super) fn finish(&self, begun: &Begun, logs: &Path) -> anyhow::Result<Option<Kind>> {
        let mut log = String::new();
        let error =
            begun.error.clone().or_else(|| self.judge(&mut log).err().map(|it| format!("{it:#}")));
        self.stack.command("rm", &mut log);
        fs::write(logs.join(format!("{}.log", self.stack.name)), format!("{}{log}", begun.log))?;
        let outcome = error.as_ref().map_or("ok".to_owned(), |why| format!("WRONG: {why}"));
        println!("{:?} {}: {outcome}", self.kind, self.stack.name);
        Ok(error.map(|_| self.kind))
    }

    fn visits(&self) -> Visits<'_> {
        Visits { stack: &self.stack, release: self.release }
    }

    fn deploy_first(&self, log: &mut String) -> anyhow::Result<()> {
        self.write_files()?;
        let line = "deploy -c compose.yaml -c before.yaml";
        let succeeded = if self.release.job_run.is_some() {
            // Weft 0.6 runs a scheduled job when it creates it.
            Remote::listen(&self.stack)?.answer_during(|| Ok(self.stack.command(line, log)))?
        } else {
            self.stack.command(line, log)
        };
        ensure!(succeeded, "the first version fails");
        // A quiet site gets no request before its release has ended.
        ensure!(!self.has_visitors || self.visits().work(), "the first version does not work");
        Ok(())
    }

    fn write_files(&self) -> anyhow::Result<()> {
        let dir = self.stack.site.project(&self.stack.name);
        fs::create_dir_all(&dir)?;
        fs::write(dir.join(".env"), self.stack.env_file())?;
        let next = self.release.pruned_to.as_ref().unwrap_or(&self.release.site);
        let nothing = json!({"services": {}});
        for (name, file) in [
            ("compose", self.table.site(&self.release.site)?),
            ("next", self.table.site(next)?),
            ("before", self.release.before.as_ref().unwrap_or(&nothing)),
            ("change", &self.release.change),
        ] {
            fs::write(dir.join(format!("{name}.yaml")), file.to_string())?;
        }
        Ok(())
    }

    /// `log` is empty at first, and gets the output of the release.
    fn judge(&self, log: &mut String) -> anyhow::Result<()> {
        let (stack, release) = (&self.stack, self.release);
        let mut run_at_work = None;
        match release.job_run {
            Some(JobRun::Failed) => Run::start(stack)?.fail(stack)?,
            Some(JobRun::Running) => run_at_work = Some(Run::start(stack)?),
            None => {}
        }
        let (succeeded, lost) = self.deploy_under_visits(log)?;
        self.check_verdict(succeeded)?;
        ensure!(lost == 0 || !release.lossless, "{lost} requests are lost");
        if let Some(text) = &release.says {
            ensure!(log.contains(text.as_str()), "it does not say {text:?}");
        }
        if let Some(run) = run_at_work {
            run.finish(stack)?;
        }
        if let Some(meanwhile) = release.meanwhile {
            meanwhile.check(stack)?;
        }
        if let Some(text) = &release.collects {
            stack.wait_for_output("collector", text)?;
        }
        Ok(())
    }

    fn check_verdict(&self, succeeded: bool) -> anyhow::Result<()> {
        match (self.kind, succeeded, self.visits().work()) {
            (Kind::Bad, true, true) => bail!("it succeeds"),
            (_, true, false) => bail!("it succeeds, and the site is broken"),
            (Kind::Good, false, _) => bail!("it fails"),
            (Kind::Bad, false, works) => {
                let is_removed = self.release.meanwhile == Some(Meanwhile::Remove);
                // A release that is retried was paused on request.
                ensure!(works || is_removed || self.release.retried, "it does not go back");
            }
            (Kind::Good, true, true) => {}
        }
        Ok(())
    }

    /// Returns whether any attempt has succeeded, and how many requests for the first page have failed.
    fn deploy_under_visits(&self, log: &mut String) -> anyhow::Result<(bool, usize)> {
        let (begins, visitors) =
            if self.has_visitors { (Instant::now() + LEAD, VISITORS) } else { (Instant::now(), 0) };
        thread::scope(|scope| {
            let deployment = scope.spawn(move || {
                thread::sleep(begins.saturating_duration_since(Instant::now()));
                match self.release.meanwhile {
                    Some(meanwhile) => meanwhile.during(&self.stack, || self.deploy_change(log)),
                    None => Ok(self.deploy_change(log)),
                }
            });
            let lost = in_parallel(0..visitors, |turn| {
                let mut lost = 0;
                while !deployment.is_finished() {
                    lost += usize::from(self.visits().visit(turn).is_err());
                    if let Some(path) =
                        self.release.also.as_ref().filter(|_| Instant::now() > begins)
                    {
                        drop(self.visits().get(turn, path));
                    }
                    thread::sleep(SECOND);
                }
                Ok(lost)
            })?;
            Ok((join(deployment)?, lost.iter().sum()))
        })
    }

    /// Returns whether any attempt has succeeded.
    fn deploy_change(&self, log: &mut String) -> bool {
        let mut line = "deploy -c next.yaml -c before.yaml -c change.yaml".to_owned();
        if self.release.pruned_to.is_some() {
            line += " --prune";
        }
        if self.release.job_run.is_some() {
            // The run goes on until the command has ended, so a release that waits for it never would.
            line += " --wait-timeout 2m";
        }
        (0..=u8::from(self.release.retried)).any(|_| self.stack.command(&line, log))
    }
}
