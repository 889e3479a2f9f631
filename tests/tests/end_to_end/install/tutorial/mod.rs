//! Follows `docs/start/tutorial.md` on a laptop and three servers, running the commands that the page shows.

mod page;

use crate::install::ssh;
use crate::install::ssh::laptop::Laptop;
use anyhow::{Context, bail, ensure};
use page::{LAPTOP, Step};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;
use weft_rig::{Host, Rig};
use weft_tests::applications::Images;
use weft_tests::{CertificateAuthority, Docker, NameServer, TIMEOUT, weft_binary};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/start/tutorial.md");

/// Docker Hub may be out of reach, so these names get Debian's build of the same programs.
const BASE_IMAGE: (&str, &str) = ("nginx-site", "nginx:1.27-alpine");
const IMAGES: [(&str, &str); 4] = [
    ("miniflux", "miniflux/miniflux:2.3.2"),
    ("miniflux", "miniflux/miniflux:2.3.3"),
    ("postgres", "postgres:17.5-bookworm"),
    ("postgres", "postgres:17.6-bookworm"),
];

/// The title of the row that the tutorial writes to the database.
const ROW: &str = "Weft news";

/// The only programs on the commands' `PATH` besides `weft` and `ssh`. Hosts share this machine's file
/// system and kernel, so any other command must fail instead of running.
const PROGRAMS: [&str; 4] = ["curl", "docker", "openssl", "sed"];

/// An action that replaces a command.
type Simulation = fn(&mut Machine, &Rig) -> anyhow::Result<()>;

/// Commands that are simulated, because they need a real machine.
const SIMULATED: [(&str, Simulation); 2] = [
    ("systemctl poweroff --force --force", Machine::power_off),
    ("apt purge -y weft", |machine, _| Ok(machine.host.stop_daemon()?)),
];

/// One of the tutorial's machines.
struct Machine {
    name: &'static str,
    host: Host,
    docker: Docker,
    powered_off: bool,
    /// The environment of the user's shell.
    variables: Vec<(String, String)>,
    /// The assignments that the user has typed, as a script. Programs do not get those variables.
    assignments: String,
}

impl Machine {
    fn new(rig: &Rig, name: &'static str, host: Host) -> anyhow::Result<Machine> {
        let docker = Docker::start(rig, &host)?;
        let (variables, assignments) = (Vec::new(), String::new());
        let machine = Machine { name, host, docker, powered_off: false, variables, assignments };
        let bin = machine.home().join("bin");
        fs::create_dir_all(&bin)?;
        for program in PROGRAMS {
            let path = ["/usr/bin", "/bin"]
                .into_iter()
                .map(|dir| PathBuf::from(dir).join(program))
                .find(|path| path.exists())
                .with_context(|| format!("{program} is missing: run deploy/install-deps.sh"))?;
            symlink(path, bin.join(program))?;
        }
        Ok(machine)
    }

    fn laptop(rig: &Rig, host: Host) -> anyhow::Result<Machine> {
        let mut machine = Machine::new(rig, LAPTOP, host)?;
        Images::from_recipes([BASE_IMAGE.0])?.load([BASE_IMAGE], &machine.docker)?;
        let engine = format!("unix://{}", machine.docker.socket().display());
        machine.variables.push(("DOCKER_HOST".to_owned(), engine));
        Ok(machine)
    }

    /// Starts a server with Docker and Weft already running; `ssh::first_evening` installs them.
    fn server(rig: &Rig, name: &'static str, laptop: &Laptop) -> anyhow::Result<Machine> {
        let mut machine = Machine::new(rig, name, rig.host(name)?)?;
        Images::from_recipes(IMAGES.map(|(recipe, _)| recipe))?.load(IMAGES, &machine.docker)?;
        symlink(weft_binary()?, machine.home().join("bin/weft"))?;
        let socket = machine.host.socket().display().to_string();
        machine.variables.push(("WEFT_SOCKET".to_owned(), socket));
        machine.start_weft()?;
        laptop.trust(&machine.host, &ssh::start_sshd(rig, laptop, &machine.host)?)?;
        Ok(machine)
    }

    /// The working directory of the user's shell.
    fn home(&self) -> PathBuf {
        self.host.dir().join("home")
    }

    fn start_weft(&self) -> anyhow::Result<()> {
        let socket = self.docker.socket().display().to_string();
        self.host.start_daemon_with(&["--container-engine", &socket])?;
        Ok(self.host.wait_ready(TIMEOUT)?)
    }

    fn power_off(&mut self, _: &Rig) -> anyhow::Result<()> {
        self.host.cut()?;
        self.host.kill_all()?;
        self.powered_off = true;
        self.docker.kill()
    }

    fn power_on(&mut self, rig: &Rig) -> anyhow::Result<()> {
        self.host.heal()?;
        self.docker.start_again(rig)?;
        self.powered_off = false;
        self.start_weft()
    }

    /// Runs a command line and returns its output. An assigned variable is preserved for later commands.
    fn shell(&mut self, line: &str) -> anyhow::Result<String> {
        let is_variable = |name: &str| name.chars().all(|c| c.is_ascii_uppercase() || c == '_');
        match line.split_once('=') {
            Some((name, _)) if is_variable(name) => {
                let declaration = self.bash(&format!("{line}; declare -p {name}"))?;
                self.assignments.push_str(&declaration);
                Ok(String::new())
            }
            _ => self.bash(line),
        }
    }

    fn bash(&self, script: &str) -> anyhow::Result<String> {
        let mut bash = Command::new("/bin/bash");
        let script = format!("exec 2>&1; {}{script}", self.assignments);
        bash.args(["--norc", "-euo", "pipefail", "-c", &script])
            .current_dir(self.home())
            .env_clear()
            .envs(self.variables.clone())
            .env("HOME", self.home())
            .env("PATH", self.home().join("bin"));
        let output = self.host.run_within(TIMEOUT, bash)?;
        ensure!(output.success(), "{}:\n{}", output.status, output.stdout);
        Ok(output.stdout)
    }
}

/// Everything that is replaced in the commands and the files.
fn substitutions(
    servers: &[Machine; 3],
    ca: &CertificateAuthority,
) -> anyhow::Result<[(&'static str, String); 7]> {
    let [n1, n2, n3] = servers.each_ref().map(|machine| machine.host.addr());
    let (directory, server_root) = (ca.directory(), ca.server_root());
    let (root, dns) = (ca.issuing_root()?, format!("'*:443:{n1},{n2},{n3}'"));
    Ok([
        ("192.0.2.1", n1.to_string()),
        ("192.0.2.2", n2.to_string()),
        ("192.0.2.3", n3.to_string()),
        ("weft node add", ssh::ADD.to_owned()),
        // Pebble instead of Let's Encrypt.
        (
            "--acme-email YOUR_EMAIL",
            format!(
                "--acme-directory {directory} --acme-root {server_root} --acme-email ops@a.test"
            ),
        ),
        // Pebble's root instead of the public ones, and the DNS records.
        ("curl ", format!("curl --cacert {root} --resolve {dns} ")),
        // Local images instead of Docker Hub.
        ("    image: ", "    pull_policy: never\n    image: ".to_owned()),
    ])
}

/// The state of a user who follows the tutorial.
struct Session<'a> {
    rig: &'a Rig,
    machines: Vec<Machine>,
    substitutions: Vec<(&'static str, String)>,
    /// Each command that ran, as the page shows it, with its output.
    history: Vec<(String, String)>,
}

impl Session<'_> {
    fn substitute(&self, text: &str) -> String {
        self.substitutions.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to))
    }

    fn run(&mut self, name: &str, command: &str, shown: &str) -> anyhow::Result<()> {
        println!("{name}# {command}");
        let line = self.substitute(command);
        let machine = self
            .machines
            .iter_mut()
            .find(|machine| machine.name == name)
            .context("no such machine")?;
        // The page asks in prose to start a machine, before it shows the next command on it.
        if machine.powered_off {
            machine.power_on(self.rig)?;
        }
        if let Some((_, simulate)) = SIMULATED.iter().find(|(line, _)| *line == command) {
            return simulate(machine, self.rig);
        }

        let mut attempt = || {
            let output = machine.shell(&line)?;
            page::compare(shown, &output)?;
            anyhow::Ok(output)
        };
        let mut result = attempt();
        if result.is_err() && page::is_read_only(command) {
            let waited = self.rig.wait_for("the output that the page shows", TIMEOUT, || {
                result = attempt();
                result.is_ok().then_some(())
            });
            if let Err(timeout) = waited {
                result = result.context(timeout);
            }
        }
        let output = result?;
        print!("{output}");
        self.history.push((command.to_owned(), output));
        Ok(())
    }

    /// Checks that the row was read over HTTPS after the last command that contains `event`.
    fn check_row_survived(&self, event: &str) -> anyhow::Result<()> {
        let Some(index) = self.history.iter().rposition(|(command, _)| command.contains(event))
        else {
            bail!("the tutorial no longer runs {event:?}");
        };
        let read = self.history[index..].iter().any(|(command, output)| {
            page::is_read_only(command) && command.contains("https://") && output.contains(ROW)
        });
        ensure!(read, "the tutorial does not read {ROW:?} after {event:?}");
        Ok(())
    }
}

#[test]
fn the_tutorial_works_as_written() -> anyhow::Result<()> {
    let steps = page::parse(&fs::read_to_string(PAGE)?)?;
    let rig = Rig::new("tutorial", &weft_binary()?)?;
    let internet = rig.client()?;
    let keys = Laptop::new(internet.clone(), &weft_binary()?)?;
    let server = |name| Machine::server(&rig, name, &keys);
    let servers = [server("n1")?, server("n2")?, server("n3")?];
    let dns = NameServer::start(&rig, &internet, servers[0].host.addr())?;
    let ca = CertificateAuthority::start(&rig, &internet, 14000, 80, &dns)?;
    let substitutions = substitutions(&servers, &ca)?.into();
    let laptop = Machine::laptop(&rig, internet)?;
    let home = laptop.home();
    let machines = servers.into_iter().chain([laptop]).collect();
    let mut session = Session { rig: &rig, machines, substitutions, history: Vec::new() };

    for step in steps {
        match step {
            Step::File { name, text } => fs::write(home.join(name), session.substitute(&text))?,
            Step::Command { machines, command, output } => {
                for machine in machines {
                    session
                        .run(machine, &command, &output)
                        .with_context(|| format!("{machine}# {command}"))?;
                }
            }
        }
    }

    session.check_row_survived("weft stack deploy")?;
    let dump = fs::read_to_string(home.join("feeds.sql"))?;
    ensure!(dump.contains(ROW), "the database dump lacks the row:\n{dump}");
    drop(session);
    Ok(rig.down()?)
}
