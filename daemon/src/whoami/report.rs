//! Builds the report about a request. Pure.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;

use ::http::Request;
use serde::Serialize;

/// Identity of the task, from its environment.
#[derive(Clone, Debug, Default, Serialize, clap::Args)]
pub(crate) struct Identity {
    /// Name of the service this task belongs to
    #[arg(long, env = "WEFT_SERVICE_NAME", hide = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) service_name: Option<String>,
    /// Name of the task
    #[arg(long, env = "WEFT_TASK_NAME", hide = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) task_name: Option<String>,
    /// ID of the task
    #[arg(long, env = "WEFT_TASK_ID", hide = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) task_id: Option<String>,
    /// Name of the node that runs the task
    #[arg(long, env = "WEFT_NODE_NAME", hide = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node_name: Option<String>,
}

/// Report about a request. `Display` is the plain-text version.
#[derive(Debug, Serialize)]
pub(super) struct Report<'a> {
    pub(super) hostname: String,
    #[serde(flatten)]
    pub(super) identity: &'a Identity,
    /// Client address as this host sees it; behind a proxy or NAT, that is the proxy's or gateway's
    /// address.
    pub(super) client: SocketAddr,
    /// Local address and port of the connection.
    pub(super) local: SocketAddr,
    pub(super) request: String,
    /// Values by lower-case name; repeated headers have several.
    pub(super) headers: BTreeMap<String, Vec<String>>,
}

impl<'a> Report<'a> {
    pub(super) fn new<B>(
        hostname: String,
        identity: &'a Identity,
        client: SocketAddr,
        local: SocketAddr,
        request: &Request<B>,
    ) -> Self {
        let mut headers: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, value) in request.headers() {
            let value = String::from_utf8_lossy(value.as_bytes()).into_owned();
            headers.entry(name.to_string()).or_default().push(value);
        }
        let request = format!("{} {} {:?}", request.method(), request.uri(), request.version());
        let (client, local) = (canonical(client), canonical(local));
        Self { hostname, identity, client, local, request, headers }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Identity { service_name, task_name, task_id, node_name } = self;
        let messages = [
            ("service", service_name),
            ("task", task_name),
            ("task id", task_id),
            ("node", node_name),
        ];
        for (label, value) in messages {
            if let Some(value) = value {
                writeln!(f, "{label}: {value}")?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "hostname: {}", self.hostname)?;
        write!(f, "{}", self.identity)?;
        writeln!(f, "client: {}", self.client)?;
        writeln!(f, "local: {}", self.local)?;
        writeln!(f, "\n{}", self.request)?;
        for (name, values) in &self.headers {
            for value in values {
                writeln!(f, "{name}: {value}")?;
            }
        }
        Ok(())
    }
}

/// Converts IPv4-mapped addresses of dual-stack sockets to IPv4.
pub(super) fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}
