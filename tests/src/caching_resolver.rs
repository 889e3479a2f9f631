//! Runs the resolver of a visitor's internet provider (Debian's `unbound`).

use crate::AuthoritativeServer;
use anyhow::Context;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use weft_rig::{Host, Rig};

/// Resolves `example.com` and nothing else, with Unbound's default caching and rotation of records.
#[derive(Debug)]
pub struct CachingResolver {
    addr: SocketAddr,
    daemon: Child,
}

impl CachingResolver {
    /// Starts it on port 53 of another host than the server's, and waits until it resolves.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub fn start(rig: &Rig, host: &Host, server: &AuthoritativeServer) -> anyhow::Result<Self> {
        let (dir, addr) = (host.dir().join("unbound"), host.addr());
        fs::create_dir_all(&dir)?;
        let config = format!(
            "server:\n  interface: {addr}\n  access-control: {} allow\n  directory: \"{}\"\n  \
             username: \"\"\n  chroot: \"\"\n  pidfile: \"\"\n  use-syslog: no\n  \
             module-config: iterator\n  \
             local-zone: . refuse\n  local-zone: example.com transparent\n\
             stub-zone:\n  name: example.com\n  stub-addr: {}\n",
            rig.subnet(),
            dir.display(),
            server.addr().replace(':', "@"),
        );
        fs::write(dir.join("unbound.conf"), config)?;
        let log = File::create(dir.join("log"))?;
        let mut command = Command::new("unbound");
        command.args(["-d", "-c"]).arg(dir.join("unbound.conf"));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let daemon =
            host.spawn(&mut command)?.context("unbound is missing: run deploy/install-deps.sh")?;
        let resolver = Self { addr: (addr, 53).into(), daemon };
        rig.wait_for("a response from the resolver", crate::TIMEOUT, || {
            let dig = ["dig", "+short", "+tries=1", &format!("@{addr}"), "example.com", "SOA"];
            host.sh_ok(&dig).ok().filter(|found| !found.is_empty())
        })
        .with_context(|| fs::read_to_string(dir.join("log")).unwrap_or_default())?;
        Ok(resolver)
    }

    /// Its address and port.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }
}

impl Drop for CachingResolver {
    fn drop(&mut self) {
        let _ = self.daemon.kill();
        let _ = self.daemon.wait();
    }
}
