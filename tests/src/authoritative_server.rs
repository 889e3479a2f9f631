//! Runs a name server that takes dynamic updates (Debian's `knot`).

use anyhow::{Context, ensure};
use std::fs;
use std::fs::File;
use std::process::{Child, Command, Stdio};
use weft_rig::{Host, Rig};

const KEY: &str = "c2VjcmV0IG9mIHRoaXMgdGVzdCwgMzIgYnl0ZXMgISE=";

/// The server of the zone `example.com`, in which only the server itself has an address.
#[derive(Debug)]
pub struct AuthoritativeServer {
    host: Host,
    daemon: Child,
}

impl AuthoritativeServer {
    /// Starts it on port 53, and waits until it responds.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start(rig: &Rig, host: &Host) -> anyhow::Result<Self> {
        let (dir, addr) = (host.dir().join("knot"), host.addr());
        fs::create_dir_all(&dir)?;
        let shown = dir.display();
        let config = format!(
            "server:\n  listen: {addr}@53\n  rundir: {shown}\n  udp-workers: 1\n  tcp-workers: 1\n\
             control:\n  listen: knot.sock\n\
             database:\n  storage: {shown}\n\
             key:\n  - id: weft\n    algorithm: hmac-sha256\n    secret: {KEY}\n\
             acl:\n  - id: update\n    key: weft\n    action: update\n\
             zone:\n  - domain: example.com\n    file: {shown}/zone\n    acl: update\n"
        );
        fs::write(dir.join("knot.conf"), config)?;
        let zone = format!("@ 60 SOA ns admin 1 60 60 600 60\n@ 60 NS ns\nns 60 A {addr}\n");
        fs::write(dir.join("zone"), zone)?;
        fs::write(
            dir.join("credentials"),
            format!("RFC2136_TSIG_KEY=weft\nRFC2136_TSIG_SECRET={KEY}\n"),
        )?;
        let log = File::create(dir.join("log"))?;
        let mut command = Command::new("knotd");
        command.arg("-c").arg(dir.join("knot.conf"));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let daemon =
            host.spawn(&mut command)?.context("knot is missing: run deploy/install-deps.sh")?;
        let server = Self { host: host.clone(), daemon };
        rig.wait_for("a response from the name server", crate::TIMEOUT, || {
            server.query("example.com", "SOA").ok().filter(|found| !found.is_empty())
        })
        .with_context(|| fs::read_to_string(dir.join("log")).unwrap_or_default())?;
        Ok(server)
    }

    /// Its address and port.
    pub fn addr(&self) -> String {
        format!("{}:53", self.host.addr())
    }

    /// Path of a file with its TSIG key, for `--acme-dns-credentials`.
    pub fn credentials(&self) -> String {
        self.host.dir().join("knot/credentials").display().to_string()
    }

    /// Changes the zone as its administrator would, with commands of `nsupdate`, one a line.
    ///
    /// # Errors
    /// It refuses them.
    pub fn update(&self, commands: &str) -> anyhow::Result<()> {
        let file = self.host.dir().join("knot/update").display().to_string();
        fs::write(
            &file,
            format!("server {}\nzone example.com\n{commands}\nsend\n", self.host.addr()),
        )?;
        self.host.sh_ok(&["nsupdate", "-y", &format!("hmac-sha256:weft:{KEY}"), &file])?;
        Ok(())
    }

    /// Returns the records of a name, one a line.
    ///
    /// # Errors
    /// It does not respond.
    pub fn query(&self, name: &str, kind: &str) -> anyhow::Result<String> {
        let server = format!("@{}", self.host.addr());
        let output = self.host.sh(&["dig", "+short", "+tries=1", &server, name, kind])?;
        ensure!(output.success(), "{name}: {}", output.stdout);
        Ok(output.stdout)
    }
}

impl Drop for AuthoritativeServer {
    fn drop(&mut self) {
        let _ = self.daemon.kill();
        let _ = self.daemon.wait();
    }
}
