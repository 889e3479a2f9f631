//! Defines what the meaning of a service's labels depends on besides the labels themselves.

use crate::https::HttpsSettings;
use crate::route::Scheme;
use ipnet::IpNet;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// Stands for the port of an image that no node has reported yet, in routes that are only checked.
pub const PLACEHOLDER_PORT: u16 = u16::MAX;

const NEEDS_ENABLE: &str = "traefik.needs-enable";

/// What a service's labels may refer to. Managers compute it and send it along with the labels, so
/// that a router parses each service on its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    /// The ports of the tasks that a route without a port can mean.
    pub ports: Vec<u16>,
    /// The cluster's settings for HTTPS.
    pub https: HttpsSettings,
    /// Whose service it is.
    pub owner: Owner,
    /// Traefik's labels define routes only beside `traefik.enable=true`. Managers say so of all services
    /// but those that were published without it.
    pub needs_traefik_enable: bool,
    /// The entry points that an administrator has mapped, by lowercase name.
    pub entry_points: BTreeMap<String, EntryPoint>,
    /// The middlewares that the service uses but does not define, by lowercase `NAME@PROVIDER.KEY`,
    /// such as `auth@file.basicauth.users`.
    pub middlewares: BTreeMap<String, String>,
    /// The services that its forward authentication calls: their IDs, by the lowercase host name in
    /// the address.
    pub services: BTreeMap<String, String>,
}

/// Whose route it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owner {
    /// The stack of its service.
    pub stack: Option<String>,
    /// Users who are limited to that stack can write it. Its patterns never take a request for a
    /// host name that a route of another stack names.
    pub confined: bool,
}

/// What an entry point of Traefik corresponds to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryPoint {
    /// One of the router's ports.
    Port {
        /// Which one.
        scheme: Scheme,
        /// The networks of the clients that can reach the entry point; empty: all.
        clients: Vec<IpNet>,
    },
    /// A port that the router does not serve.
    Off,
}

/// The text is not an [`EntryPoint`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected http, https or off, optionally with client networks as in https:10.0.0.0/8")]
pub struct EntryPointError;

impl Context {
    /// The context of a service with these ports, in a cluster without settings.
    pub fn with_ports(ports: &[u16]) -> Self {
        Self { ports: ports.to_vec(), ..Self::default() }
    }

    /// Encodes everything but the ports, which routers of all releases receive separately.
    pub fn encode(&self) -> BTreeMap<String, String> {
        let Self {
            ports: _,
            https,
            owner,
            needs_traefik_enable,
            entry_points,
            middlewares,
            services,
        } = self;
        let mut pairs = BTreeMap::new();
        pairs.extend(https.encode());
        pairs.extend(owner.stack.clone().map(|stack| ("stack".to_owned(), stack)));
        pairs.extend(owner.confined.then(|| ("confined".to_owned(), String::new())));
        pairs.extend(needs_traefik_enable.then(|| (NEEDS_ENABLE.to_owned(), String::new())));
        for (name, entry_point) in entry_points {
            pairs.insert(format!("entrypoint.{name}"), entry_point.to_string());
        }
        for (key, value) in middlewares {
            pairs.insert(format!("middleware.{key}"), value.clone());
        }
        for (host, id) in services {
            pairs.insert(format!("service.{host}"), id.clone());
        }
        pairs
    }

    /// Reverses [`Context::encode`]. Skips what a later release has added: a route that depends on
    /// it then refers to something unknown, and is refused.
    pub fn decode(ports: &[u16], pairs: &BTreeMap<String, String>) -> Self {
        let below = |prefix: &'static str| {
            pairs.iter().filter_map(move |(key, value)| {
                Some((key.strip_prefix(prefix)?.to_owned(), value.clone()))
            })
        };
        Self {
            ports: ports.to_vec(),
            https: HttpsSettings::decode(pairs),
            owner: Owner {
                stack: pairs.get("stack").cloned(),
                confined: pairs.contains_key("confined"),
            },
            needs_traefik_enable: pairs.contains_key(NEEDS_ENABLE),
            entry_points: below("entrypoint.")
                .filter_map(|(name, value)| Some((name, value.parse().ok()?)))
                .collect(),
            middlewares: below("middleware.").collect(),
            services: below("service.").collect(),
        }
    }
}

impl FromStr for EntryPoint {
    type Err = EntryPointError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (kind, clients) = match text.split_once(':') {
            Some((kind, list)) => (kind, list.split(',').map(|net| net.trim().parse()).collect()),
            None => (text, Ok(Vec::new())),
        };
        let clients: Vec<IpNet> = clients.map_err(|_| EntryPointError)?;
        match kind {
            "http" => Ok(Self::Port { scheme: Scheme::Http, clients }),
            "https" => Ok(Self::Port { scheme: Scheme::Https, clients }),
            "off" if clients.is_empty() => Ok(Self::Off),
            _ => Err(EntryPointError),
        }
    }
}

impl fmt::Display for EntryPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::Port { scheme, clients } = self else {
            return f.write_str("off");
        };
        f.write_str(match scheme {
            Scheme::Http => "http",
            Scheme::Https => "https",
        })?;
        for (at, net) in clients.iter().enumerate() {
            write!(f, "{}{net}", if at == 0 { ':' } else { ',' })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_router_gets_the_context_that_the_manager_had() {
        let entry_point = |name: &str, text: &str| (name.to_owned(), text.parse().unwrap());
        let context = Context {
            ports: vec![80, 8080],
            https: HttpsSettings {
                certificate: Some(crate::DefaultCertificate::Secret),
                redirect: true,
                wildcards: true,
            },
            owner: Owner { stack: Some("shop".into()), confined: true },
            needs_traefik_enable: true,
            entry_points: [
                entry_point("public", "http"),
                entry_point("lan", "https:10.0.0.0/8,fd00::/8"),
                entry_point("metrics", "off"),
            ]
            .into(),
            middlewares: [("auth@file.basicauth.users".into(), "a:b".into())].into(),
            services: [("authelia".into(), "700rhyzitif8n1vfunozady0y".into())].into(),
        };
        assert_eq!(Context::decode(&context.ports, &context.encode()), context);
        assert_eq!(Context::default().encode(), BTreeMap::new());
    }

    #[test]
    fn an_entry_point_with_a_mistyped_network_is_not_open_to_all() {
        for text in ["https:", "https:10.0.0.0/33", "http:lan", "off:10.0.0.0/8", "web", ""] {
            assert_eq!(text.parse::<EntryPoint>(), Err(EntryPointError), "{text}");
        }
    }
}
