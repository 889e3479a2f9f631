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

/// What a proxy does beside forwarding requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Extras {
    None,
    /// It writes an access log, as the configuration in its package says.
    Log,
    /// It also tells the task who asks, as Weft always does.
    LogAndHeaders,
}

impl Extras {
    /// Returns a part of a configuration, if it belongs to these extras.
    fn part(self, belongs_to: Extras, text: &'static str) -> &'static str {
        if self >= belongs_to { text } else { "" }
    }
}

/// A program that routes HTTP requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Software {
    /// `weft http-router`, with its access log or without.
    Weft(Extras),
    /// Debian's HAProxy.
    Haproxy(Extras),
    /// Debian's nginx.
    Nginx(Extras),
}

impl Software {
    /// All of them.
    pub(crate) const ALL: [Software; 8] = [
        Software::Weft(Extras::None),
        Software::Weft(Extras::Log),
        Software::Haproxy(Extras::None),
        Software::Haproxy(Extras::Log),
        Software::Haproxy(Extras::LogAndHeaders),
        Software::Nginx(Extras::None),
        Software::Nginx(Extras::Log),
        Software::Nginx(Extras::LogAndHeaders),
    ];

    /// It writes an access log.
    pub(crate) fn logs(self) -> bool {
        let (Self::Weft(extras) | Self::Haproxy(extras) | Self::Nginx(extras)) = self;
        extras != Extras::None
    }

    /// Ports of HTTP and HTTPS.
    pub(super) fn ports(self) -> [u16; 2] {
        let (first, extras) = match self {
            Software::Weft(extras) => (1, extras),
            Software::Haproxy(extras) => (2, extras),
            Software::Nginx(extras) => (3, extras),
        };
        let port = first + 3 * extras as u16;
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
            Software::Haproxy(extras) => {
                let [port, _] = software.ports();
                let name = format!("haproxy-{port}.conf");
                let config = site.write(&name, &haproxy_config(site, software, extras))?;
                // As Weft's, its log is a file in memory. Without a log it stays empty.
                let log = site.dir().join(format!("{name}.log"));
                let (config, log) = (config.display(), log.display());
                let line = format!("exec haproxy -db -f {config} >{log}");
                ["sh", "-c", &line].map(str::to_owned).to_vec()
            }
            Software::Nginx(extras) => {
                let [port, _] = software.ports();
                let config = nginx_config(site, software, extras, routes);
                let config = site.write(&format!("nginx-{port}.conf"), &config)?;
                nginx(site.dir(), &config)
            }
        };
        let mut proxy = Proxy {
            software,
            process: site.spawn_proxy(&words)?,
            _router: None,
        };
        if let Software::Weft(_) = software {
            let (ports, logs) = (software.ports(), software.logs());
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

/// What HAProxy needs to write an access log, and the headers that Weft adds.
const LOG: &str = " log stdout format raw local0 info\n";
const LOGGED: &str = " log global\n option httplog\n";
const HEADERS: &str = " option forwardfor\n \
                       unique-id-format %{+X}o%ci:%cp_%fi:%fp_%Ts_%rt:%pid\n unique-id-header X-Request-ID\n \
                       http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]\n \
                       http-request set-header X-Forwarded-Host %[req.hdr(host)]\n \
                       http-request set-header X-Real-IP %[src]\n \
                       http-response set-header X-Request-ID %[unique-id]\n";

fn haproxy_config(site: &Site, software: Software, extras: Extras) -> String {
    let [http, https] = software.ports();
    let pem = site.certificate();
    let pem = pem.display();
    let [log, logged] = [LOG, LOGGED].map(|text| extras.part(Extras::Log, text));
    let headers = extras.part(Extras::LogAndHeaders, HEADERS);
    format!(
        "global\n nbthread 1\n maxconn 4096\n{log}\
         defaults\n mode http\n timeout connect 5s\n timeout client 60s\n timeout server 60s\n{logged}\
         frontend in\n bind :{http}\n bind :{https} ssl crt {pem} alpn h2 ssl-min-ver TLSv1.3\n{headers} \
         default_backend tasks\n\
         backend tasks\n http-reuse always\n server one 10.255.1.10:8000\n"
    )
}

/// The same for nginx. Its log is in the format that Debian chooses.
const NGINX_LOG: &str = " access_log nginx-access.log combined;\n";
const NGINX_HEADERS: &str = " proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;\n \
                             proxy_set_header X-Forwarded-Proto $scheme;\n \
                             proxy_set_header X-Forwarded-Host $host;\n \
                             proxy_set_header X-Real-IP $remote_addr;\n \
                             proxy_set_header X-Request-ID $request_id;\n \
                             add_header X-Request-ID $request_id;\n";

fn nginx_config(site: &Site, software: Software, extras: Extras, routes: usize) -> String {
    let [http, https] = software.ports();
    let pem = site.certificate();
    let pem = pem.display();
    let log = match extras {
        Extras::None => " access_log off;\n",
        Extras::Log | Extras::LogAndHeaders => NGINX_LOG,
    };
    let headers = extras.part(Extras::LogAndHeaders, NGINX_HEADERS);
    let mut config = format!(
        "daemon off;\nmaster_process off;\npid nginx-{http}.pid;\nevents {{ worker_connections 8192; }}\n\
         http {{\n{log} keepalive_requests 1000000000;\n\
         server_names_hash_max_size 65536;\n server_names_hash_bucket_size 128;\n\
         ssl_certificate {pem};\n ssl_certificate_key {pem};\n ssl_protocols TLSv1.3;\n\
         proxy_http_version 1.1;\n proxy_set_header Connection \"\";\n proxy_set_header Host $host;\n{headers}\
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
