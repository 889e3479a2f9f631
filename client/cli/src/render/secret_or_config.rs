//! Formats secrets and configs.

use crate::render::{table, time};
use serde::Serialize;
use std::collections::BTreeMap;
use weft_proto::object::SecretOrConfig;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::time::Timestamp;
use weft_proto::{Hex, SecretOrConfigId};

/// Secret or config in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct SecretOrConfigRow {
    pub(crate) id: SecretOrConfigId,
    pub(crate) name: String,
    /// Version of the data, starting at 1.
    pub(crate) version: u64,
    /// In milliseconds of Unix time.
    pub(crate) created_at: Timestamp,
    /// Time of the latest data, in milliseconds of Unix time.
    pub(crate) data_at: Timestamp,
    pub(crate) template: bool,
    pub(crate) labels: BTreeMap<String, String>,
    /// Names of services.
    pub(crate) used_by: Vec<String>,
    /// Show the ID in full.
    #[serde(skip)]
    pub(crate) whole: bool,
}

/// Secret or config with all details. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct SecretOrConfigDetails {
    #[serde(flatten)]
    row: SecretOrConfigRow,
    kind: SecretOrConfigKind,
    /// Stored versions: the latest, and those that tasks or a rollback may still use.
    versions: Vec<u64>,
    /// Data of a config, if it is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<String>,
    /// Data of a binary config, in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    data_hex: Option<String>,
}

/// Converts secrets or configs to rows, by name.
pub(crate) fn rows(found: &[(SecretOrConfig, Vec<String>)]) -> Vec<SecretOrConfigRow> {
    let mut rows: Vec<SecretOrConfigRow> = found.iter().map(row).collect();
    rows.sort_by(|a, b| a.name.cmp(&b.name));
    rows
}

fn row((secret_or_config, used_by): &(SecretOrConfig, Vec<String>)) -> SecretOrConfigRow {
    let present = secret_or_config.versions.values().next_back();
    SecretOrConfigRow {
        id: secret_or_config.id,
        name: secret_or_config.spec.name.to_string(),
        version: secret_or_config.current(),
        created_at: secret_or_config.meta.created_at,
        data_at: present.map(|present| present.at).unwrap_or_default(),
        template: secret_or_config.spec.template,
        labels: secret_or_config.spec.labels.clone(),
        used_by: used_by.clone(),
        whole: false,
    }
}

/// Formats the table.
pub(crate) fn table(rows: &[SecretOrConfigRow]) -> String {
    let header = ["ID", "NAME", "VERSION", "CREATED", "UPDATED", "USED BY"];
    let line = |row: &SecretOrConfigRow| {
        [
            table::id(row.id.as_str(), row.whole),
            row.name.clone(),
            row.version.to_string(),
            time::rfc3339(row.created_at),
            time::rfc3339(row.data_at),
            row.used_by.join(", "),
        ]
    };
    table::table(header, rows.iter().map(line))
}

/// Converts a secret or config with all details.
pub(crate) fn details(found: &(SecretOrConfig, Vec<String>)) -> SecretOrConfigDetails {
    let secret_or_config = &found.0;
    let bytes = match secret_or_config.kind {
        SecretOrConfigKind::Secret => None,
        SecretOrConfigKind::Config => secret_or_config.data().map(|data| data.bytes()),
    };
    let text = bytes.and_then(|bytes| std::str::from_utf8(bytes).ok());
    let hex = bytes.filter(|_| text.is_none());
    SecretOrConfigDetails {
        row: row(found),
        kind: secret_or_config.kind,
        versions: secret_or_config.versions.keys().copied().collect(),
        data: text.map(str::to_owned),
        data_hex: hex.map(|bytes| Hex(bytes).to_string()),
    }
}

/// Formats all details.
pub(crate) fn inspect(details: &SecretOrConfigDetails) -> String {
    let row = &details.row;
    let labels = row.labels.iter().map(|(key, value)| format!("{key}={value}"));
    let versions = details.versions.iter().map(u64::to_string);
    let text = table::pairs(&[
        ("ID", row.id.to_string()),
        ("Name", row.name.clone()),
        ("Kind", details.kind.to_string()),
        ("Created", time::rfc3339(row.created_at)),
        ("Updated", time::rfc3339(row.data_at)),
        ("Version", row.version.to_string()),
        ("Kept versions", versions.collect::<Vec<_>>().join(", ")),
        ("Template", if row.template { "yes" } else { "no" }.to_owned()),
        ("Labels", labels.collect::<Vec<_>>().join(", ")),
        ("Used by", row.used_by.join(", ")),
    ]);
    match (&details.data, &details.data_hex) {
        (Some(data), _) => format!("{text}\n\n{data}"),
        (None, Some(hex)) => format!("{text}\n\n(binary) {hex}"),
        (None, None) => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::object::{Data, Meta, SecretOrConfigVersion};
    use weft_proto::spec::SecretOrConfigSpec;

    fn secret_or_config(kind: SecretOrConfigKind, data: &[u8]) -> (SecretOrConfig, Vec<String>) {
        let version = |data: &[u8]| SecretOrConfigVersion {
            at: Timestamp::from_millis(1_000),
            data: Data::new(data.to_vec()),
        };
        let secret_or_config = SecretOrConfig {
            meta: Meta::default(),
            id: SecretOrConfigId::from_entropy(7),
            kind,
            spec: SecretOrConfigSpec {
                name: "site.conf".parse().unwrap(),
                labels: BTreeMap::from([("a".to_owned(), "b".to_owned())]),
                template: false,
            },
            versions: BTreeMap::from([(1, version(b"old")), (2, version(data))]),
            acme: None,
            receiver: None,
            issuer: None,
            grant: None,
            rollouts: Default::default(),
        };
        (secret_or_config, vec!["web".to_owned()])
    }

    #[test]
    fn config_data_is_shown_and_secret_data_is_not() {
        let shown = |kind, data: &[u8]| {
            let details = details(&secret_or_config(kind, data));
            let json = serde_json::to_string(&details).unwrap();
            (json, inspect(&details))
        };
        let (json, text) = shown(SecretOrConfigKind::Config, b"listen 80;");
        assert!(json.contains("\"data\":\"listen 80;\""), "{json}");
        assert!(text.ends_with("\n\nlisten 80;"), "{text}");
        let (json, text) = shown(SecretOrConfigKind::Config, &[0xff, 0]);
        assert!(json.contains("\"data_hex\":\"ff00\""), "{json}");
        assert!(text.ends_with("(binary) ff00"), "{text}");
        let (json, text) = shown(SecretOrConfigKind::Secret, b"hunter2");
        for shown in [json, text] {
            assert!(!shown.contains("hunter2") && !shown.contains("data\""), "{shown}");
        }
    }

    #[test]
    fn a_list_shows_versions_and_users() {
        let table = table(&rows(&[secret_or_config(SecretOrConfigKind::Secret, b"x")]));
        assert_eq!(
            table,
            "ID             NAME        VERSION   CREATED                    UPDATED                    USED BY\n\
             000000000000   site.conf   2         1970-01-01T00:00:00.000Z   1970-01-01T00:00:01.000Z   web"
        );
    }
}
