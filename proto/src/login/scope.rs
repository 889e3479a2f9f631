//! Names the images that a login is for, with one spelling for each registry.

use crate::login::hashed_name;
use crate::spec::{ImageRef, SecretOrConfigName, is_path_component, is_registry, login_secret};
use std::fmt;
use std::str::FromStr;

/// The names of Docker Hub; image references use the first one.
const DOCKER_HUB: [&str; 4] =
    ["docker.io", "index.docker.io", "registry-1.docker.io", "registry.hub.docker.com"];

/// A registry, such as `ghcr.io`, or a path in it, such as `ghcr.io/team`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LoginScope(String);

impl LoginScope {
    /// The repository of an image.
    pub fn of_image(image: &ImageRef) -> Self {
        let (registry, path) = (canonical(image.registry()), image.path());
        let library =
            if registry == DOCKER_HUB[0] && !path.contains('/') { "library/" } else { "" };
        Self(format!("{registry}/{library}{path}"))
    }

    /// The whole registry that it is part of.
    #[must_use]
    pub fn registry(&self) -> Self {
        Self(self.0.split('/').next().unwrap_or_default().to_owned())
    }

    /// Whether it is a whole registry.
    pub fn is_registry(&self) -> bool {
        !self.0.contains('/')
    }

    /// The path in the registry; empty for a whole one.
    pub fn path(&self) -> &str {
        self.0.split_once('/').map_or("", |(_, path)| path)
    }

    /// The scope as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The registry's name for Docker and its credential helpers.
    pub fn server_address(&self) -> String {
        match self.registry().0 {
            hub if hub == DOCKER_HUB[0] => "https://index.docker.io/v1/".to_owned(),
            other => other,
        }
    }

    /// Name of the secret with its login.
    pub fn secret(&self) -> SecretOrConfigName {
        login_secret(&self.0).unwrap_or_else(|_| hashed_name("repository", &self.0))
    }

    pub(super) fn parent(&self) -> Option<Self> {
        self.0.rsplit_once('/').map(|(parent, _)| Self(parent.to_owned()))
    }
}

fn canonical(registry: &str) -> String {
    let registry = registry.to_ascii_lowercase();
    if DOCKER_HUB.contains(&registry.as_str()) { DOCKER_HUB[0].to_owned() } else { registry }
}

/// Names of the secrets for this spelling of a registry, and for its aliases.
pub(super) fn spelled_secrets(registry: &str) -> impl Iterator<Item = SecretOrConfigName> {
    let is_hub = canonical(registry) == DOCKER_HUB[0];
    let aliases = DOCKER_HUB.into_iter().filter(move |_| is_hub);
    let aliases = aliases.filter_map(|alias| login_secret(alias).ok());
    login_secret(registry).into_iter().chain(aliases)
}

impl FromStr for LoginScope {
    type Err = ParseLoginScopeError;

    /// Also accepts the URLs that `docker login` does, such as `https://index.docker.io/v1/`.
    fn from_str(text: &str) -> Result<Self, ParseLoginScopeError> {
        let url = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
        let name = url.unwrap_or(text).trim_end_matches('/');
        let (registry, path) = match name.split_once('/') {
            Some((registry, "v1" | "v2")) if url.is_some() => (registry, None),
            Some((registry, path)) => (registry, Some(path)),
            None => (name, None),
        };
        if !is_registry(registry) || path.is_some_and(|p| !p.split('/').all(is_path_component)) {
            return Err(ParseLoginScopeError(text.chars().take(80).collect()));
        }
        let registry = canonical(registry);
        Ok(Self(match path {
            Some(path) => format!("{registry}/{path}"),
            None => registry,
        }))
    }
}

impl fmt::Display for LoginScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// Error of parsing a [`LoginScope`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid registry {0:?}: expected a name like registry.example:5000 or registry.example/team"
)]
pub struct ParseLoginScopeError(String);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_a_registry_is_the_same_scope() {
        for (text, scope) in [
            ("index.docker.io", "docker.io"),
            ("Registry-1.Docker.io", "docker.io"),
            ("https://index.docker.io/v1/", "docker.io"),
            ("GHCR.io/team/", "ghcr.io/team"),
            ("http://r.example:5000", "r.example:5000"),
            ("r.example/v2", "r.example/v2"),
        ] {
            assert_eq!(text.parse::<LoginScope>().unwrap().as_str(), scope);
        }
        for text in ["", "/a", "a b", "r.example/Team", "r.example/a:1", "r.example//a", "r:port"] {
            assert!(text.parse::<LoginScope>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn the_repository_of_an_image_has_its_full_name() {
        for (image, scope) in [
            ("nginx:1", "docker.io/library/nginx"),
            ("index.docker.io/me/app", "docker.io/me/app"),
            ("R.example:5000/a:1", "r.example:5000/a"),
        ] {
            assert_eq!(LoginScope::of_image(&image.parse().unwrap()).as_str(), scope);
        }
    }
}
