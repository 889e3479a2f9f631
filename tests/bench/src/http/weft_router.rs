//! Sends routes to a router, as the daemon does.

use crate::http::Site;
use crate::http::proxy::host;
use crate::http::site::SERVER;
use anyhow::{Context, ensure};
use prost::Message;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use weft_proto::assignment::{
    Assignment, Assignments, HttpBackend, HttpRouterRecord, HttpSecret, HttpServiceRecord,
    SecretOrConfigRecord,
};
use weft_proto::object::Data;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::{SecretOrConfigId, ServiceId, TaskId, wire};
use weft_rig::poll;
use weft_tests::TIMEOUT;

const SECRET: &str = "cert";

/// The connection, without which the router would wait for the next daemon.
pub(super) struct WeftRouter(UnixStream);

impl WeftRouter {
    /// Sends the routes, and waits until the router has applied them.
    pub(super) fn configure(
        site: &Site,
        dir: &Path,
        [port, tls_port]: [u16; 2],
        access_log: bool,
        routes: usize,
    ) -> anyhow::Result<WeftRouter> {
        let settings = HttpRouterRecord {
            port,
            tls_port,
            service_cluster: None,
            trusted_proxies: Vec::new(),
            challenges: Vec::new(),
            access_log,
        };
        let socket = dir.join("control.sock");
        let stream = poll::until(TIMEOUT, || UnixStream::connect(&socket).ok());
        let mut router = WeftRouter(stream.context("the router does not start")?);
        let snapshot = wire::Assignments::from(&assignments(site, settings, routes)?);
        let bytes = snapshot.encode_length_delimited_to_vec();
        router.0.write_all(&bytes)?;
        let report = router.report()?;
        let failed = report.ports.iter().find(|port| !port.error.is_empty());
        ensure!(failed.is_none(), "the router has no port: {failed:?}");
        ensure!(report.problems.is_empty(), "{:?}", report.problems);
        Ok(router)
    }

    fn report(&mut self) -> anyhow::Result<wire::RouterReport> {
        let mut length = Vec::new();
        loop {
            let mut byte = [0];
            self.0.read_exact(&mut byte)?;
            length.extend(byte);
            if byte[0] & 0x80 == 0 {
                break;
            }
        }
        let mut message = vec![0; prost::decode_length_delimiter(length.as_slice())?];
        self.0.read_exact(&mut message)?;
        Ok(wire::RouterReport::decode(message.as_slice())?)
    }
}

fn assignments(
    site: &Site,
    settings: HttpRouterRecord,
    routes: usize,
) -> anyhow::Result<Assignments> {
    let secret = SecretOrConfigRecord {
        kind: SecretOrConfigKind::Secret,
        id: SecretOrConfigId::from_entropy(1),
        version: 1,
        name: SECRET.parse()?,
        template: false,
        data: Data::new(fs::read(site.certificate())?),
    };
    let mut upserts =
        vec![Assignment::HttpRouter(settings), Assignment::SecretOrConfig(secret.clone())];
    for number in 0..routes {
        let id = u128::try_from(number)? + 1;
        let label = |key: &str, value: &str| (format!("weft.http.{key}"), value.to_owned());
        let (addr, port) = SERVER;
        let mut labels = vec![label("host", &host(number)), label("port", &port.to_string())];
        let mut secrets = Vec::new();
        // The certificate is for the first name only.
        if number == 0 {
            labels.extend([label("tls", SECRET), label("https-only", "false")]);
            secrets.push(HttpSecret {
                name: SECRET.to_owned(),
                id: secret.id,
                version: secret.version,
            });
        } else {
            labels.push(label("tls", "off"));
        }
        upserts.push(Assignment::HttpService(HttpServiceRecord {
            service: ServiceId::from_entropy(id),
            name: format!("s{number}").parse()?,
            labels: labels.into_iter().collect(),
            ports: Vec::new(),
            called_ports: Vec::new(),
            stopped: false,
            context: Default::default(),
            backends: vec![HttpBackend {
                moved: None,
                task: TaskId::from_entropy(id),
                name: format!("s{number}.1"),
                addr,
            }],
            secrets,
            prefer: None,
        }));
    }
    Ok(Assignments {
        revision: 1,
        snapshot: true,
        upserts,
        removals: Vec::new(),
        receipt: Vec::new(),
        managers: Vec::new(),
    })
}
