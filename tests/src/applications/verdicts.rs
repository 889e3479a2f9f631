//! Deploys the good and bad releases of `tests/verdicts`, and judges Weft's verdicts as a visitor would.

use super::run::{in_parallel, in_turns};
use super::site::Site;
use super::{Application, Images, Orchestrator, in_tests};
use anyhow::{Context, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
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
/// Each trial has this many ports to publish, from the first.
const PORTS: u16 = 20;
const FIRST_PORT: u16 = 10_000;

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
    pruned_to: Option<String>,
    #[serde(default)]
    published: bool,
    #[serde(default)]
    node_down: bool,
}

/// One release, with or without visitors.
struct Trial<'a> {
    stack: String,
    kind: Kind,
    release: &'a Release,
    has_visitors: bool,
    /// `$PORT` in its files, and one more than that is `$OTHER_PORT`.
    port: u16,
    site: &'a Site,
    files: &'a BTreeMap<String, Value>,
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
    let site = Site::start(
        &Orchestrator::Weft(weft),
        &Images::build(&applications)?,
        &applications,
        None,
    )?;
    let mut trials = Vec::new();
    for (&kind, releases) in &table {
        for (name, release) in releases {
            for (has_visitors, suffix) in [(true, "busy"), (false, "quiet")] {
                trials.push(Trial {
                    stack: format!("{name}-{suffix}"),
                    kind,
                    release,
                    has_visitors,
                    port: FIRST_PORT + PORTS * u16::try_from(trials.len())?,
                    site: &site,
                    files: &files,
                });
            }
        }
    }
    trials.retain(|trial| only.is_empty() || only.iter().any(|name| trial.stack.contains(name)));
    fs::create_dir_all(logs)?;
    let (with_node_down, others): (Vec<_>, Vec<_>) =
        trials.iter().partition(|it| it.release.node_down);
    let mut wrong = in_turns(&others, together, |trial| trial.finish(&trial.begin(), logs))?;
    if !with_node_down.is_empty() {
        let begun = in_parallel(with_node_down, |trial| Ok((trial, trial.begin())))?;
        site.switch_off_last()?;
        wrong.extend(in_parallel(&begun, |(trial, begun)| trial.finish(begun, logs))?);
    }
    let wrong: Vec<Kind> = wrong.into_iter().flatten().collect();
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

/// The first version of a trial.
struct Begun {
    log: String,
    error: Option<String>,
}

impl Trial<'_> {
    fn begin(&self) -> Begun {
        let mut log = String::new();
        let error = self.deploy_first(&mut log).err().map(|error| format!("{error:#}"));
        Begun { log, error }
    }

    /// Deploys the change and prints the outcome. Returns the trial's kind if its verdict is wrong.
    fn finish(&self, begun: &Begun, logs: &Path) -> anyhow::Result<Option<Kind>> {
        let mut log = begun.log.clone();
        let error =
            begun.error.clone().or_else(|| self.judge(&mut log).err().map(|it| format!("{it:#}")));
        self.weft("rm", &mut log);
        fs::write(logs.join(format!("{}.log", self.stack)), log)?;
        let outcome = error.as_ref().map_or("ok".to_owned(), |why| format!("WRONG: {why}"));
        println!("{:?} {}: {outcome}", self.kind, self.stack);
        Ok(error.map(|_| self.kind))
    }

    fn deploy_first(&self, log: &mut String) -> anyhow::Result<()> {
        let file = |name: &String| self.files.get(name).with_context(|| format!("no site {name}"));
        let next = self.release.pruned_to.as_ref().unwrap_or(&self.release.site);
        let dir = self.site.project(&self.stack);
        fs::create_dir_all(&dir)?;
        let (stack, port) = (&self.stack, self.port);
        let (other, last) = (port + 1, port + PORTS - 1);
        let variables =
            format!("SITE={stack}.test\nPORT={port}\nOTHER_PORT={other}\nRANGE={other}-{last}");
        fs::write(dir.join(".env"), variables)?;
        let nothing = json!({"services": {}});
        for (name, file) in [
            ("compose", file(&self.release.site)?),
            ("next", file(next)?),
            ("before", self.release.before.as_ref().unwrap_or(&nothing)),
            ("change", &self.release.change),
        ] {
            fs::write(dir.join(format!("{name}.yaml")), file.to_string())?;
        }
        ensure!(self.weft("deploy -c compose.yaml -c before.yaml", log), "the first version fails");
        // A quiet site gets no request before its release has ended.
        ensure!(!self.has_visitors || self.works(), "the first version does not work");
        Ok(())
    }

    fn judge(&self, log: &mut String) -> anyhow::Result<()> {
        let (succeeded, lost) = self.deploy_change(log)?;
        match (self.kind, succeeded, self.works()) {
            (Kind::Bad, true, true) => anyhow::bail!("it succeeds"),
            (_, true, false) => anyhow::bail!("it succeeds, and the site is broken"),
            (Kind::Good, false, _) => anyhow::bail!("it fails"),
            // A release that is retried was paused on request.
            (Kind::Bad, false, works) => {
                ensure!(works || self.release.retried, "it does not go back")
            }
            (Kind::Good, true, true) => {}
        }
        ensure!(lost == 0 || !self.release.lossless, "{lost} requests are lost");
        Ok(())
    }

    /// Returns whether any attempt has succeeded, and how many requests for the first page have failed.
    fn deploy_change(&self, log: &mut String) -> anyhow::Result<(bool, usize)> {
        let (begins, visitors) =
            if self.has_visitors { (Instant::now() + LEAD, VISITORS) } else { (Instant::now(), 0) };
        thread::scope(|scope| {
            let deployment = scope.spawn(move || {
                thread::sleep(begins.saturating_duration_since(Instant::now()));
                let prune = if self.release.pruned_to.is_some() { " --prune" } else { "" };
                let line = format!("deploy -c next.yaml -c before.yaml -c change.yaml{prune}");
                (0..=u8::from(self.release.retried)).any(|_| self.weft(&line, log))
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
            let ports =
                if self.release.published { vec![self.port, self.port + 1] } else { vec![80] };
            let targets =
                Vec::from_iter(ports.into_iter().map(|port| SocketAddr::from((address, port))));
            let mut stream =
                self.site.client()?.netns().run(|| TcpStream::connect(&targets[..]))??;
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
