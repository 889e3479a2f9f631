//! Parses the credentials of a DNS provider. They have the names of lego's environment variables,
//! which users of Traefik already have in a file.

use std::collections::BTreeMap;
use weft_core::public_dns::provider::DnsError;
use weft_proto::object::Data;
use zeroize::Zeroizing;

/// Values by name.
pub(super) struct Credentials(BTreeMap<String, Zeroizing<String>>);

impl Credentials {
    /// Parses lines of `KEY=VALUE`. Errors do not repeat them.
    pub(super) fn parse(data: &Data) -> Result<Self, DnsError> {
        let text = std::str::from_utf8(data.bytes())
            .map_err(|_| DnsError::new("the credentials are not text".to_owned()))?;
        let mut values = BTreeMap::new();
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let is_name = |key: &str| {
                !key.is_empty() && key.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
            };
            let (key, value) = line
                .trim_start_matches("export ")
                .split_once('=')
                .filter(|(key, value)| is_name(key) && !value.contains('\0'))
                .ok_or_else(|| {
                    DnsError::new(format!("line {number} of the credentials is not KEY=VALUE"))
                })?;
            let unquoted =
                ['"', '\''].iter().find_map(|q| value.strip_prefix(*q)?.strip_suffix(*q));
            values.insert(key.to_owned(), Zeroizing::new(unquoted.unwrap_or(value).to_owned()));
        }
        Ok(Self(values))
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(|value| value.as_str()).filter(|value| !value.is_empty())
    }

    pub(super) fn required(&self, key: &str) -> Result<&str, DnsError> {
        self.get(key).ok_or_else(|| DnsError::new(format!("the credentials lack a line {key}=...")))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }
}
