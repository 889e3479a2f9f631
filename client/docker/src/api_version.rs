//! Parses the API version prefix of a path.

use crate::error::{ApiError, Result};
use axum::http::Uri;
use axum::http::uri::PathAndQuery;
use std::fmt;
use std::str::FromStr;

/// The Docker version whose API is served. Scripts compare its prefix with Docker's versions.
pub(crate) const SERVER_VERSION: &str = concat!("25.0.0+weft", env!("CARGO_PKG_VERSION"));

/// Version of Docker's API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ApiVersion {
    major: u16,
    minor: u16,
}

impl ApiVersion {
    /// The newest supported version. Docker 29 clients refuse older servers.
    pub(crate) const NEWEST: Self = Self::v1(44);
    /// The oldest supported version.
    pub(crate) const OLDEST: Self = Self::v1(24);

    /// Version `1.minor`.
    pub(crate) const fn v1(minor: u16) -> Self {
        ApiVersion { major: 1, minor }
    }
}

impl fmt::Display for ApiVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

impl FromStr for ApiVersion {
    type Err = ApiError;

    fn from_str(text: &str) -> Result<Self> {
        text.split_once('.')
            .and_then(|(major, minor)| {
                Some(ApiVersion { major: major.parse().ok()?, minor: minor.parse().ok()? })
            })
            .ok_or_else(|| {
                ApiError::invalid(format!(
                    "invalid API version {text:?}: expected one like {}",
                    Self::NEWEST
                ))
            })
    }
}

/// Strips the version from the path of a request; `None` if it has none.
pub(crate) fn take(uri: &mut Uri) -> Result<Option<ApiVersion>> {
    let path = uri.path_and_query().map_or("/", PathAndQuery::as_str);
    let Some((version, rest)) = path
        .strip_prefix("/v")
        .filter(|rest| rest.starts_with(|first: char| first.is_ascii_digit()))
        .and_then(|path| path.split_once('/'))
    else {
        return Ok(None);
    };
    let version: ApiVersion = version.parse()?;
    if version > ApiVersion::NEWEST {
        return Err(ApiError::invalid(format!(
            "client version {version} is too new. Maximum supported API version is {}",
            ApiVersion::NEWEST
        )));
    }
    if version < ApiVersion::OLDEST {
        return Err(ApiError::invalid(format!(
            "client version {version} is too old. Minimum supported API version is {}, please \
             upgrade your client to a newer version",
            ApiVersion::OLDEST
        )));
    }
    *uri = format!("/{rest}")
        .parse()
        .map_err(|err| ApiError::invalid(format!("invalid path: {err}")))?;
    Ok(Some(version))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(path: &str) -> Result<(Option<ApiVersion>, String)> {
        let mut uri: Uri = path.parse().unwrap();
        take(&mut uri).map(|version| (version, uri.to_string()))
    }

    #[test]
    fn the_version_is_stripped_from_the_path_and_the_query_is_kept() {
        let plain = |path: &str| Ok((None, path.to_owned()));
        assert_eq!(taken("/version"), plain("/version"));
        assert_eq!(taken("/volumes/v1"), plain("/volumes/v1"));
        assert_eq!(
            taken("/v1.24/services?filters=%7B%7D"),
            Ok((Some(ApiVersion::v1(24)), "/services?filters=%7B%7D".to_owned()))
        );
    }

    #[test]
    fn versions_out_of_range_are_rejected_with_the_range() {
        let error = |path| taken(path).unwrap_err().message;
        assert!(error("/v1.45/info").ends_with("Maximum supported API version is 1.44"));
        assert!(error("/v1.23/info").contains("Minimum supported API version is 1.24"));
        assert!(error("/v2.0/info").contains("too new"));
        assert!(error("/v1/info").contains("invalid API version"));
    }
}
