//! Maps Traefik's entry points to the router's ports.

use crate::condition::Condition;
use crate::context::{Context, EntryPoint};
use crate::labels::keys::{Keys, Report, is_misspelling};
use crate::labels::values;
use crate::labels::values::Parsed;
use crate::route::Scheme;
use ipnet::IpNet;

/// The usual names of the entry point on port 80. A similar name, like `web-internal`, is how
/// people keep a service private.
const HTTP: &[&str] = &["web", "http", "insecure", "webinsecure", "web-insecure"];
/// The usual names of the entry point on port 443.
const HTTPS: &[&str] =
    &["websecure", "https", "secure", "web-secure", "web_secure", "websecured", "web-secured"];

/// The entry points that a router lists.
#[derive(Debug, Default)]
pub(crate) struct EntryPoints {
    /// Those that are the router's ports, with the networks of their clients; empty: all.
    ports: Vec<(Scheme, Vec<IpNet>)>,
    /// Those that are neither usual nor mapped.
    unknown: Vec<String>,
}

/// Where requests come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Source {
    /// The port; `None`: both.
    pub(crate) scheme: Option<Scheme>,
    /// The condition for clients; `None`: all.
    pub(crate) clients: Option<Condition>,
}

fn find(name: &str, context: &Context) -> Option<EntryPoint> {
    let name = name.to_ascii_lowercase();
    let usual = |names: &[&str], scheme| {
        names.contains(&name.as_str()).then(|| EntryPoint::Port { scheme, clients: Vec::new() })
    };
    (context.entry_points.get(&name).cloned())
        .or_else(|| usual(HTTP, Scheme::Http))
        .or_else(|| usual(HTTPS, Scheme::Https))
}

fn unknown(name: &str) -> String {
    format!(
        "unknown entry point {name}: map it with \"weft cluster update --http-entrypoint-add \
         {name}=http|https|off\""
    )
}

/// Returns the scheme of the entry point that a redirect leads to.
pub(crate) fn scheme(name: &str, context: &Context) -> Parsed<Scheme> {
    match find(name, context) {
        Some(EntryPoint::Port { scheme, .. }) => Ok(scheme),
        Some(EntryPoint::Off) => Err("expected an entry point that is not off".to_owned()),
        None => Err(unknown(name)),
    }
}

/// Checks that a TCP router is on the HTTPS port, and reports it otherwise.
pub(crate) fn check_connections(keys: &Keys<'_>, context: &Context, report: &Report) {
    let key = "entrypoints";
    let Some(listed) = EntryPoints::read(keys, key, context) else {
        return;
    };
    match listed.clients(Scheme::Https) {
        Some(clients) if clients.is_empty() => {
            listed.problem().into_iter().for_each(|text| report.warn(keys.name(key), text));
        }
        Some(_) => keys.reject(key, "expected an entry point for all clients, as TCP routers have"),
        None if listed.is_off() => report.discard(),
        None => {
            let plain = || "expected websecure: there is no TLS on port 80".to_owned();
            keys.reject(key, listed.problem().unwrap_or_else(plain));
        }
    }
}

impl EntryPoints {
    /// Parses a list of names; `None` if there is none, which stands for all entry points.
    pub(crate) fn read(keys: &Keys<'_>, key: &str, context: &Context) -> Option<Self> {
        let mut names = values::list(keys.get(key)?.value).peekable();
        names.peek()?;
        let mut listed = Self::default();
        for name in names {
            match find(name, context) {
                Some(EntryPoint::Port { scheme, clients }) => listed.ports.push((scheme, clients)),
                Some(EntryPoint::Off) => {}
                None => listed.unknown.push(name.to_owned()),
            }
        }
        Some(listed)
    }

    /// Checks whether all of them are ports that the router does not serve.
    pub(crate) fn is_off(&self) -> bool {
        self.ports.is_empty() && self.unknown.is_empty()
    }

    /// Checks whether one of them is a port of the router.
    pub(crate) fn has_port(&self) -> bool {
        !self.ports.is_empty()
    }

    /// Describes the first unknown one.
    pub(crate) fn problem(&self) -> Option<String> {
        self.unknown.first().map(|name| unknown(name))
    }

    /// Checks whether an unknown one is a usual name with a typo.
    pub(crate) fn has_misspelling(&self) -> bool {
        let is_typo = |name: &String| HTTP.iter().chain(HTTPS).any(|it| is_misspelling(name, it));
        self.unknown.iter().any(is_typo)
    }

    /// Returns the requests that come through the known ones, on these ports.
    pub(crate) fn served(&self, schemes: &[Scheme]) -> Vec<Source> {
        let sources = sources(schemes, |scheme| {
            let clients = self.clients(scheme)?;
            Some((!clients.is_empty()).then_some(Condition::Clients(clients)))
        });
        match sources.as_slice() {
            [one, other] if one.clients == other.clients => {
                vec![Source { scheme: None, clients: one.clients.clone() }]
            }
            _ => sources,
        }
    }

    /// Returns the other requests on these ports, if they may come through an unknown one.
    pub(crate) fn refused(&self, schemes: &[Scheme]) -> Vec<Source> {
        sources(schemes, |scheme| match self.clients(scheme) {
            _ if self.unknown.is_empty() => None,
            None => Some(None),
            Some(clients) if clients.is_empty() => None,
            Some(clients) => Some(Some(Condition::Not(Box::new(Condition::Clients(clients))))),
        })
    }

    /// Returns the clients that reach a port, which is empty for all; `None` if it is not listed.
    fn clients(&self, scheme: Scheme) -> Option<Vec<IpNet>> {
        let lists = self.ports.iter().filter(|(port, _)| *port == scheme);
        lists.map(|(_, clients)| clients.clone()).reduce(|one, other| {
            if one.is_empty() || other.is_empty() { Vec::new() } else { [one, other].concat() }
        })
    }
}

/// Lists the ports for which `clients` returns something.
fn sources(
    schemes: &[Scheme],
    clients: impl Fn(Scheme) -> Option<Option<Condition>>,
) -> Vec<Source> {
    let source =
        |scheme: &Scheme| Some(Source { scheme: Some(*scheme), clients: clients(*scheme)? });
    schemes.iter().filter_map(source).collect()
}
