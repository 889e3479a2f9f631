//! Changes the cluster's entry points and middlewares. Pure.

use crate::error::ApiError;
use crate::error_kind::{Classify, ErrorKind};
use std::collections::BTreeSet;
use weft_proto::object::RouteSettings;
use weft_proto::spec::Labels;
use weft_proto::wire;
use weft_routes::{EntryPoint, EntryPointError};

/// Maximum number of entry points. All of them are sent with the labels of every service.
const MAX_ENTRY_POINTS: usize = 32;
/// Maximum number of client networks of an entry point.
const MAX_CLIENTS: usize = 64;
/// Maximum size of all middlewares in bytes. Every change of the cluster carries them in the log.
const MAX_BYTES: usize = 128 << 10;
/// Maximum length of a name.
const MAX_NAME: usize = 63;

/// Why a change is rejected. Only administrators see these messages.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RouteSettingsError {
    #[error(
        "invalid name {0:?}: expected up to {MAX_NAME} letters, digits, hyphens and underscores"
    )]
    Name(String),
    #[error("invalid entry point {0}: {1}")]
    EntryPoint(String, EntryPointError),
    #[error("invalid middleware option {0:?}: expected NAME.KEY=VALUE, as in zip.compress=true")]
    Key(String),
    #[error("invalid middleware option {key}: {why}")]
    Middleware { key: String, why: String },
    #[error("the cluster has no {0} {1}: list them with \"weft cluster info\"")]
    Unknown(&'static str, String),
    #[error("a cluster can have {MAX_ENTRY_POINTS} entry points with {MAX_CLIENTS} networks each")]
    TooManyEntryPoints,
    #[error("the cluster's middlewares can have {} KiB in all: remove some", MAX_BYTES >> 10)]
    TooLarge,
}

impl Classify for RouteSettingsError {
    fn kind(&self) -> ErrorKind {
        ErrorKind::InvalidArgument
    }
}

/// Returns the settings after a change.
pub(crate) fn change(
    old: &RouteSettings,
    change: &wire::RouteSettingsChange,
) -> Result<RouteSettings, ApiError> {
    Ok(RouteSettings {
        entry_points: entry_points(old.entry_points.clone(), change)?,
        middlewares: middlewares(old.middlewares.clone(), change)?,
    })
}

fn entry_points(
    mut all: Labels,
    change: &wire::RouteSettingsChange,
) -> Result<Labels, RouteSettingsError> {
    for text in &change.remove_entry_points {
        let name = name(text)?;
        all.remove(&name).ok_or(RouteSettingsError::Unknown("entry point", name))?;
    }
    for wire::Label { key, value } in &change.add_entry_points {
        let name = name(key)?;
        let parsed: EntryPoint =
            value.parse().map_err(|error| RouteSettingsError::EntryPoint(name.clone(), error))?;
        all.insert(name, parsed.to_string());
        if all.len() > MAX_ENTRY_POINTS || value.split(',').count() > MAX_CLIENTS {
            return Err(RouteSettingsError::TooManyEntryPoints);
        }
    }
    Ok(all)
}

fn middlewares(
    mut all: Labels,
    change: &wire::RouteSettingsChange,
) -> Result<Labels, RouteSettingsError> {
    let owner = |key: &str| key.split('.').next().unwrap_or_default().to_owned();
    for text in &change.remove_middlewares {
        let (name, before) = (name(text.strip_suffix("@file").unwrap_or(text))?, all.len());
        all.retain(|key, _| owner(key) != name);
        if all.len() == before {
            return Err(RouteSettingsError::Unknown("middleware", name));
        }
    }
    let replacing = options(&change.replace_middlewares)?;
    let replaced: BTreeSet<String> = replacing.keys().map(|key| owner(key)).collect();
    all.retain(|key, _| !replaced.contains(&owner(key)));
    all.extend(replacing);
    all.extend(options(&change.add_middlewares)?);
    check_middlewares(&all)?;
    Ok(all)
}

/// Validates all middlewares of the cluster, by lowercase `NAME.KEY`.
fn check_middlewares(all: &Labels) -> Result<(), RouteSettingsError> {
    if all.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>() > MAX_BYTES {
        return Err(RouteSettingsError::TooLarge);
    }
    let mut middlewares = all.clone();
    middlewares.retain(|key, _| !key.ends_with(".serverstransport.insecureskipverify"));
    let problems = weft_routes::check_middlewares(&middlewares);
    problems.into_iter().next().map_or(Ok(()), |problem| {
        Err(RouteSettingsError::Middleware { key: problem.label, why: problem.message })
    })
}

fn options(given: &[wire::Label]) -> Result<Labels, RouteSettingsError> {
    let option = |wire::Label { key, value }: &wire::Label| {
        let (head, rest) = key.split_once('.').unwrap_or((key, ""));
        let is_label = key.to_ascii_lowercase().starts_with("traefik.http.");
        if rest.is_empty() || is_label || !rest.chars().all(|c| c.is_ascii_graphic()) {
            return Err(RouteSettingsError::Key(key.clone()));
        }
        let name = name(head.strip_suffix("@file").unwrap_or(head))?;
        Ok((format!("{name}.{}", rest.to_ascii_lowercase()), value.trim().to_owned()))
    };
    given.iter().map(option).collect()
}

fn name(text: &str) -> Result<String, RouteSettingsError> {
    let plain = text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_');
    if plain && (1..=MAX_NAME).contains(&text.len()) {
        return Ok(text.to_ascii_lowercase());
    }
    Err(RouteSettingsError::Name(text.to_owned()))
}
