//! Runs a private, password-protected image registry for a test, on the loopback interface of a
//! host.

use anyhow::Context;
use std::fs;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use weft_rig::{Host, Rig};

/// Passwords of the user `ci`, with their bcrypt hashes for the registry. One is valid at a time.
const PASSWORDS: [(&str, &str); 2] = [
    ("first-password", "$2b$05$KKnf9LTthBdcaDfEB5pMM.f2VRxhM/9iNK9ybCY.VYcssKMylumMO"),
    ("second-password", "$2b$05$TlMMkrAUXvxe9S9WiPmFgutqBTyPtjCU/ufmRC6XlGnqbPEdD3kO6"),
];

/// A registry. The rig kills it together with its host.
#[derive(Debug)]
pub struct ImageRegistry {
    host: Host,
    dir: PathBuf,
    daemon: Child,
}

impl ImageRegistry {
    /// Its address, as used in image names. It is reachable only from its own host, without TLS.
    pub const ADDR: &str = "127.0.0.1:5000";
    /// Its user.
    pub const USER: &str = "ci";

    /// Starts a registry that accepts [`ImageRegistry::password`] 0, and waits until it responds.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start(rig: &Rig, host: &Host) -> anyhow::Result<ImageRegistry> {
        let dir = rig.layout().host_dir(host.name()).join("registry");
        fs::create_dir_all(&dir)?;
        let (data, passwords) = (dir.join("data"), dir.join("htpasswd"));
        let config = format!(
            "version: 0.1\nstorage: {{filesystem: {{rootdirectory: {}}}}}\nhttp: {{addr: \"{}\"}}\n\
             auth: {{htpasswd: {{realm: test, path: {}}}}}\n",
            data.display(),
            Self::ADDR,
            passwords.display()
        );
        fs::write(dir.join("config.yml"), config)?;
        let registry = ImageRegistry { daemon: spawn(host, &dir)?, host: host.clone(), dir };
        registry.set_password(0)?;
        registry.wait(rig)?;
        Ok(registry)
    }

    /// Stores [`ImageRegistry::password`] 0 as the cluster's login, without checking it.
    pub fn log_in(manager: &Host) -> anyhow::Result<()> {
        let (weft, socket) = (crate::weft_binary()?, manager.socket());
        let line = format!(
            "echo {} | '{}' --socket '{}' registry login {} -u {} --password-stdin --no-verify",
            Self::password(0),
            weft.display(),
            socket.display(),
            Self::ADDR,
            Self::USER
        );
        let output = manager.sh(&["sh", "-c", &line])?;
        anyhow::ensure!(output.success(), "{}", output.combined());
        Ok(())
    }

    /// One of its passwords.
    pub fn password(number: usize) -> &'static str {
        PASSWORDS[number].0
    }

    /// Makes this the only valid password.
    pub fn set_password(&self, number: usize) -> anyhow::Result<()> {
        let line = format!("{}:{}\n", Self::USER, PASSWORDS[number].1);
        Ok(fs::write(self.dir.join("htpasswd"), line)?)
    }

    /// Kills the registry.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        self.daemon.kill()?;
        self.daemon.wait()?;
        Ok(())
    }

    /// Starts it again, with the same images.
    pub fn start_again(&mut self, rig: &Rig) -> anyhow::Result<()> {
        self.daemon = spawn(&self.host, &self.dir)?;
        self.wait(rig)
    }

    fn wait(&self, rig: &Rig) -> anyhow::Result<()> {
        let url = format!("http://{}/", Self::ADDR);
        let responses = || {
            let requested = self.host.sh(&["curl", "-s", "-o", "/dev/null", &url]).ok()?;
            requested.success().then_some(())
        };
        let log = || fs::read_to_string(self.dir.join("log")).unwrap_or_default();
        rig.wait_for("a response from the registry", crate::TIMEOUT, responses).with_context(log)
    }
}

impl Drop for ImageRegistry {
    fn drop(&mut self) {
        // The rig kills any remaining processes; this only reaps the child.
        let _ = self.kill();
    }
}

fn spawn(host: &Host, dir: &std::path::Path) -> anyhow::Result<Child> {
    let log = File::options().create(true).append(true).open(dir.join("log"))?;
    let mut command = Command::new("docker-registry");
    command
        .arg("serve")
        .arg(dir.join("config.yml"))
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log);
    host.spawn(&mut command)?.context("docker-registry is missing")
}
