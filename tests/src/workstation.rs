//! Runs the CLI as a remote user does: on a machine outside of the cluster, with a context.

use crate::cluster::{Cluster, weft_binary};
use anyhow::{Context, ensure};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use weft_rig::Host;

/// A machine outside of the cluster, with the contexts of several users.
#[derive(Debug)]
pub struct Workstation<'a> {
    /// The machine.
    pub host: &'a Host,
    dir: tempfile::TempDir,
}

impl<'a> Workstation<'a> {
    /// Creates a workstation without contexts.
    pub fn new(host: &'a Host) -> anyhow::Result<Self> {
        let dir = tempfile::tempdir()?;
        Ok(Self { host, dir })
    }

    /// Creates a user in the cluster, and imports a context of the same name.
    pub fn add_user(&self, cluster: &Cluster, name: &str, args: &[&str]) -> anyhow::Result<()> {
        let bundle = self.path(name).display().to_string();
        let create = [&["user", "create", name, "--out", &bundle], args].concat();
        cluster.first_manager().weft_ok(&create)?;
        let import = ["context", "import", &bundle, "--name", name];
        let (code, _, err) = self.weft("local", &import)?;
        ensure!(code == 0, "{err}");
        Ok(())
    }

    /// Returns the path of a file on the machine.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Builds a `weft` command in a user's context.
    pub fn command(&self, user: &str, args: &[&str]) -> anyhow::Result<Command> {
        let mut command = Command::new(weft_binary()?);
        command
            .args(["--context", user])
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

    /// Runs `weft`, and returns its exit code, stdout and stderr.
    pub fn weft(&self, user: &str, args: &[&str]) -> anyhow::Result<(i32, String, String)> {
        let output = self.spawn(self.command(user, args)?)?.wait_with_output()?;
        Ok((
            output.status.code().context("weft was killed")?,
            String::from_utf8(output.stdout)?,
            String::from_utf8(output.stderr)?,
        ))
    }

    /// Runs a command as `ada`, and returns its output. It must succeed.
    pub fn ok(&self, args: &[&str]) -> anyhow::Result<String> {
        let (code, out, err) = self.weft("ada", args)?;
        ensure!(code == 0, "weft {args:?} exited with {code}: {err}");
        Ok(out)
    }

    /// Checks the exit code and the error message. Includes stdout, where Docker prints the reason.
    pub fn fails(
        &self,
        user: &str,
        args: &[&str],
        code: i32,
        expected: &str,
    ) -> anyhow::Result<()> {
        let (found, out, err) = self.weft(user, args)?;
        let err = out + &err;
        ensure!(found == code, "weft {args:?} exited with {found}: {err}");
        ensure!(err.contains(expected), "weft {args:?} printed {err:?}, without {expected:?}");
        ensure!(!err.contains("panicked") && !err.contains("Status {"), "{err}");
        Ok(())
    }
}
