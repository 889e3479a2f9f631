//! Starts HTTP proxies with equal settings: one thread, and keep-alive connections to the backend.

use crate::http::site::{HOST, nginx};
use crate::http::weft_router::WeftRouter;
use crate::http::{Load, Protocol, Site};
use std::fmt::Write;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Child;
use weft_worker::http_router::ENVIRONMENT;

/// Whether a proxy writes an access log. The peers log as in their packages' default configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Log {
    Off,
    On,
}

/// An HTTP proxy implementation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Software {
    /// `weft http-router` of this build.
    Weft(PathBuf),
    /// Debian's HAProxy.
    Haproxy,
    /// Debian's nginx.
    Nginx,
}

/// A running proxy. Killed when dropped.
pub(crate) struct Proxy {
    /// For HTTP and HTTPS.
    ports: [u16; 2],
    process: Child,
    _router: Option<WeftRouter>,
}

impl Proxy {
    /// Starts a proxy with routes for this many host names, and waits until it accepts connections.
    /// Proxies that run concurrently need different values of `number`.
    pub(crate) fn start(
        site: &Site,
        number: u16,
        software: &Software,
        log: Log,
        routes: usize,
    ) -> anyhow::Result<Proxy> {
        let ports = [8080 + number, 8440 + number];
        let dir = site.dir().join(format!("router-{number}"));
        let args = match software {
            Software::Weft(weft) => {
                let environment = ENVIRONMENT.map(|(name, value)| format!("{name}={value}"));
                let (weft, dir) = (weft.display().to_string(), dir.display().to_string());
                ["env".to_owned()]
                    .into_iter()
                    .chain(environment)
                    .chain([weft, "http-router".to_owned(), dir])
                    .collect()
            }
            Software::Haproxy => {
                let name = format!("haproxy-{number}.conf");
                let config = site.write(&name, &haproxy_config(site, ports, log))?;
                // Like Weft's, its log is a file in memory. It stays empty if logging is off.
                let log = site.dir().join(format!("{name}.log"));
                let (config, log) = (config.display(), log.display());
                let line = format!("exec haproxy -db -f {config} >{log}");
                ["sh", "-c", &line].map(str::to_owned).to_vec()
            }
            Software::Nginx => {
                // Otherwise it would append to the previous proxy's log, which is in memory.
                site.write("nginx-access.log", "")?;
                let config = nginx_config(site, ports, log, routes);
                let config = site.write(&format!("nginx-{number}.conf"), &config)?;
                nginx(site.dir(), &config)
            }
        };
        let mut proxy = Proxy { ports, process: site.spawn_proxy(&args)?, _router: None };
        if let Software::Weft(_) = software {
            let router = WeftRouter::configure(site, &dir, ports, log == Log::On, routes)?;
            proxy._router = Some(router);
        }
        for port in ports {
            site.wait_for((Ipv4Addr::LOCALHOST, port).into())?;
        }
        Ok(proxy)
    }

    /// Connects clients to it. Call it inside `Site::generate`. `seed` determines the times of
    /// their requests.
    pub(crate) fn connect(
        &self,
        site: &Site,
        protocol: Protocol,
        seed: u64,
    ) -> anyhow::Result<Load> {
        Load::connect(self.ports, protocol, &site.tls, seed)
    }

    /// Its process ID.
    pub(crate) fn pid(&self) -> anyhow::Result<i32> {
        Ok(self.process.id().try_into()?)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        drop(self.process.kill().and_then(|()| self.process.wait()));
    }
}

/// Returns the host name of a route. The load generator requests the first one.
pub(super) fn host(number: usize) -> String {
    match number {
        0 => HOST.to_owned(),
        _ => format!("r{number}.example.com"),
    }
}

fn haproxy_config(site: &Site, [http, https]: [u16; 2], log: Log) -> String {
    let pem = site.certificate();
    let pem = pem.display();
    let [log, logged] = match log {
        Log::Off => ["", ""],
        Log::On => [" log stdout format raw local0 info\n", " log global\n option httplog\n"],
    };
    format!(
        "global\n nbthread 1\n maxconn 4096\n{log}\
         defaults\n mode http\n timeout connect 5s\n timeout client 60s\n timeout server 60s\n{logged}\
         frontend in\n bind :{http}\n bind :{https} ssl crt {pem} alpn h2 ssl-min-ver TLSv1.3\n \
         default_backend tasks\n\
         backend tasks\n http-reuse always\n server one 10.255.1.10:8000\n"
    )
}

fn nginx_config(site: &Site, [http, https]: [u16; 2], log: Log, routes: usize) -> String {
    let pem = site.certificate();
    let pem = pem.display();
    let log = match log {
        Log::Off => " access_log off;\n",
        Log::On => " access_log nginx-access.log combined;\n",
    };
    let mut config = format!(
        "daemon off;\nmaster_process off;\npid nginx-{http}.pid;\nevents {{ worker_connections 8192; }}\n\
         http {{\n{log} keepalive_requests 1000000000;\n\
         server_names_hash_max_size 65536;\n server_names_hash_bucket_size 128;\n\
         ssl_certificate {pem};\n ssl_certificate_key {pem};\n ssl_protocols TLSv1.3;\n\
         proxy_http_version 1.1;\n proxy_set_header Connection \"\";\n proxy_set_header Host $host;\n\
         upstream tasks {{ server 10.255.1.10:8000; keepalive 128; keepalive_requests 1000000000; }}\n"
    );
    for number in 0..routes {
        let name = host(number);
        // As with Weft: TLS costs memory for each name.
        let tls = match number {
            0 => format!("listen {https} ssl http2; "),
            _ => String::new(),
        };
        // Writing to a String does not fail.
        let _ = writeln!(
            config,
            "server {{ listen {http}; {tls}server_name {name}; location / {{ proxy_pass http://tasks; }} }}"
        );
    }
    config.push_str("}\n");
    config
}
