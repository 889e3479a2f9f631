//! Runs `deploy/install.sh --client` as a user without privileges, who can change nothing but a
//! temporary home directory. The `systemd` tests cover installations with a daemon.

use anyhow::{Context, ensure};
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

const NOBODY: u32 = 65534;
const INSTALLED: &str = ".local/bin/weft";

/// The home directory of a user, with a release whose binaries are scripts.
struct Home(TempDir);

impl Home {
    fn new() -> anyhow::Result<Self> {
        let home = Self(tempfile::tempdir()?);
        chown(home.0.path(), Some(NOBODY), Some(NOBODY))?;
        home.write("install.sh", include_str!("../../../../deploy/install.sh"))?;
        home.set_processor("x86_64")?;
        home.publish("1.0.0", "")?;
        Ok(home)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, text: &str) -> anyhow::Result<()> {
        let path = self.path(name);
        fs::create_dir_all(path.parent().context("a file is in a directory")?)?;
        fs::write(&path, text)?;
        Ok(fs::set_permissions(path, Permissions::from_mode(0o755))?)
    }

    fn set_processor(&self, name: &str) -> anyhow::Result<()> {
        self.write("tools/uname", &format!("#!/bin/sh\n[ $1 = -m ] && echo {name} || echo Linux"))
    }

    /// Replaces the release. Its binaries print their version and architecture, and run `then`.
    fn publish(&self, version: &str, then: &str) -> anyhow::Result<()> {
        drop(fs::remove_dir_all(self.path("a release")));
        for architecture in ["amd64", "arm64"] {
            self.write(
                &format!("a release/weft_{version}_linux_{architecture}"),
                &format!("#!/bin/sh\necho weft {version} {architecture}\n{then}"),
            )?;
        }
        let mut sums = Command::new("sh");
        sums.args(["-c", "sha256sum weft_* >SHA256SUMS"]).current_dir(self.path("a release"));
        ensure!(sums.status()?.success());
        Ok(())
    }

    /// Returns the script's output, or its error output if it fails.
    fn run(&self, args: &[&str]) -> anyhow::Result<Result<String, String>> {
        let output = Command::new("sh")
            .arg("install.sh")
            .args(args)
            .env_clear()
            .env("HOME", self.0.path())
            .env("PATH", format!("{}:/usr/bin:/bin", self.path("tools").display()))
            .current_dir(self.0.path())
            .uid(NOBODY)
            .gid(NOBODY)
            .output()?;
        Ok(if output.status.success() {
            Ok(String::from_utf8(output.stdout)?)
        } else {
            Err(String::from_utf8(output.stderr)?)
        })
    }

    fn install(&self, from: &str) -> anyhow::Result<String> {
        self.run(&["--client", "--from", from])?.map_err(anyhow::Error::msg)
    }

    /// Checks that an installation fails with this message, and changes nothing.
    fn refuses(&self, from: &str, message: &str) -> anyhow::Result<()> {
        let before = fs::read(self.path(INSTALLED))?;
        let error = self.run(&["--client", "--from", from])?.err().context(message.to_owned())?;
        ensure!(error.contains(message), "expected {message}: {error}");
        ensure!(fs::read(self.path(INSTALLED))? == before, "the program was replaced");
        ensure!(fs::read_dir(self.path(".local/bin"))?.count() == 1, "a file was left behind");
        Ok(())
    }

    /// Serves the release on loopback, and returns its URL.
    fn serve(&self) -> anyhow::Result<String> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let (url, dir) = (format!("http://{}/", listener.local_addr()?), self.path("a release"));
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head: String = lines.take_while(|line| !line.is_empty()).collect();
                let name = head.split(' ').nth(1).and_then(|path| path.strip_prefix('/'));
                let response = match name.map(|name| fs::read_to_string(dir.join(name))) {
                    Some(Ok(body)) => format!("HTTP/1.0 200 OK\r\n\r\n{body}"),
                    Some(Err(_)) | None => "HTTP/1.0 404 Not Found\r\n\r\n".to_owned(),
                };
                drop(stream.write_all(response.as_bytes()));
            }
        });
        Ok(url)
    }
}

#[test]
fn the_binary_for_the_processor_is_installed_once_and_upgraded() -> anyhow::Result<()> {
    let home = Home::new()?;
    let output = home.install("a release")?;
    assert!(
        output.contains("weft 1.0.0 amd64 is installed") && output.contains("PATH"),
        "{output}"
    );
    let inode = fs::metadata(home.path(INSTALLED))?.ino();
    assert!(home.install("a release")?.contains("already installed"));
    assert_eq!(fs::metadata(home.path(INSTALLED))?.ino(), inode);

    home.publish("1.1.0-rc.1", "")?;
    home.set_processor("aarch64")?;
    let output = home.install(&home.serve()?)?;
    assert!(output.contains("weft 1.1.0-rc.1 arm64 is installed"), "{output}");
    Ok(())
}

#[test]
fn a_release_that_is_damaged_or_does_not_fit_leaves_the_old_program() -> anyhow::Result<()> {
    let home = Home::new()?;
    home.install("a release")?;
    let (url, binary) = (home.serve()?, "a release/weft_2.0.0_linux_amd64");
    home.refuses("elsewhere", "elsewhere/SHA256SUMS")?;

    home.publish("2.0.0", "exit 126")?;
    home.refuses("a release", "does not run on this machine")?;

    home.publish("2.0.0", "")?;
    home.write("tools/df", "#!/bin/sh\nprintf 'header\\n/dev/full 9 9 0 100%% /\\n'")?;
    home.refuses("a release", "has 0 MB free")?;
    fs::remove_file(home.path("tools/df"))?;

    home.write(binary, "#!/bin/sh\necho changed")?;
    home.refuses("a release", "does not match its checksum")?;
    home.refuses(&url, "does not match its checksum")?;

    fs::remove_file(home.path(binary))?;
    home.refuses("a release", "cannot read")?;
    home.refuses(&url, "cannot download")?;

    home.write("a release/SHA256SUMS", "<html>Sign in</html>")?;
    home.refuses("a release", "lists no file that this machine (amd64) can install")?;

    home.set_processor("riscv64")?;
    home.refuses("a release", "this processor is riscv64")
}

#[test]
fn the_script_asks_for_a_release_and_the_daemon_for_root() -> anyhow::Result<()> {
    let home = Home::new()?;
    for (args, message) in [
        (&["--client"][..], "name the release with --from"),
        (&["--from"], "--from needs"),
        (&["--clint"], "Usage:"),
        (&["--from", "a release"], "the daemon needs root"),
    ] {
        let result = home.run(args)?;
        assert!(
            result.as_ref().is_err_and(|error| error.contains(message)),
            "{args:?}: {result:?}"
        );
    }
    Ok(())
}
