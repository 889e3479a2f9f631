//! A user's machine with a key, known hosts and contexts of its own.

use anyhow::{Context, ensure};
use std::fs;
use std::io::Write;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use weft_rig::Host;

/// Installing Docker takes a guest minutes.
const TIMEOUT: Duration = Duration::from_secs(1200);

pub(crate) struct Laptop {
    pub(super) host: Host,
    pub(super) home: PathBuf,
}

impl Laptop {
    pub(crate) fn new(host: Host, weft: &Path) -> anyhow::Result<Laptop> {
        let home = host.dir().join("home");
        fs::create_dir_all(home.join("bin"))?;
        fs::create_dir(home.join("tmp"))?;
        symlink(weft, home.join("bin/weft"))?;
        generate_key(&home.join("key"))?;
        let dir = home.display();
        let config = format!(
            "IdentityFile \"{dir}/key\"\nIdentitiesOnly yes\nIdentityAgent none\n\
             UserKnownHostsFile \"{dir}/known_hosts\"\nGlobalKnownHostsFile none\n\
             NumberOfPasswordPrompts 1\n"
        );
        fs::write(home.join("ssh_config"), config)?;
        // ssh ignores HOME, and would use the files of whoever runs the tests.
        write_script(&home.join("bin/ssh"), r#"exec /usr/bin/ssh -F "$HOME/ssh_config" "$@""#)?;
        // Stands in for the user at ssh's prompts.
        write_script(
            &home.join("bin/answer"),
            r#"echo "$1" >>"$HOME/prompts"; echo "${ANSWER:-no}""#,
        )?;
        Ok(Laptop { host, home })
    }

    pub(super) fn public_key(&self) -> anyhow::Result<String> {
        Ok(fs::read_to_string(self.home.join("key.pub"))?)
    }

    /// Adds a server to the known hosts, under its name.
    pub(crate) fn trust(&self, server: &Host, host_key: &str) -> anyhow::Result<()> {
        self.append("known_hosts", &format!("{} {}\n", server.addr(), host_key.trim()))
    }

    /// Makes a server's name an alias of its address.
    pub(super) fn name(&self, server: &Host) -> anyhow::Result<()> {
        self.append("ssh_config", &format!("Host {}\nHostName {}\n", server.name(), server.addr()))
    }

    fn append(&self, file: &str, text: &str) -> anyhow::Result<()> {
        let mut file = fs::File::options().create(true).append(true).open(self.home.join(file))?;
        Ok(file.write_all(text.as_bytes())?)
    }

    /// Returns the shell that runs a line, with all output on standard output.
    pub(super) fn shell(&self, line: &str) -> Command {
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-euc", &format!("exec 2>&1; {line}")])
            .current_dir(&self.home)
            .env_clear()
            .env("HOME", &self.home)
            .env("PATH", format!("{}/bin:/usr/bin:/bin", self.home.display()))
            .env("TMPDIR", self.home.join("tmp"))
            .env("SSH_ASKPASS", self.home.join("bin/answer"))
            .env("SSH_ASKPASS_REQUIRE", "force");
        shell
    }

    /// Runs a line that must end with `code`, and returns what it printed.
    pub(super) fn run(&self, code: i32, line: &str) -> anyhow::Result<String> {
        let output = self.host.run_within(TIMEOUT, self.shell(line))?;
        println!("$ {line}\n{}", output.stdout);
        ensure!(output.status.code() == Some(code), "{line}: {}\n{}", output.status, output.stdout);
        Ok(output.stdout)
    }

    /// Like [`Laptop::run`], and checks that the output has each of `texts`.
    pub(super) fn expect(&self, code: i32, line: &str, texts: &[&str]) -> anyhow::Result<String> {
        let output = self.run(code, line)?;
        for text in texts {
            ensure!(output.contains(text), "{line}: no {text:?} in:\n{output}");
        }
        Ok(output)
    }

    /// Starts a line, and presses Ctrl-C once `is_time` returns. Returns what it printed.
    pub(super) fn interrupt(
        &self,
        line: &str,
        is_time: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<String> {
        use nix::sys::signal::{Signal, killpg};
        use std::os::unix::process::CommandExt;
        let mut shell = self.shell(&format!("exec {line}"));
        let child =
            self.host.spawn(shell.process_group(0).stdout(std::process::Stdio::piped()))??;
        is_time()?;
        killpg(nix::unistd::Pid::from_raw(child.id().try_into()?), Signal::SIGINT)?;
        let ended = child.wait_with_output()?;
        let output = String::from_utf8(ended.stdout)?;
        println!("$ {line}\n{output}");
        ensure!(ended.status.code() == Some(130), "{}: {output}", ended.status);
        ensure!(fs::read_dir(self.home.join("tmp"))?.next().is_none(), "temporary files are left");
        Ok(output)
    }
}

pub(super) fn write_script(path: &Path, script: &str) -> anyhow::Result<()> {
    fs::write(path, format!("#!/bin/sh\n{script}\n"))?;
    Ok(fs::set_permissions(path, fs::Permissions::from_mode(0o755))?)
}

/// Creates a key without a passphrase, and returns the public key.
pub(super) fn generate_key(path: &Path) -> anyhow::Result<String> {
    let mut keygen = Command::new("ssh-keygen");
    keygen.args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(path);
    let status = keygen.status().context("ssh-keygen is missing: run deploy/install-deps.sh")?;
    ensure!(status.success(), "{keygen:?} failed");
    Ok(fs::read_to_string(path.with_extension("pub"))?)
}
