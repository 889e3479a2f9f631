//! Starts HTTP proxies with equal settings: one thread, and kept connections to the server.

use crate::http::Site;
use crate::http::site::HOST;
use crate::http::site::nginx;
use crate::http::weft_router::WeftRouter;
use std::fmt::Write;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Child;
use weft_worker::http_router::ENVIRONMENT;

/// Whether a proxy writes an access log. That of the peers is as the configuration in their packages says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Log {
    Off,
    On,
}

/// A program that routes HTTP requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Software {
    /// `weft http-router`.
    Weft(Log),
    /// Debian's HAProxy.
    Haproxy(Log),
    /// Debian's nginx.
    Nginx(Log),
}

impl Software {
    /// Ports of HTTP and HTTPS.
    pub(super) fn ports(self) -> [u16; 2] {
        let (first, log) = match self {
            Software::Weft(log) => (1, log),
            Software::Haproxy(log) => (2, log),
            Software::Nginx(log) => (3, log),
        };
        let port = first + 3 * log as u16;
        [8080 + port, 8440 + port]
    }
}

/// A running proxy. Ended when dropped.
pub(crate) struct Proxy {
    /// The program.
    pub(crate) software: Software,
    process: Child,
    _router: Option<WeftRouter>,
}

impl Proxy {
    /// Starts a proxy with routes for this number of host names, and waits until it accepts connections.
    /// `weft`: the program under test.
    pub(crate) fn start(
        site: &Site,
        software: Software,
        weft: &Path,
        routes: usize,
    ) -> anyhow::Result<Proxy> {
        let dir = site.dir().join("router");
        let words = match software {
            Software::Weft(_) => {
                let environment = ENVIRONMENT.map(|(name, value)| format!("{name}={value}"));
                let (weft, dir) = (weft.display().to_string(), dir.display().to_string());
                let words = ["env".to_owned()].into_iter().chain(environment);
                words.chain([weft, "http-router".to_owned(), dir]).collect()
            }
            Software::Haproxy(log) => {
                let [port, _] = software.ports();
                let name = format!("haproxy-{port}.conf");
                let config = site.write(&name, &haproxy_config(site, software, log))?;
                // As Weft's, its log is a file in memory. Without a log it stays empty.
                let log = site.dir().join(format!("{name}.log"));
                let (config, log) = (config.display(), log.display());
                let line = format!("exec haproxy -db -f {config} >{log}");
                ["sh", "-c", &line].map(str::to_owned).to_vec()
            }
            Software::Nginx(log) => {
                let [port, _] = software.ports();
                let config = nginx_config(site, software, log, routes);
                let config = site.write(&format!("nginx-{port}.conf"), &config)?;
                nginx(site.dir(), &config)
            }
        };
        let mut proxy = Proxy {
            software,
            process: site.spawn_proxy(&words)?,
            _router: None,
        };
        if let Software::Weft(log) = software {
            let (ports, logs) = (software.ports(), log == Log::On);
            let router = WeftRouter::configure(site, &dir, ports, logs, routes)?;
            proxy._router = Some(router);
        }
        for port in software.ports() {
            site.wait_for((Ipv4Addr::LOCALHOST, port).into())?;
        }
        Ok(proxy)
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

/// The name of a route; the first one is the one that load asks for.
pub(super) fn host(number: usize) -> String {
    match number {
        0 => HOST.to_owned(),
        _ => format!("r{number}.example.com"),
    }
}

fn haproxy_config(site: &Site, software: Software, log: Log) -> String {
    let [http, https] = software.ports();
    let pem = site.certificate();
    let pem = pem.display();
    let [log, logged] = match log {
        Log::Off => ["", ""],
        Log::On => [
            " log stdout format raw local0 info\n",
            " log global\n option httplog\n",
        ],
    };
    format!(
        "global\n nbthread 1\n maxconn 4096\n{log}\
         defaults\n mode http\n timeout connect 5s\n timeout client 60s\n timeout server 60s\n{logged}\
         frontend in\n bind :{http}\n bind :{https} ssl crt {pem} alpn h2 ssl-min-ver TLSv1.3\n \
         default_backend tasks\n\
         backend tasks\n http-reuse always\n server one 10.255.1.10:8000\n"
    )
}

fn nginx_config(site: &Site, software: Software, log: Log, routes: usize) -> String {
    let [http, https] = software.ports();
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
