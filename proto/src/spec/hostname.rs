//! Validates the host name of a task, which may be a template.

use crate::name::DnsName;
use crate::object::HOSTNAME_MAX;
use crate::template::{Template, TemplateContext};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Host name of a task: a DNS name, or a template that the node expands, like
/// `{{.Node.Hostname}}-{{.Task.Slot}}`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Hostname(String);

/// Error of parsing a host name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ParseHostnameError(String);

impl Hostname {
    /// The host name or template, as written.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Hostname {
    type Err = ParseHostnameError;

    fn from_str(text: &str) -> Result<Self, ParseHostnameError> {
        let problem = if text.contains("{{") {
            Template::parse(text, TemplateContext::Name).err().map(|error| error.to_string())
        } else if text.len() > HOSTNAME_MAX {
            Some(format!(
                "invalid host name: expected at most {HOSTNAME_MAX} characters, found {}",
                text.len()
            ))
        } else {
            text.parse::<DnsName>().err().map(|error| error.to_string())
        };
        match problem {
            None => Ok(Hostname(text.to_owned())),
            Some(problem) => Err(ParseHostnameError(problem)),
        }
    }
}

impl TryFrom<String> for Hostname {
    type Error = ParseHostnameError;
    fn try_from(text: String) -> Result<Self, ParseHostnameError> {
        text.parse()
    }
}

impl From<Hostname> for String {
    fn from(hostname: Hostname) -> String {
        hostname.0
    }
}

impl fmt::Display for Hostname {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for Hostname {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_name_is_a_name_or_has_placeholders() {
        let long = ["a"; 32].join(".");
        for good in ["web", "mail.example.com", &long, "{{.Node.Hostname}}-{{.Task.Slot}}"] {
            assert_eq!(good.parse::<Hostname>().unwrap().as_str(), good);
        }
        let longer = ["a"; 33].join(".");
        for bad in ["", "a..b", "a b", &longer, "{{.Nope}}", "{{secret \"x\"}}"] {
            assert!(bad.parse::<Hostname>().is_err(), "{bad}");
        }
    }
}
