//! Runs an image registry of a test's own, with a password, on the loopback interface of a host.

use anyhow::Context;
use std::fs;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use weft_rig::{Host, Rig};

/// Passwords of the user `ci`, one at a time, with their hashes (bcrypt) as the registry wants them.
const PASSWORDS: [(&str, &str); 2] = [
    ("first-password", "$2b$05$KKnf9LTthBdcaDfEB5pMM.f2VRxhM/9iNK9ybCY.VYcssKMylumMO"),
    ("second-password", "$2b$05$TlMMkrAUXvxe9S9WiPmFgutqBTyPtjCU/ufmRC6XlGnqbPEdD3kO6"),
];

/// A registry. The rig ends it with its host.
#[derive(Debug)]
pub struct ImageRegistry {
    host: Host,
    dir: PathBuf,
    daemon: Child,
}

impl ImageRegistry {
    /// Its address, as in the names of its images. Only its own host reaches it, without TLS.
    pub const ADDR: &str = "127.0.0.1:5000";
    /// Its user.
    pub const USER: &str = "ci";

    /// Starts a registry that takes [`ImageRegistry::password`] 0, and waits until it answers.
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
        registry.take_password(0)?;
        registry.wait(rig)?;
        Ok(registry)
    }

    /// One of its passwords.
    pub fn password(number: usize) -> &'static str {
        PASSWORDS[number].0
    }

    /// Takes this password from now on, and no other.
    pub fn take_password(&self, number: usize) -> anyhow::Result<()> {
        let line = format!("{}:{}\n", Self::USER, PASSWORDS[number].1);
        Ok(fs::write(self.dir.join("htpasswd"), line)?)
    }

    /// Ends it.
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
        let answers = || {
            let asked = self.host.sh(&["curl", "-s", "-o", "/dev/null", &url]).ok()?;
            asked.success().then_some(())
        };
        let log = || fs::read_to_string(self.dir.join("log")).unwrap_or_default();
        rig.wait_for("an answer of the registry", crate::CEILING, answers).with_context(log)
    }
}

impl Drop for ImageRegistry {
    fn drop(&mut self) {
        // The rig ends what is left; this only reaps the child.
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
