//! Defines the exceptions that an admin can make for the users of a stack.

use crate::Name;
use crate::login::LoginScope;
use crate::name::DnsName;
use crate::spec::{HOST_GATEWAY, ImageRef, NodeAccess, SecretOrConfigName};
use serde::Serialize;
use std::fmt;
use std::str::FromStr;

/// Something that users who are limited to a stack may do only if an admin allows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(into = "String")]
pub enum Allowance {
    /// Tasks without an image, which see the node's files.
    NoImage,
    /// Publishing the ports from the first to the last, in either mode.
    Ports(u16, u16),
    /// Routes for a host name, for those below `*.NAME`, or for all (`*`); in lowercase.
    Host(String),
    /// The images at and below a path, with the cluster's logins or from a node; `None`: all.
    Images(Option<LoginScope>),
    /// Connections to the programs on a task's own node.
    HostGateway,
    /// Connections to the programs on every node.
    NodeAccess,
    /// Attaching services to the network of this name, which is not the stack's.
    Network(Name),
    /// Giving services the secret of this name, which is not the stack's.
    Secret(SecretOrConfigName),
}

impl Allowance {
    /// Checks whether it allows publishing a port.
    pub fn covers_port(&self, port: u16) -> bool {
        matches!(self, Self::Ports(first, last) if (*first..=*last).contains(&port))
    }

    /// Checks whether it allows a host name, or all names of a pattern such as `*.example.com`.
    pub fn covers_host(&self, host: &str) -> bool {
        let Self::Host(allowed) = self else {
            return false;
        };
        allowed.strip_prefix('*').map_or(host == allowed, |suffix| host.ends_with(suffix))
    }

    /// Returns the access to nodes that it allows.
    pub fn node_access(&self) -> NodeAccess {
        match self {
            Self::HostGateway => NodeAccess::Own,
            Self::NodeAccess => NodeAccess::All,
            Self::NoImage
            | Self::Ports(..)
            | Self::Host(_)
            | Self::Images(_)
            | Self::Network(_)
            | Self::Secret(_) => NodeAccess::None,
        }
    }

    /// Checks whether it allows an image.
    pub fn covers_image(&self, image: &ImageRef) -> bool {
        let Self::Images(allowed) = self else {
            return false;
        };
        allowed.as_ref().is_none_or(|path| {
            let repository = LoginScope::of_image(image);
            let rest = repository.as_str().strip_prefix(path.as_str());
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        })
    }
}

/// Error of parsing an [`Allowance`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid allowance {0:?}: expected no-image, host-gateway, node-access, port=443, \
     port=8000-8099, host=shop.example.com, host=*.example.com, network=NAME, secret=NAME or an \
     image with its registry, as in image=docker.io/library/nginx"
)]
pub struct ParseAllowanceError(String);

impl FromStr for Allowance {
    type Err = ParseAllowanceError;

    fn from_str(text: &str) -> Result<Self, ParseAllowanceError> {
        let parsed = match text.split_once('=') {
            None if text == "no-image" => Some(Self::NoImage),
            None if text == HOST_GATEWAY => Some(Self::HostGateway),
            None if text == "node-access" => Some(Self::NodeAccess),
            Some(("port", range)) => ports(range),
            Some(("host", pattern)) => {
                let name = pattern.strip_prefix("*.").unwrap_or(pattern);
                let valid = pattern == "*" || name.parse::<DnsName>().is_ok();
                valid.then(|| Self::Host(pattern.to_ascii_lowercase()))
            }
            Some(("network", name)) => name.parse().ok().map(Self::Network),
            Some(("secret", name)) => name.parse().ok().map(Self::Secret),
            Some(("image", "*")) => Some(Self::Images(None)),
            Some(("image", path)) => {
                let path = path.strip_suffix("/*").unwrap_or(path);
                // Otherwise `nginx` would be taken for a registry, and allow nothing.
                let registry = path.split('/').next().unwrap_or_default();
                let is_registry = registry.contains(['.', ':']) || registry == "localhost";
                path.parse().ok().filter(|_| is_registry).map(Some).map(Self::Images)
            }
            Some(_) | None => None,
        };
        parsed.ok_or_else(|| ParseAllowanceError(text.chars().take(80).collect()))
    }
}

fn ports(range: &str) -> Option<Allowance> {
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    let (first, last) = (first.parse().ok()?, last.parse().ok()?);
    (1..=last).contains(&first).then_some(Allowance::Ports(first, last))
}

impl fmt::Display for Allowance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoImage => f.write_str("no-image"),
            Self::HostGateway => f.write_str(HOST_GATEWAY),
            Self::NodeAccess => f.write_str("node-access"),
            Self::Ports(first, last) if first == last => write!(f, "port={first}"),
            Self::Ports(first, last) => write!(f, "port={first}-{last}"),
            Self::Host(pattern) => write!(f, "host={pattern}"),
            Self::Network(name) => write!(f, "network={name}"),
            Self::Secret(name) => write!(f, "secret={name}"),
            Self::Images(None) => f.write_str("image=*"),
            Self::Images(Some(path)) => write!(f, "image={path}"),
        }
    }
}

impl From<Allowance> for String {
    fn from(allowance: Allowance) -> String {
        allowance.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowance(text: &str) -> Allowance {
        text.parse().unwrap()
    }

    #[test]
    fn an_allowance_is_stored_as_it_is_written() {
        let all = "no-image port=443 port=80-90 host=* host=*.a.test image=* image=r.test:5000/a";
        for text in all.split(' ').chain(["host-gateway", "node-access", "network=a", "secret=a.b"])
        {
            assert_eq!(allowance(text).to_string(), text);
        }
        for text in [
            "",
            "image",
            "image=nginx",
            "image=team/app",
            "port=0",
            "port=9-8",
            "port=65536",
            "host=",
            "host=*a.test",
            "network=*",
            "secret=",
        ] {
            assert!(text.parse::<Allowance>().is_err(), "{text}");
        }
    }

    #[test]
    fn an_allowance_does_not_cover_names_that_only_look_alike() {
        let hosts = allowance("host=*.Shop.test");
        assert!(hosts.covers_host("a.shop.test") && hosts.covers_host("*.a.shop.test"));
        for other in ["myshop.test", "shop.test", "*.test", "*"] {
            assert!(!hosts.covers_host(other), "{other}");
        }
        let images = allowance("image=r.test/team/*");
        assert!(images.covers_image(&"r.test/team/app:1".parse().unwrap()));
        assert!(!images.covers_image(&"r.test/team2/app:1".parse().unwrap()));
    }
}
