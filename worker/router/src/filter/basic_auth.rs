//! Implements HTTP basic authentication.

use crate::filter::fair_semaphore::FairSemaphore;
use crate::filter::htpasswd;
use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::thread::available_parallelism;
use std::time::Duration;

/// Minimum limit on concurrent password checks; with more than four cores, the limit is half the
/// cores. By design, a check occupies a core for 50 ms or more.
const CHECKS_MIN: usize = 2;
/// How long a password check may wait in the queue.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of cached passwords.
const CACHE_MAX: usize = 10_000;

/// Caches verified passwords, so that the expensive hash is not computed for every request.
pub(crate) struct PasswordCache {
    /// Random per process, so that the cached tags reveal nothing about the passwords.
    key: hmac::Key,
    known: Mutex<HashSet<[u8; 32]>>,
    semaphore: FairSemaphore,
}

impl Default for PasswordCache {
    fn default() -> Self {
        let key: [u8; 32] = rand::random();
        let cores = available_parallelism().map_or(1, usize::from);
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, &key),
            known: Mutex::default(),
            semaphore: FairSemaphore::new(CHECKS_MIN.max(cores / 2)),
        }
    }
}

impl std::fmt::Debug for PasswordCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Checked").finish_non_exhaustive()
    }
}

impl PasswordCache {
    fn tag(&self, parts: [&str; 2]) -> [u8; 32] {
        let mut context = hmac::Context::with_key(&self.key);
        for part in parts {
            context.update(&part.len().to_be_bytes());
            context.update(part.as_bytes());
        }
        let mut tag = [0; 32];
        let signed = context.sign();
        for (place, byte) in tag.iter_mut().zip(signed.as_ref()) {
            *place = *byte;
        }
        tag
    }

    /// Verifies a password against its stored hash. `route` selects the queue to wait in.
    async fn check(&self, route: u64, stored: &str, password: &str) -> Result<bool, AuthError> {
        let tag = self.tag([stored, password]);
        if self.known.lock().contains(&tag) {
            return Ok(true);
        }
        let place = tokio::time::timeout(QUEUE_TIMEOUT, self.semaphore.wait(route)).await;
        let Ok(Some(_permit)) = place else {
            return Err(AuthError::Busy);
        };
        let (stored, password) = (String::from(stored), String::from(password));
        let valid = tokio::task::spawn_blocking(move || htpasswd::verify(&stored, &password))
            .await
            .unwrap_or(false);
        if valid {
            let mut known = self.known.lock();
            if known.len() >= CACHE_MAX {
                known.clear();
            }
            known.insert(tag);
        }
        Ok(valid)
    }
}

/// Why authentication failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AuthError {
    /// The credentials are missing or wrong.
    Unknown,
    /// Too many password checks are in progress.
    Busy,
}

/// The users of a route.
#[derive(Debug)]
pub(crate) struct Users {
    /// The value of the `WWW-Authenticate` header.
    pub(crate) challenge: HeaderValue,
    entries: HashMap<String, String>,
    plain: bool,
}

impl Users {
    /// Parses the users of a route. `secret` is the content of the secret that the route refers to.
    /// While it is missing, its users cannot log in.
    pub(crate) fn new(users: &weft_routes::Users, secret: Option<&[u8]>) -> Self {
        let secret = std::str::from_utf8(secret.unwrap_or_default()).unwrap_or_default();
        let entries = users
            .entries
            .iter()
            .map(String::as_str)
            .chain(secret.lines())
            .map(str::trim)
            .filter(|line| !line.starts_with('#'))
            .filter_map(|line| line.split_once(':'));
        let realm = users.realm.replace(['"', '\\'], "'");
        let challenge = format!("Basic realm=\"{realm}\", charset=\"UTF-8\"");
        Self {
            challenge: HeaderValue::try_from(challenge)
                .unwrap_or_else(|_| HeaderValue::from_static("Basic realm=\"weft\"")),
            entries: entries.map(|(name, hash)| (String::from(name), String::from(hash))).collect(),
            plain: users.plain,
        }
    }

    /// Checks the credentials of a request, and returns the user's name. `route` is the route's key.
    pub(crate) async fn admit(
        &self,
        route: u64,
        headers: &HeaderMap,
        passwords: &PasswordCache,
    ) -> Result<String, AuthError> {
        let (name, password) = credentials(headers).ok_or(AuthError::Unknown)?;
        let known = self.entries.get(&name);
        // An unknown user takes as long as a wrong password, to prevent user enumeration.
        let stored = known.or_else(|| self.entries.values().next()).ok_or(AuthError::Unknown)?;
        let valid = if self.plain {
            let [stored, original] = [stored, &password].map(|text| passwords.tag([text, ""]));
            verify_slices_are_equal(&stored, &original).is_ok()
        } else {
            passwords.check(route, stored, &password).await?
        };
        if valid && known.is_some() { Ok(name) } else { Err(AuthError::Unknown) }
    }
}

/// Parses the user name and password (RFC 7617).
fn credentials(headers: &HeaderMap) -> Option<(String, String)> {
    let header = headers.get(AUTHORIZATION)?.to_str().ok()?;
    let (scheme, encoded) = header.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let text = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (name, password) = text.split_once(':')?;
    Some((String::from(name), String::from(password)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn users(entries: &[&str], plain: bool) -> weft_routes::Users {
        weft_routes::Users {
            realm: "shop \"1\"".into(),
            entries: entries.iter().map(|entry| String::from(*entry)).collect(),
            secret: Some("users".into()),
            plain,
        }
    }

    async fn admitted(users: &Users, passwords: &PasswordCache, pair: &str) -> bool {
        let mut headers = HeaderMap::new();
        let header = format!("Basic {}", STANDARD.encode(pair));
        headers.insert(AUTHORIZATION, header.parse().unwrap());
        users.admit(1, &headers, passwords).await.is_ok()
    }

    #[tokio::test]
    async fn users_from_labels_and_from_the_secret_are_accepted() {
        let passwords = PasswordCache::default();
        let secret = b"# people\nbob:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n";
        let users = Users::new(&users(&["eve:a:b"], true), None);
        assert!(admitted(&users, &passwords, "eve:a:b").await);
        assert!(!admitted(&users, &passwords, "eve:a").await);
        assert!(!admitted(&users, &passwords, "bob:a:b").await);
        let of_secret = weft_routes::Users {
            realm: "x".into(),
            entries: Vec::new(),
            secret: Some("users".into()),
            plain: false,
        };
        let hashed = Users::new(&of_secret, Some(secret));
        for _ in 0..2 {
            assert!(admitted(&hashed, &passwords, "bob:password").await);
            assert!(!admitted(&hashed, &passwords, "bob:Password").await);
            assert!(!admitted(&hashed, &passwords, "eve:password").await);
        }
        assert_eq!(passwords.known.lock().len(), 1, "only what was right");
        let missing = Users::new(&of_secret, None);
        assert!(!admitted(&missing, &passwords, "bob:password").await);
    }

    #[tokio::test]
    async fn a_request_without_credentials_is_challenged() {
        let users = Users::new(&users(&["eve:x"], true), None);
        let passwords = PasswordCache::default();
        let refused = users.admit(1, &HeaderMap::new(), &passwords).await;
        assert_eq!(refused, Err(AuthError::Unknown));
        assert_eq!(users.challenge, "Basic realm=\"shop '1'\", charset=\"UTF-8\"");
    }
}
