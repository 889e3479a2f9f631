//! Formats secrets and configs.

use crate::render::{table, time};
use serde::Serialize;
use std::collections::BTreeMap;
use weft_client::in_use::Versions;
use weft_proto::object::SecretOrConfig;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::time::Timestamp;
use weft_proto::{Hex, SecretOrConfigId};

/// A secret or config, as a manager lists it.
#[derive(Debug)]
pub(crate) struct Listed {
    pub(crate) stored: SecretOrConfig,
    /// Names of services.
    pub(crate) used_by: Vec<String>,
    pub(crate) versions: Versions,
}

/// Secret or config in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct SecretOrConfigRow {
    pub(crate) id: SecretOrConfigId,
    pub(crate) name: String,
    /// Newest version of the data, starting at 1.
    pub(crate) version: u64,
    /// In milliseconds of Unix time.
    pub(crate) created_at: Timestamp,
    /// Time of the latest data, in milliseconds of Unix time.
    pub(crate) data_at: Timestamp,
    pub(crate) template: bool,
    pub(crate) labels: BTreeMap<String, String>,
    /// Names of services.
    pub(crate) used_by: Vec<String>,
    in_use: Vec<VersionRow>,
    #[serde(skip)]
    versions: Versions,
    /// Show the ID in full.
    #[serde(skip)]
    pub(crate) whole: bool,
}

/// A version that services use. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct VersionRow {
    version: u64,
    /// Names of services.
    services: Vec<String>,
    /// Lists have none.
    #[serde(flatten)]
    content: Content,
}

/// The data of one version of a config.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
struct Content {
    /// If it is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<String>,
    /// If it is binary, in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    data_hex: Option<String>,
}

impl Content {
    fn of(stored: &SecretOrConfig, version: u64) -> Self {
        let bytes = match stored.kind {
            SecretOrConfigKind::Secret => None,
            SecretOrConfigKind::Config => stored.versions.get(&version).map(|it| it.data.bytes()),
        };
        let Some(bytes) = bytes else { return Content { data: None, data_hex: None } };
        match std::str::from_utf8(bytes) {
            Ok(text) => Content { data: Some(text.to_owned()), data_hex: None },
            Err(_) => Content { data: None, data_hex: Some(Hex(bytes).to_string()) },
        }
    }

    fn text(&self) -> Option<String> {
        self.data.clone().or_else(|| self.data_hex.as_ref().map(|hex| format!("(binary) {hex}")))
    }
}

/// Secret or config with all details. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct SecretOrConfigDetails {
    #[serde(flatten)]
    row: SecretOrConfigRow,
    kind: SecretOrConfigKind,
    /// Stored versions: the latest, and those that tasks or a rollback may still use.
    versions: Vec<u64>,
    /// That of the latest version.
    #[serde(flatten)]
    content: Content,
}

/// Converts secrets or configs to rows, by name.
pub(crate) fn rows(found: &[Listed]) -> Vec<SecretOrConfigRow> {
    let mut rows: Vec<SecretOrConfigRow> = found.iter().map(row).collect();
    rows.sort_by(|a, b| a.name.cmp(&b.name));
    rows
}

fn row(Listed { stored, used_by, versions }: &Listed) -> SecretOrConfigRow {
    let present = stored.versions.values().next_back();
    let in_use = versions.in_use.iter().map(|used| VersionRow {
        version: used.version,
        services: used.services.clone(),
        content: Content::default(),
    });
    SecretOrConfigRow {
        id: stored.id,
        name: stored.spec.name.to_string(),
        version: stored.current(),
        created_at: stored.meta.created_at,
        data_at: present.map(|present| present.at).unwrap_or_default(),
        template: stored.spec.template,
        labels: stored.spec.labels.clone(),
        used_by: used_by.clone(),
        in_use: in_use.collect(),
        versions: versions.clone(),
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
            row.versions.summary(),
            time::rfc3339(row.created_at),
            time::rfc3339(row.data_at),
            users(row),
        ]
    };
    table::table(header, rows.iter().map(line))
}

/// Names the services that use it, with their versions unless all have the newest.
fn users(row: &SecretOrConfigRow) -> String {
    if !row.versions.has_earlier() {
        return row.used_by.join(", ");
    }
    let group =
        |used: &VersionRow| format!("{} (version {})", used.services.join(", "), used.version);
    row.in_use.iter().map(group).collect::<Vec<_>>().join("; ")
}

/// Converts a secret or config with all details.
pub(crate) fn details(found: &Listed) -> SecretOrConfigDetails {
    let stored = &found.stored;
    let mut row = row(found);
    for used in &mut row.in_use {
        used.content = Content::of(stored, used.version);
    }
    SecretOrConfigDetails {
        row,
        kind: stored.kind,
        versions: stored.versions.keys().copied().collect(),
        content: Content::of(stored, stored.current()),
    }
}

/// Formats all details.
pub(crate) fn inspect(details: &SecretOrConfigDetails) -> String {
    let row = &details.row;
    let labels = row.labels.iter().map(|(key, value)| format!("{key}={value}"));
    let versions = details.versions.iter().map(u64::to_string);
    let mut parts = vec![table::pairs(&[
        ("ID", row.id.to_string()),
        ("Name", row.name.clone()),
        ("Kind", details.kind.to_string()),
        ("Created", time::rfc3339(row.created_at)),
        ("Updated", time::rfc3339(row.data_at)),
        ("Version", row.versions.summary()),
        ("Kept versions", versions.collect::<Vec<_>>().join(", ")),
        ("Template", if row.template { "yes" } else { "no" }.to_owned()),
        ("Labels", labels.collect::<Vec<_>>().join(", ")),
        ("Used by", users(row)),
    ])];
    if row.versions.has_earlier() {
        parts.extend(texts_by_version(details));
    } else {
        parts.extend(details.content.text());
    }
    parts.join("\n\n")
}

/// Formats the data of the versions in use and of the newest one, each below its heading.
fn texts_by_version(details: &SecretOrConfigDetails) -> Vec<String> {
    let text = |(version, heading): (u64, String)| {
        let used = details.row.in_use.iter().find(|used| used.version == version);
        let text = used.map_or(&details.content, |used| &used.content).text()?;
        Some(format!("{}:\n{}", table::one_line(&heading), text.trim_end_matches('\n')))
    };
    details.row.versions.headings().into_iter().filter_map(text).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::object::{Data, Meta, SecretOrConfigVersion};
    use weft_proto::spec::SecretOrConfigSpec;
    use weft_proto::wire::VersionInUse;

    fn secret_or_config(kind: SecretOrConfigKind, data: &[u8]) -> Listed {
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
        let used_by = vec!["web".to_owned()];
        let in_use = vec![VersionInUse { version: 2, services: used_by.clone() }];
        Listed { stored: secret_or_config, used_by, versions: Versions { newest: 2, in_use } }
    }

    fn rolled_back(kind: SecretOrConfigKind) -> Listed {
        let mut listed = secret_or_config(kind, b"broken");
        listed.versions.in_use[0].version = 1;
        listed
    }

    #[test]
    fn after_a_rollback_the_version_and_the_text_in_use_come_first() {
        let table = table(&rows(&[rolled_back(SecretOrConfigKind::Config)]));
        assert!(
            table.contains(" 1 (2 is newer) ") && table.ends_with(" web (version 1)"),
            "{table}"
        );
        let text = inspect(&details(&rolled_back(SecretOrConfigKind::Config)));
        let texts = "\n\nVersion 1, used by web:\nold\n\nVersion 2, the newest, used by no service:\nbroken";
        assert!(text.ends_with(texts), "{text}");
        let text = inspect(&details(&rolled_back(SecretOrConfigKind::Secret)));
        assert!(text.ends_with(" web (version 1)"), "{text}");
    }

    #[test]
    fn json_keeps_the_newest_version_and_adds_those_in_use() {
        let json = serde_json::to_value(details(&rolled_back(SecretOrConfigKind::Config))).unwrap();
        assert_eq!(json["version"], 2);
        assert_eq!(json["data"], "broken");
        let in_use = serde_json::json!([{"version": 1, "services": ["web"], "data": "old"}]);
        assert_eq!(json["in_use"], in_use);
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
