//! Runs a certificate authority of a test's own, and the name server that it asks (Debian's `pebble`).

use anyhow::{Context, ensure};
use std::fs;
use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use weft_rig::{Host, Rig};

/// Lifetime of its certificates in seconds: renewals come within a test.
const LIFETIME: u32 = 24;
/// Ports of the name server, and of the page that changes its answers.
const NAMES: u16 = 8053;
const NAMES_MANAGEMENT: u16 = 8055;

/// A certificate authority. The rig ends it with its host.
#[derive(Debug)]
pub struct CertificateAuthority {
    host: Host,
    dir: PathBuf,
    port: u16,
    daemon: Child,
}

impl CertificateAuthority {
    /// Starts one on this port and the next, and waits until it answers. It looks for proofs over plain HTTP
    /// at `http_port`, and over TLS at 443, at the addresses that `names` gives.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start(
        rig: &Rig,
        host: &Host,
        port: u16,
        http_port: u16,
        names: &NameServer,
    ) -> anyhow::Result<CertificateAuthority> {
        let dir = host.dir().join(format!("authority-{port}"));
        fs::create_dir_all(&dir)?;
        make_certificate(&dir, host.addr())?;
        let (addr, next) = (host.addr(), port + 1);
        let config = serde_json::json!({ "pebble": {
            "listenAddress": format!("{addr}:{port}"),
            "managementListenAddress": format!("{addr}:{next}"),
            "certificate": dir.join("cert.pem"),
            "privateKey": dir.join("key.pem"),
            "httpPort": http_port,
            "tlsPort": 443,
            "certificateValidityPeriod": LIFETIME,
        }});
        let path = dir.join("config.json");
        fs::write(&path, config.to_string())?;
        let mut command = Command::new("pebble");
        // It would wait, refuse and remember by chance.
        command
            .env("PEBBLE_VA_NOSLEEP", "1")
            .env("PEBBLE_WFE_NONCEREJECT", "0")
            .env("PEBBLE_AUTHZREUSE", "0")
            .args(["-dnsserver", &names.addr(), "-config"])
            .arg(path);
        let authority = CertificateAuthority {
            daemon: spawn(host, &dir, command)?,
            host: host.clone(),
            port,
            dir,
        };
        rig.wait_for("an answer of the certificate authority", crate::CEILING, || {
            authority.fetch(port, "dir").ok()
        })
        .with_context(|| authority.log())?;
        Ok(authority)
    }

    /// Address of its directory.
    pub fn directory(&self) -> String {
        format!("https://{}:{}/dir", self.host.addr(), self.port)
    }

    /// Path of the certificate of its own server.
    pub fn server_root(&self) -> String {
        self.dir.join("cert.pem").display().to_string()
    }

    /// Path of the root of the certificates that it issues.
    ///
    /// # Errors
    /// It does not answer.
    pub fn issuing_root(&self) -> anyhow::Result<String> {
        let path = self.dir.join("root.pem");
        fs::write(&path, self.fetch(self.port + 1, "roots/0")?)?;
        Ok(path.display().to_string())
    }

    /// What it wrote.
    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }

    fn fetch(&self, port: u16, page: &str) -> anyhow::Result<String> {
        let url = format!("https://{}:{port}/{page}", self.host.addr());
        let root = self.server_root();
        let words = ["curl", "-sS", "--fail", "--max-time", "5", "--cacert"];
        let output = self.host.sh(&[&words[..], &[root.as_str(), url.as_str()]].concat())?;
        ensure!(output.success(), "{url}: {}", output.stderr);
        Ok(output.stdout)
    }
}

impl Drop for CertificateAuthority {
    fn drop(&mut self) {
        end(&mut self.daemon);
    }
}

/// A name server that knows all names. The rig ends it with its host.
#[derive(Debug)]
pub struct NameServer {
    host: Host,
    daemon: Child,
}

impl NameServer {
    /// Starts one whose names lead to `addr`, and waits until it answers.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start(rig: &Rig, host: &Host, addr: Ipv4Addr) -> anyhow::Result<NameServer> {
        let dir = host.dir().join("names");
        fs::create_dir_all(&dir)?;
        let at = |port: u16| format!("{}:{port}", host.addr());
        let mut command = Command::new("pebble-challtestsrv");
        command
            .args(["-dns01", &at(NAMES), "-management", &at(NAMES_MANAGEMENT)])
            .args(["-http01", "", "-https01", "", "-tlsalpn01", ""])
            .args(["-defaultIPv4", &addr.to_string(), "-defaultIPv6", ""]);
        let names = NameServer { daemon: spawn(host, &dir, command)?, host: host.clone() };
        rig.wait_for("an answer of the name server", crate::CEILING, || {
            names.lead("ready.test", addr).ok()
        })
        .with_context(|| fs::read_to_string(dir.join("log")).unwrap_or_default())?;
        Ok(names)
    }

    /// Lets a name lead elsewhere.
    ///
    /// # Errors
    /// It does not answer.
    pub fn lead(&self, name: &str, addr: Ipv4Addr) -> anyhow::Result<()> {
        let record = serde_json::json!({ "host": name, "addresses": [addr] }).to_string();
        let url = format!("http://{}:{NAMES_MANAGEMENT}/add-a", self.host.addr());
        let words = ["curl", "-sS", "--fail", "--max-time", "5", "-d", &record, &url];
        let output = self.host.sh(&words)?;
        ensure!(output.success(), "{url}: {}", output.stderr);
        Ok(())
    }

    fn addr(&self) -> String {
        format!("{}:{NAMES}", self.host.addr())
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        end(&mut self.daemon);
    }
}

/// The rig ends what is left; this only reaps the child.
fn end(daemon: &mut Child) {
    let _ = daemon.kill();
    let _ = daemon.wait();
}

fn spawn(host: &Host, dir: &Path, mut command: Command) -> anyhow::Result<Child> {
    let log = File::create(dir.join("log"))?;
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    host.spawn(&mut command)?.context("pebble is missing: run deploy/install-deps.sh")
}

/// Makes the certificate of the authority's own server, which is its own root.
fn make_certificate(dir: &Path, addr: Ipv4Addr) -> anyhow::Result<()> {
    let config = format!(
        "[req]\nprompt = no\ndistinguished_name = name\nx509_extensions = extensions\n\
         [name]\nCN = authority\n\
         [extensions]\nsubjectAltName = IP:{addr}\nbasicConstraints = critical, CA:FALSE\n"
    );
    fs::write(dir.join("openssl.cnf"), config)?;
    let made = Command::new("openssl")
        .current_dir(dir)
        .args(["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2"])
        .args(["-config", "openssl.cnf", "-keyout", "key.pem", "-out", "cert.pem"])
        .output()?;
    let said = String::from_utf8_lossy(&made.stderr);
    ensure!(made.status.success(), "{said}");
    Ok(())
}
