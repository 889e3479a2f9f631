//! The steps that an operator takes with one Compose project, and what its visitors see of them.

use crate::applications::client::Client;
use crate::applications::images::REGISTRY;
use crate::applications::move_in::kills;
use crate::applications::move_in::records::Records;
use crate::applications::site::Site;
use crate::applications::{Application, Images};
use anyhow::{Context, bail, ensure};
use serde_json::json;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::time::Duration;

/// How long an application may take to work after a step.
const TIMEOUT: Duration = Duration::from_secs(120);

const OVERRIDE: &str = "compose.override.yaml";

/// One of the tested applications, and where it keeps its data.
#[derive(Debug)]
pub(super) struct Variant {
    pub(super) name: &'static str,
    /// Its override file.
    changes: Option<&'static str>,
    /// The service that starts last.
    last: &'static str,
    /// The directory of the project that it writes to.
    directory: Option<&'static str>,
}

pub(super) static VARIANTS: [Variant; 3] = [
    // Rows in a named volume, and uploads in a directory that a second service reads.
    Variant {
        name: "django",
        changes: Some(
            "services:\n  web: {volumes: ['./media:/media']}\n  \
             nginx: {volumes: ['./media:/media:ro']}\n",
        ),
        last: "nginx",
        directory: Some("media"),
    },
    // Keys in the anonymous volume that the image declares.
    Variant {
        name: "redis-replica",
        changes: Some("services:\n  primary:\n    volumes: !reset []\n"),
        last: "replica",
        directory: None,
    },
    // A database in a directory that only its owner may read, called by its `container_name`.
    Variant { name: "pgbouncer", changes: None, last: "pgbouncer", directory: Some("data") },
];

/// What all projects share.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tools<'a> {
    pub(super) weft: &'a Path,
    pub(super) compose: &'a Path,
    pub(super) images: &'a Images,
}

/// A project on the only machine of a site.
pub(super) struct Project<'a> {
    tools: Tools<'a>,
    variant: &'a Variant,
    application: &'a Application,
    pub(super) records: Records,
    log: File,
}

impl<'a> Project<'a> {
    pub(super) fn new(
        tools: Tools<'a>,
        variant: &'a Variant,
        application: &'a Application,
        log: File,
    ) -> Self {
        Project { tools, variant, application, records: Records::default(), log }
    }

    pub(super) fn name(&self) -> &'static str {
        self.variant.name
    }

    fn client<'s>(&self, site: &'s Site) -> Client<'s>
    where
        'a: 's,
    {
        Client { site, images: self.tools.images, application: self.application, timeout: TIMEOUT }
    }

    fn note(&self, title: &str, text: &str) -> anyhow::Result<()> {
        Ok(writeln!(&self.log, "== {title}\n{text}")?)
    }

    fn compose(&self, site: &Site, line: &str) -> anyhow::Result<String> {
        let output = site.run_in_project(self.name(), self.tools.compose, line)?;
        self.note(&format!("docker compose {line}"), &output)?;
        Ok(output)
    }

    /// Checks that it works, and has all records.
    pub(super) fn check(&mut self, site: &Site) -> anyhow::Result<()> {
        let client = self.client(site);
        self.records.check(&client)
    }

    /// Writes records during a `change`, as [`Records::during`] does.
    fn writing<T: Send>(
        &mut self,
        site: &Site,
        change: impl FnOnce(&Self) -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<(T, Duration)> {
        let mut records = std::mem::take(&mut self.records);
        let this = &*self;
        let result = records.during(&this.client(site), move || change(this));
        self.records = records;
        result
    }

    /// Checks whether Compose has a running container for it.
    fn runs_under_compose(&self, site: &Site) -> anyhow::Result<bool> {
        let command = site.in_project(self.name(), self.tools.compose, "ps --quiet")?;
        let output = site.run(command)?;
        ensure!(output.success(), "cannot list the containers: {}", output.combined());
        Ok(!output.stdout.trim().is_empty())
    }

    pub(super) fn check_compose_is_stopped(&self, site: &Site) -> anyhow::Result<()> {
        ensure!(!self.runs_under_compose(site)?, "a container of the Compose project runs");
        Ok(())
    }

    pub(super) fn start_under_compose(&mut self, site: &Site) -> anyhow::Result<()> {
        if let Some(changes) = self.variant.changes {
            fs::write(site.project(self.name()).join(OVERRIDE), changes)?;
        }
        if let Some(directory) = self.variant.directory {
            fs::write(site.project(self.name()).join(".gitignore"), directory)?;
        }
        self.compose(site, "up --detach")?;
        self.check(site)
    }

    /// Returns the pause. Unlike `restart`, this takes the services down together, as a move must.
    pub(super) fn restart_under_compose(&mut self, site: &Site) -> anyhow::Result<Duration> {
        let restart = |project: &Self| {
            project.compose(site, "stop")?;
            project.compose(site, "up --detach")
        };
        Ok(self.writing(site, restart)?.1)
    }

    fn deploy(&self, site: &Site, options: &str) -> anyhow::Result<()> {
        let line = format!("stack deploy {}{options}", self.name());
        let output = site.run_in_project(self.name(), self.tools.weft, &line)?;
        self.note(&format!("weft {line}"), &output)
    }

    /// Returns the pause.
    pub(super) fn move_in(&mut self, site: &Site) -> anyhow::Result<Duration> {
        let ((), pause) = self.writing(site, |project| project.deploy(site, " --take-over"))?;
        self.check_compose_is_stopped(site)?;
        Ok(pause)
    }

    /// Returns how often the command was killed.
    pub(super) fn move_in_with_kills(&mut self, site: &Site) -> anyhow::Result<usize> {
        let (name, weft) = (self.name(), self.tools.weft);
        let line = format!("stack deploy {name} --take-over");
        let command = || site.in_project(name, weft, &line);
        let (count, _) =
            self.writing(site, |project| kills::repeat_until_done(site, command, &project.log))?;
        self.check_compose_is_stopped(site)?;
        Ok(count)
    }

    /// Tries the move with one more service, which crashes after the others have accepted writes.
    pub(super) fn fail_to_move_in(&mut self, site: &Site) -> anyhow::Result<()> {
        let image = self.application.images.first().context("the application has no image")?;
        let broken = json!({"services": {"broken": {
            "image": format!("{REGISTRY}{image}:1"),
            "entrypoint": ["sh", "-c", "sleep 8; exit 1"],
            "restart": "always",
            "depends_on": [self.variant.last],
        }}});
        fs::write(site.project(self.name()).join("broken.yaml"), broken.to_string())?;
        let changes = self.variant.changes.map(|_| format!(" -c {OVERRIDE}")).unwrap_or_default();
        let options = format!(" --take-over -c compose.yaml{changes} -c broken.yaml");
        self.writing(site, |project| {
            let Err(error) = project.deploy(site, &options) else {
                bail!("a release with a crashing service has succeeded");
            };
            let text = format!("{error:#}");
            ensure!(text.contains("the Compose project runs again"), "{text}");
            project.note("the failing move", &text)
        })?;
        ensure!(self.runs_under_compose(site)?, "the Compose project does not run again");
        Ok(())
    }

    /// Removes the old containers, deploys beside the old directory, and then removes that too.
    pub(super) fn clean_up(&mut self, site: &Site) -> anyhow::Result<()> {
        self.writing(site, |project| {
            project.compose(site, "down")?;
            project.deploy(site, "")?;
            if let Some(directory) = project.variant.directory {
                fs::remove_dir_all(site.project(project.name()).join(directory))?;
            }
            Ok(())
        })?;
        Ok(())
    }

    /// Adds the state and the logs of both sides to its log.
    pub(super) fn note_state(&self, site: &Site) -> anyhow::Result<()> {
        for (compose, weft) in [("ps --all", "ps"), ("logs -t --tail 60", "logs -t --tail 60")] {
            // Either side may not exist.
            drop(self.compose(site, compose));
            let output = site.command(self.name(), "", weft);
            let text = output.unwrap_or_else(|error| format!("{error:#}"));
            self.note(&format!("weft stack {weft}"), &text)?;
        }
        Ok(())
    }
}
