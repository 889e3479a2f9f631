//! Follows `docs/start/tutorial.md` on three hosts, running the commands that the page shows.

mod images;
mod page;

use anyhow::{Context, bail, ensure};
use page::Step;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;
use weft_rig::{Host, Rig};
use weft_tests::{CertificateAuthority, Docker, NameServer, TIMEOUT, weft_binary};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/start/tutorial.md");

/// The title of the row that the tutorial writes to the database.
const ROW: &str = "Weft news";

/// The only programs on the commands' `PATH` besides `weft`. Hosts share this machine's file system and
/// kernel, so any other command must fail instead of running.
const PROGRAMS: [&str; 3] = ["curl", "openssl", "sed"];

/// An action that replaces a command.
type Simulation = fn(&mut Machine, &Rig) -> anyhow::Result<()>;

/// Commands that are simulated, because they need the internet or a real machine.
const SIMULATED: [(&str, Simulation); 5] = [
    ("apt update", |_, _| Ok(())),
    ("apt install -y docker.io curl openssl", Machine::install_docker),
    ("apt install -y ./weft_*.deb", Machine::start_weft),
    ("systemctl poweroff --force --force", Machine::power_off),
    ("apt purge -y weft", |machine, _| Ok(machine.host.stop_daemon()?)),
];

/// One of the tutorial's machines.
struct Machine {
    host: Host,
    docker: Option<Docker>,
    powered_off: bool,
    /// Variables that were assigned in the user's shell.
    variables: Vec<(String, String)>,
}

impl Machine {
    fn new(rig: &Rig, name: &str) -> anyhow::Result<Machine> {
        let machine = Machine {
            host: rig.host(name)?,
            docker: None,
            powered_off: false,
            variables: Vec::new(),
        };
        let bin = machine.home().join("bin");
        fs::create_dir_all(&bin)?;
        symlink(weft_binary()?, bin.join("weft"))?;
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

    /// The working directory of the user's shell.
    fn home(&self) -> PathBuf {
        self.host.dir().join("home")
    }

    fn docker(&mut self) -> anyhow::Result<&mut Docker> {
        self.docker.as_mut().context("Docker is not installed yet")
    }

    fn install_docker(&mut self, rig: &Rig) -> anyhow::Result<()> {
        images::import(self.docker.insert(Docker::start(rig, &self.host)?), self.host.name())
    }

    fn start_weft(&mut self, _: &Rig) -> anyhow::Result<()> {
        let socket = self.docker()?.socket().display().to_string();
        self.host.start_daemon_with(&["--container-engine", &socket])?;
        Ok(self.host.wait_ready(TIMEOUT)?)
    }

    fn power_off(&mut self, _: &Rig) -> anyhow::Result<()> {
        self.host.cut()?;
        self.host.kill_all()?;
        self.powered_off = true;
        self.docker()?.kill()
    }

    fn power_on(&mut self, rig: &Rig) -> anyhow::Result<()> {
        self.host.heal()?;
        self.docker()?.start_again(rig)?;
        self.powered_off = false;
        self.start_weft(rig)
    }

    /// Runs a command line and returns its output. An assigned variable is preserved for later commands.
    fn shell(&mut self, line: &str) -> anyhow::Result<String> {
        let is_variable = |name: &str| name.chars().all(|c| c.is_ascii_uppercase() || c == '_');
        match line.split_once('=') {
            Some((name, _)) if is_variable(name) => {
                let value = self.bash(&format!("{line}; printf %s \"${name}\""))?;
                self.variables.push((name.to_owned(), value));
                Ok(String::new())
            }
            _ => self.bash(line),
        }
    }

    fn bash(&self, script: &str) -> anyhow::Result<String> {
        let mut bash = Command::new("/bin/bash");
        bash.args(["--norc", "-euo", "pipefail", "-c", &format!("exec 2>&1; {script}")])
            .current_dir(self.home())
            .env_clear()
            .envs(self.variables.clone())
            .env("HOME", self.home())
            .env("PATH", self.home().join("bin"))
            .env("WEFT_SOCKET", self.host.socket());
        let output = self.host.run_within(TIMEOUT, bash)?;
        ensure!(output.success(), "{}:\n{}", output.status, output.stdout);
        Ok(output.stdout)
    }
}

/// Everything that is replaced in the commands and the Compose file, except for the join token.
fn substitutions(
    machines: &[Machine; 3],
    ca: &CertificateAuthority,
) -> anyhow::Result<[(&'static str, String); 4]> {
    let [n1, n2, n3] = machines.each_ref().map(|machine| machine.host.addr());
    let (directory, server_root) = (ca.directory(), ca.server_root());
    let (root, dns) = (ca.issuing_root()?, format!("feeds.example.com:443:{n1},{n2},{n3}"));
    Ok([
        ("192.0.2.1", n1.to_string()),
        // Pebble instead of Let's Encrypt.
        (
            "--acme-email YOUR_EMAIL",
            format!(
                "--acme-directory {directory} --acme-root {server_root} --acme-email ops@a.test"
            ),
        ),
        // Pebble's root instead of the public ones, and the DNS records.
        ("curl ", format!("curl --cacert {root} --resolve {dns} ")),
        // Local stand-ins instead of Docker Hub.
        ("    image: ", "    pull_policy: never\n    image: ".to_owned()),
    ])
}

/// The state of a user who follows the tutorial.
struct Session<'a> {
    rig: &'a Rig,
    machines: [Machine; 3],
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
            .find(|machine| machine.host.name() == name)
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

        if let Some(token) = output.split_whitespace().find(|word| word.starts_with("WFTKN_1_m_")) {
            self.substitutions.push(("WFTKN_1_m_...", token.to_owned()));
        }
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
    let machines =
        [Machine::new(&rig, "n1")?, Machine::new(&rig, "n2")?, Machine::new(&rig, "n3")?];
    let internet = rig.client()?;
    let dns = NameServer::start(&rig, &internet, machines[0].host.addr())?;
    let ca = CertificateAuthority::start(&rig, &internet, 14000, 80, &dns)?;
    let substitutions = substitutions(&machines, &ca)?.into();
    let home = machines[0].home();
    let mut session = Session { rig: &rig, machines, substitutions, history: Vec::new() };

    for step in steps {
        match step {
            Step::ComposeFile(text) => {
                fs::write(home.join("compose.yaml"), session.substitute(&text))?
            }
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
