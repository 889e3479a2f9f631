//! Runs a private ACME CA for a test, and the DNS server that it queries (Debian's `pebble`).

use anyhow::{Context, ensure};
use std::fs;
use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use weft_rig::{Host, Rig};

/// Lifetime of its certificates in seconds: short, so that renewals happen within a test.
const LIFETIME: u32 = 24;
/// Ports of the DNS server, and of its management API.
const DNS_PORT: u16 = 8053;
const DNS_MANAGEMENT_PORT: u16 = 8055;

/// An ACME CA. The rig kills it together with its host.
#[derive(Debug)]
pub struct CertificateAuthority {
    host: Host,
    dir: PathBuf,
    port: u16,
    daemon: Child,
}

impl CertificateAuthority {
    /// Starts a CA on this port and the next, and waits until it responds. It validates HTTP-01
    /// challenges on `http_port` and TLS-ALPN-01 challenges on 443, at the addresses that `names`
    /// resolves.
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
        Self::start_with(rig, host, (port, http_port), &names.addr(), LIFETIME)
    }

    /// Like [`Self::start`], with any resolver, and a lifetime of certificates in seconds.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start_with(
        rig: &Rig,
        host: &Host,
        (port, http_port): (u16, u16),
        resolver: &str,
        lifetime: u32,
    ) -> anyhow::Result<CertificateAuthority> {
        let dir = host.dir().join(format!("authority-{port}"));
        fs::create_dir_all(&dir)?;
        create_certificate(&dir, host.addr())?;
        let (addr, next) = (host.addr(), port + 1);
        let config = serde_json::json!({ "pebble": {
            "listenAddress": format!("{addr}:{port}"),
            "managementListenAddress": format!("{addr}:{next}"),
            "certificate": dir.join("cert.pem"),
            "privateKey": dir.join("key.pem"),
            "httpPort": http_port,
            "tlsPort": 443,
            "certificateValidityPeriod": lifetime,
        }});
        let path = dir.join("config.json");
        fs::write(&path, config.to_string())?;
        let mut command = Command::new("pebble");
        // By default it randomly delays validations, rejects nonces and reuses authorizations.
        command
            .env("PEBBLE_VA_NOSLEEP", "1")
            .env("PEBBLE_WFE_NONCEREJECT", "0")
            .env("PEBBLE_AUTHZREUSE", "0")
            .args(["-dnsserver", resolver, "-config"])
            .arg(path);
        let authority = CertificateAuthority {
            daemon: spawn(host, &dir, command)?,
            host: host.clone(),
            port,
            dir,
        };
        rig.wait_for("a response from the CA", crate::TIMEOUT, || {
            authority.fetch(port, "dir").ok()
        })
        .with_context(|| authority.log())?;
        Ok(authority)
    }

    /// URL of its ACME directory.
    pub fn directory(&self) -> String {
        format!("https://{}:{}/dir", self.host.addr(), self.port)
    }

    /// Path of the certificate of its HTTPS server.
    pub fn server_root(&self) -> String {
        self.dir.join("cert.pem").display().to_string()
    }

    /// Path of the root of the certificates that it issues.
    ///
    /// # Errors
    /// It does not respond.
    pub fn issuing_root(&self) -> anyhow::Result<String> {
        let path = self.dir.join("root.pem");
        fs::write(&path, self.fetch(self.port + 1, "roots/0")?)?;
        Ok(path.display().to_string())
    }

    /// Its log output.
    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }

    fn fetch(&self, port: u16, page: &str) -> anyhow::Result<String> {
        let url = format!("https://{}:{port}/{page}", self.host.addr());
        let root = self.server_root();
        let args = ["curl", "-sS", "--fail", "--max-time", "5", "--cacert"];
        let output = self.host.sh(&[&args[..], &[root.as_str(), url.as_str()]].concat())?;
        ensure!(output.success(), "{url}: {}", output.stderr);
        Ok(output.stdout)
    }
}

impl Drop for CertificateAuthority {
    fn drop(&mut self) {
        reap(&mut self.daemon);
    }
}

/// A DNS server that resolves every name. The rig kills it together with its host.
#[derive(Debug)]
pub struct NameServer {
    host: Host,
    daemon: Child,
}

impl NameServer {
    /// Starts a server that resolves all names to `addr`, and waits until it responds.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start(rig: &Rig, host: &Host, addr: Ipv4Addr) -> anyhow::Result<NameServer> {
        let dir = host.dir().join("names");
        fs::create_dir_all(&dir)?;
        let at = |port: u16| format!("{}:{port}", host.addr());
        let mut command = Command::new("pebble-challtestsrv");
        command
            .args(["-dns01", &at(DNS_PORT), "-management", &at(DNS_MANAGEMENT_PORT)])
            .args(["-http01", "", "-https01", "", "-tlsalpn01", ""])
            .args(["-defaultIPv4", &addr.to_string(), "-defaultIPv6", ""]);
        let names = NameServer { daemon: spawn(host, &dir, command)?, host: host.clone() };
        rig.wait_for("a response from the DNS server", crate::TIMEOUT, || {
            names.set_address("ready.test", addr).ok()
        })
        .with_context(|| fs::read_to_string(dir.join("log")).unwrap_or_default())?;
        Ok(names)
    }

    /// Resolves one name to another address.
    ///
    /// # Errors
    /// The server does not respond.
    pub fn set_address(&self, name: &str, addr: Ipv4Addr) -> anyhow::Result<()> {
        self.change("add-a", &serde_json::json!({ "host": name, "addresses": [addr] }))
    }

    /// Reverts [`Self::set_address`].
    ///
    /// # Errors
    /// The server does not respond.
    pub fn remove_address(&self, name: &str) -> anyhow::Result<()> {
        self.change("clear-a", &serde_json::json!({ "host": name }))
    }

    fn change(&self, page: &str, record: &serde_json::Value) -> anyhow::Result<()> {
        let record = record.to_string();
        let url = format!("http://{}:{DNS_MANAGEMENT_PORT}/{page}", self.host.addr());
        let args = ["curl", "-sS", "--fail", "--max-time", "5", "-d", &record, &url];
        let output = self.host.sh(&args)?;
        ensure!(output.success(), "{url}: {}", output.stderr);
        Ok(())
    }

    /// Its address and port.
    pub fn addr(&self) -> String {
        format!("{}:{DNS_PORT}", self.host.addr())
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        reap(&mut self.daemon);
    }
}

/// The rig kills any remaining processes; this only reaps the child.
fn reap(daemon: &mut Child) {
    let _ = daemon.kill();
    let _ = daemon.wait();
}

fn spawn(host: &Host, dir: &Path, mut command: Command) -> anyhow::Result<Child> {
    let log = File::create(dir.join("log"))?;
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    host.spawn(&mut command)?.context("pebble is missing: run deploy/install-deps.sh")
}

/// Creates the self-signed certificate of the CA's HTTPS server.
fn create_certificate(dir: &Path, addr: Ipv4Addr) -> anyhow::Result<()> {
    let config = format!(
        "[req]\nprompt = no\ndistinguished_name = name\nx509_extensions = extensions\n\
         [name]\nCN = authority\n\
         [extensions]\nsubjectAltName = IP:{addr}\nbasicConstraints = critical, CA:FALSE\n"
    );
    fs::write(dir.join("openssl.cnf"), config)?;
    let created = Command::new("openssl")
        .current_dir(dir)
        .args(["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2"])
        .args(["-config", "openssl.cnf", "-keyout", "key.pem", "-out", "cert.pem"])
        .output()?;
    let output = String::from_utf8_lossy(&created.stderr);
    ensure!(created.status.success(), "{output}");
    Ok(())
}
