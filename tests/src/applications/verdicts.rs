//! Deploys the good and bad releases of `tests/verdicts`, and judges Weft's verdicts as a visitor would.

use super::run::in_parallel;
use super::site::Site;
use super::{Application, Images, Orchestrator, in_tests};
use anyhow::{Context, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{fs, thread};

/// Each sends a request every second.
const VISITORS: usize = 3;
const SECOND: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// A page works if so many requests in a row succeed, within this time.
const SUCCESSES: usize = 12;
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(20);
/// How long visitors use the first version.
const LEAD: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Bad,
    Good,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Release {
    site: String,
    before: Option<Value>,
    change: Value,
    #[serde(default)]
    retried: bool,
    #[serde(default)]
    lossless: bool,
    also: Option<String>,
}

/// One release, with or without visitors.
struct Trial<'a> {
    stack: String,
    kind: Kind,
    release: &'a Release,
    has_visitors: bool,
    site: &'a Site,
}

fn read<T: serde::de::DeserializeOwned>(file: &str) -> anyhow::Result<T> {
    serde_saphyr::from_str(&fs::read_to_string(in_tests("verdicts").join(file))?)
        .with_context(|| format!("cannot read {file}"))
}

/// Tries the releases whose stacks have one of these names in theirs, or all. Prints each outcome.
///
/// # Errors
/// A verdict is wrong, or the machines fail.
pub fn check_verdicts(
    weft: PathBuf,
    only: &[String],
    together: usize,
    logs: &Path,
) -> anyhow::Result<()> {
    let files: BTreeMap<String, Value> = read("sites.yaml")?;
    let table: BTreeMap<Kind, BTreeMap<String, Release>> = read("table.yaml")?;
    let applications = [Application::named("django")?];
    let site =
        Site::start(&Orchestrator::Weft(weft), &Images::build(&applications)?, &applications)?;
    let mut trials = Vec::new();
    for (&kind, releases) in &table {
        for (name, release) in releases {
            for (has_visitors, suffix) in [(true, "busy"), (false, "quiet")] {
                trials.push(Trial {
                    stack: format!("{name}-{suffix}"),
                    kind,
                    release,
                    has_visitors,
                    site: &site,
                });
            }
        }
    }
    trials.retain(|trial| only.is_empty() || only.iter().any(|name| trial.stack.contains(name)));
    fs::create_dir_all(logs)?;
    let waiting = Mutex::new(trials.iter());
    let wrong = in_parallel(0..together, |_| {
        let mut wrong = Vec::new();
        for trial in std::iter::from_fn(|| waiting.lock().ok()?.next()) {
            let mut log = String::new();
            let outcome =
                trial.run(files.get(&trial.release.site).context("no such site")?, &mut log);
            trial.weft("rm", &mut log);
            fs::write(logs.join(format!("{}.log", trial.stack)), log)?;
            wrong.extend(outcome.is_err().then_some(trial.kind));
            println!(
                "{:?} {}: {}",
                trial.kind,
                trial.stack,
                outcome.map_or_else(|why| format!("WRONG: {why:#}"), |()| "ok".to_owned())
            );
        }
        Ok(wrong)
    })?
    .concat();
    for kind in table.keys() {
        let all = trials.iter().filter(|it| it.kind == *kind).count();
        println!(
            "{kind:?}: {} of {all} are right",
            all - wrong.iter().filter(|it| *it == kind).count()
        );
    }
    site.down()?;
    ensure!(wrong.is_empty(), "{} are wrong: see {}", wrong.len(), logs.display());
    Ok(())
}

impl Trial<'_> {
    fn run(&self, compose: &Value, log: &mut String) -> anyhow::Result<()> {
        let dir = self.site.project(&self.stack);
        fs::create_dir_all(&dir)?;
        fs::write(dir.join(".env"), format!("SITE={}.test", self.stack))?;
        let nothing = json!({"services": {}});
        for (name, file) in [
            ("compose", compose),
            ("before", self.release.before.as_ref().unwrap_or(&nothing)),
            ("change", &self.release.change),
        ] {
            fs::write(dir.join(format!("{name}.yaml")), file.to_string())?;
        }
        ensure!(self.weft("deploy -c compose.yaml -c before.yaml", log), "the first version fails");
        // A quiet site gets no request before its release has ended.
        ensure!(!self.has_visitors || self.works(), "the first version does not work");
        let (succeeded, lost) = self.deploy_change(log)?;
        match (self.kind, succeeded, self.works()) {
            (Kind::Bad, true, true) => anyhow::bail!("it succeeds"),
            (_, true, false) => anyhow::bail!("it succeeds, and the site is broken"),
            (Kind::Good, false, _) => anyhow::bail!("it fails"),
            // A release that is retried was paused on request.
            (Kind::Bad, false, works) => {
                ensure!(works || self.release.retried, "it does not go back")
            }
            (Kind::Good, true, true) => {
                ensure!(lost == 0 || !self.release.lossless, "{lost} requests are lost")
            }
        }
        Ok(())
    }

    /// Returns whether any attempt has succeeded, and how many requests for the first page have failed.
    fn deploy_change(&self, log: &mut String) -> anyhow::Result<(bool, usize)> {
        let (begins, visitors) =
            if self.has_visitors { (Instant::now() + LEAD, VISITORS) } else { (Instant::now(), 0) };
        thread::scope(|scope| {
            let deployment = scope.spawn(move || {
                thread::sleep(begins.saturating_duration_since(Instant::now()));
                (0..=u8::from(self.release.retried))
                    .any(|_| self.weft("deploy -c compose.yaml -c before.yaml -c change.yaml", log))
            });
            let lost = in_parallel(0..visitors, |turn| {
                let mut lost = 0;
                while !deployment.is_finished() {
                    lost += usize::from(self.get(turn, "/").is_err());
                    if let Some(path) =
                        self.release.also.as_ref().filter(|_| Instant::now() > begins)
                    {
                        drop(self.get(turn, path));
                    }
                    thread::sleep(SECOND);
                }
                Ok(lost)
            })?;
            Ok((deployment.join().ok().context("the deployment has panicked")?, lost.iter().sum()))
        })
    }

    fn weft(&self, line: &str, log: &mut String) -> bool {
        let outcome = self.site.command(&self.stack, "", line);
        let succeeded = outcome.is_ok();
        *log += &format!("== {line}\n{}\n", outcome.unwrap_or_else(|error| format!("{error:#}")));
        succeeded
    }

    fn works(&self) -> bool {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        while Instant::now() < deadline {
            if (0..SUCCESSES).all(|turn| self.get(turn, "/").is_ok()) {
                return true;
            }
            thread::sleep(SECOND / 2);
        }
        false
    }

    /// Asks one of the nodes for a page, and follows one redirect.
    fn get(&self, turn: usize, path: &str) -> anyhow::Result<()> {
        let (host, address) = (format!("{}.test", self.stack), self.site.address(turn));
        let request = |path: &str| -> anyhow::Result<String> {
            let mut stream =
                self.site.client()?.netns().run(|| TcpStream::connect((address, 80)))??;
            stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
            stream.write_all(
                format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")
                    .as_bytes(),
            )?;
            let mut response = String::new();
            stream.read_to_string(&mut response)?;
            Ok(response.to_lowercase())
        };
        let mut response = request(path)?;
        if let Some(location) = response.lines().find_map(|line| line.strip_prefix("location: ")) {
            response = request(location.rsplit(&host).next().unwrap_or(location))?;
        }
        ensure!(response.starts_with("http/1.1 200"), "{response}");
        Ok(())
    }
}
