//! Parses the address of a machine for `ssh`.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;

/// A machine to log in to: `[ssh://][USER@]HOST[:PORT]`. The host may be an alias from the user's
/// SSH configuration, which also supplies the parts that are omitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Destination {
    user: Option<String>,
    host: String,
    port: Option<u16>,
}

/// Text that is not a [`Destination`].
#[derive(Debug, thiserror::Error)]
#[error("expected [ssh://][USER@]HOST[:PORT], e.g. root@192.0.2.1")]
pub struct InvalidDestination;

impl Destination {
    /// Returns the host name, alias or IP address.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Formats it with the scheme `ssh://`.
    pub fn url(&self) -> String {
        format!("ssh://{self}")
    }

    /// Returns the arguments that select it for `ssh`. They end its options.
    pub(super) fn args(&self) -> Vec<String> {
        let user = self.user.iter().flat_map(|user| ["-l".to_owned(), user.clone()]);
        let port = self.port.iter().flat_map(|port| ["-p".to_owned(), port.to_string()]);
        user.chain(port).chain(["--".to_owned(), self.host.clone()]).collect()
    }
}

/// `ssh` passes names on to the shell of a `ProxyCommand`, so they must mean nothing to a shell.
fn is_name(text: &str, also: &str) -> bool {
    let is_allowed = |c: char| c.is_alphanumeric() || "._-".contains(c) || also.contains(c);
    !text.is_empty() && !text.starts_with('-') && text.chars().all(is_allowed)
}

impl FromStr for Destination {
    type Err = InvalidDestination;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.strip_prefix("ssh://").map_or(text, |rest| rest.trim_end_matches('/'));
        let (user, rest) =
            text.rsplit_once('@').map_or((None, text), |(user, rest)| (Some(user), rest));
        let is_ipv6 = |host: &str| host.parse::<Ipv6Addr>().is_ok();
        let (host, port) = match rest.rsplit_once(':') {
            Some((host, port)) if !is_ipv6(rest) && !rest.ends_with(']') => (host, Some(port)),
            Some(_) | None => (rest, None),
        };
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        if !(is_name(host, "") || is_ipv6(host)) || user.is_some_and(|user| !is_name(user, "@+")) {
            return Err(InvalidDestination);
        }
        let parse_port = |port: &str| port.parse().ok().filter(|port| *port != 0);
        Ok(Destination {
            user: user.map(str::to_owned),
            host: host.to_owned(),
            port: port.map(|port| parse_port(port).ok_or(InvalidDestination)).transpose()?,
        })
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(user) = &self.user {
            write!(f, "{user}@")?;
        }
        if self.host.contains(':') {
            write!(f, "[{}]", self.host)?;
        } else {
            f.write_str(&self.host)?;
        }
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

impl TryFrom<String> for Destination {
    type Error = InvalidDestination;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Destination> for String {
    fn from(destination: Destination) -> Self {
        destination.url()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_destination_has_an_optional_scheme_user_and_port() {
        for (text, args) in [
            ("web1", "-- web1"),
            ("root@192.0.2.1", "-l root -- 192.0.2.1"),
            ("ssh://ada@corp.test@a.test:2222/", "-l ada@corp.test -p 2222 -- a.test"),
            ("root@2001:db8::1", "-l root -- 2001:db8::1"),
            ("[2001:db8::1]:22", "-p 22 -- 2001:db8::1"),
        ] {
            let destination: Destination = text.parse().unwrap();
            assert_eq!(destination.args().join(" "), args);
            assert_eq!(destination.url().parse::<Destination>().unwrap(), destination);
        }
    }

    #[test]
    fn options_and_shell_syntax_are_not_destinations() {
        for text in ["", "-v", "-l@a", "root@-a", "a b", "a;b", "$x@a", "@a", "a:0", "tcp://a"] {
            assert!(text.parse::<Destination>().is_err(), "{text}");
        }
    }
}
