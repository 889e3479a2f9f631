//! `weft explain`.

use crate::cli_context::CliContext;
use crate::command::route;
use crate::output;
use crate::output::Format;
use crate::render::explain as render;
use anyhow::anyhow;
use clap::Args;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::process::ExitCode;
use std::str::FromStr;
use weft_client::RequestError;
use weft_proto::wire;

/// Options of `weft explain`.
#[derive(Debug, Args)]
#[command(
    override_usage = "weft explain [OPTIONS] <TASK> <NAME[:PORT]>\n       \
                      weft explain [OPTIONS] <NODE:PORT[/udp|/sctp]>\n       \
                      weft explain [OPTIONS] <URL>",
    after_help = "From a task: the task's node resolves the name as the task would, checks the kernel's \
         network configuration, and tries to connect from the task to each backend. From outside: \
         the node checks its kernel and tries to connect to the backends of the published port, \
         and their nodes check the rest of the path. For a URL, see \"weft route explain\". Exits \
         with status 1 if a broken hop is found.\n\nExamples:\n  weft explain web.1 db:5432\n  \
         weft explain node1:8080"
)]
pub(crate) struct ExplainArgs {
    /// Source task (name or ID, e.g. web.1), or a node's name or address with a published port
    /// (e.g. node1:8080 or node1:53/udp)
    #[arg(value_name = "TASK|NODE:PORT")]
    from: String,
    /// Destination as seen from the task: a service, task or address, with an optional TCP port
    #[arg(value_name = "NAME[:PORT]")]
    to: Option<Destination>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// Name or address, with an optional port.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Destination {
    name: String,
    port: Option<u16>,
}

impl FromStr for Destination {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(to) = text.parse::<SocketAddr>() {
            let (name, port) = (to.ip().to_string(), Some(to.port()));
            return Ok(Destination { name, port });
        }
        let (name, port) = match text.rsplit_once(':') {
            // Colons of an IPv6 address are not a port separator.
            Some((name, port)) if text.parse::<IpAddr>().is_err() => (name, Some(port)),
            Some(_) | None => (text, None),
        };
        let number = |port: &str| port.parse().ok().filter(|port| *port != 0);
        let port = port.map(|port| number(port).ok_or_else(|| format!("invalid port {port:?}")));
        if name.is_empty() {
            return Err("expected NAME or NAME:PORT".to_owned());
        }
        Ok(Destination { name: name.to_owned(), port: port.transpose()? })
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => write!(f, "{}:{port}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// Parses `NODE:PORT[/PROTOCOL]`.
fn parse_published_port(text: &str) -> Result<wire::ExplainPortRequest, String> {
    let (to, protocol) = match text.rsplit_once('/') {
        None | Some((_, "tcp")) => (text.trim_end_matches("/tcp"), wire::Protocol::Tcp),
        Some((to, "udp")) => (to, wire::Protocol::Udp),
        Some((to, "sctp")) => (to, wire::Protocol::Sctp),
        Some((_, other)) => {
            return Err(format!("unknown protocol {other:?}, expected tcp, udp or sctp"));
        }
    };
    let Destination { name, port } = to.parse()?;
    let port = port.ok_or(
        "expected NODE:PORT, or a task and its destination, e.g. weft explain web.1 db:5432",
    )?;
    Ok(wire::ExplainPortRequest { node: name, protocol: protocol.into(), port: port.into() })
}

pub(super) async fn run(context: &CliContext, args: &ExplainArgs) -> anyhow::Result<ExitCode> {
    if args.to.is_none() && args.from.contains("://") {
        return route::explain_url(context, &args.from, args.format).await;
    }
    let (response, to) = match &args.to {
        Some(to) => {
            let request = wire::ExplainRequest {
                task: args.from.clone(),
                name: to.name.clone(),
                port: to.port.map(u32::from).unwrap_or_default(),
            };
            let mut control = context.connect().await?.control();
            (control.explain(request).await, to.to_string())
        }
        None => {
            let request = parse_published_port(&args.from)
                .map_err(|reason| anyhow!("invalid published port {:?}: {reason}", args.from))?;
            let mut control = context.connect().await?.control();
            (control.explain_port(request).await, args.from.clone())
        }
    };
    let response = response.map_err(RequestError::from)?;
    let explained = render::explained(response.into_inner(), to);
    match args.format {
        Format::Json => output::json(&explained)?,
        Format::Table => output::text(&render::text(&explained))?,
    }
    Ok(match explained.broken {
        Some(_) => ExitCode::FAILURE,
        None => ExitCode::SUCCESS,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_is_optional_for_a_destination_and_required_from_outside() {
        for (text, name, port) in [
            ("web", "web", None),
            ("web.2:80", "web.2", Some(80)),
            ("10.0.1.8:80", "10.0.1.8", Some(80)),
            ("fd00::8", "fd00::8", None),
            ("[fd00::8]:80", "fd00::8", Some(80)),
        ] {
            let name = name.to_owned();
            assert_eq!(text.parse(), Ok(Destination { name, port }), "{text}");
        }
        for (text, node, port, protocol) in [
            ("n1:8080", "n1", 8080, wire::Protocol::Tcp),
            ("n1:8080/tcp", "n1", 8080, wire::Protocol::Tcp),
            ("n1:9899/sctp", "n1", 9899, wire::Protocol::Sctp),
            ("192.0.2.1:53/udp", "192.0.2.1", 53, wire::Protocol::Udp),
            ("[2001:db8::1]:53/udp", "2001:db8::1", 53, wire::Protocol::Udp),
        ] {
            let asked = parse_published_port(text).unwrap();
            assert_eq!((asked.node.as_str(), asked.port), (node, port), "{text}");
            assert_eq!(asked.protocol(), protocol, "{text}");
        }
        for wrong in ["n1", "web.1", "n1:8080/dccp", "2001:db8::1"] {
            assert!(parse_published_port(wrong).is_err(), "{wrong}");
        }
        for wrong in ["", ":80", "web:", "web:http", "web:0", "web:70000"] {
            assert!(wrong.parse::<Destination>().is_err(), "{wrong}");
        }
    }
}
