//! Works as people do: on a machine outside of the cluster, with contexts of their own.

use crate::cluster::{Cluster, weft_binary};
use anyhow::{Context, ensure};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use weft_rig::Host;

/// A machine outside of the cluster, with contexts of several people.
#[derive(Debug)]
pub struct Desk<'a> {
    /// The machine.
    pub host: &'a Host,
    dir: tempfile::TempDir,
}

impl<'a> Desk<'a> {
    /// A machine without any context.
    pub fn new(host: &'a Host) -> anyhow::Result<Self> {
        let dir = tempfile::tempdir()?;
        Ok(Self { host, dir })
    }

    /// Creates a user of the cluster, and a context of the same name here.
    pub fn hire(&self, cluster: &Cluster, name: &str, words: &[&str]) -> anyhow::Result<()> {
        let bundle = self.path(name).display().to_string();
        let create = [&["user", "create", name, "--out", &bundle], words].concat();
        cluster.founder().weft_ok(&create)?;
        let import = ["context", "import", &bundle, "--name", name];
        let (code, _, err) = self.weft("local", &import)?;
        ensure!(code == 0, "{err}");
        Ok(())
    }

    /// A file of the machine.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// A command of `weft` in a person's context, not run yet.
    pub fn command(&self, who: &str, args: &[&str]) -> anyhow::Result<Command> {
        let mut command = Command::new(weft_binary()?);
        command
            .args(["--context", who])
            .args(args)
            .current_dir(self.dir.path())
            .env("WEFT_CONFIG", self.path("config"))
            .env_remove("WEFT_SOCKET")
            .env_remove("WEFT_CONTEXT")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        Ok(command)
    }

    /// Starts a command on the machine.
    pub fn spawn(&self, mut command: Command) -> anyhow::Result<Child> {
        Ok(self.host.netns().run(move || command.spawn())??)
    }

    /// Exit code and both texts.
    pub fn weft(&self, who: &str, args: &[&str]) -> anyhow::Result<(i32, String, String)> {
        let output = self.spawn(self.command(who, args)?)?.wait_with_output()?;
        Ok((
            output.status.code().context("weft was killed")?,
            String::from_utf8(output.stdout)?,
            String::from_utf8(output.stderr)?,
        ))
    }

    /// What a command of `ada` says, which must succeed.
    pub fn ok(&self, args: &[&str]) -> anyhow::Result<String> {
        let (code, out, err) = self.weft("ada", args)?;
        ensure!(code == 0, "weft {args:?} ends with {code}: {err}");
        Ok(out)
    }

    /// Checks the exit code, and that this is said: Docker says why on standard output.
    pub fn fails(&self, who: &str, args: &[&str], code: i32, says: &str) -> anyhow::Result<()> {
        let (found, out, err) = self.weft(who, args)?;
        let err = out + &err;
        ensure!(found == code, "weft {args:?} ends with {found}: {err}");
        ensure!(err.contains(says), "weft {args:?} says {err:?}, without {says:?}");
        ensure!(!err.contains("panicked") && !err.contains("Status {"), "{err}");
        Ok(())
    }
}
