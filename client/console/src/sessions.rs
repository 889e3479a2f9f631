//! Tracks one-time sign-in links and sessions. Pure.
//!
//! Both are keyed by secrets of 256 random bits, in hash maps with random seeds, so neither
//! guessing nor timing reveals one.

use std::collections::HashMap;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use weft_proto::object::UserSession;
use weft_proto::time::Timestamp;

/// How long a sign-in link is valid.
pub(crate) const LINK_TTL: Duration = Duration::from_secs(5 * 60);
/// Maximum number of links, and of sessions. The oldest are evicted.
const MAX: usize = 1_000;

/// Unused links and active sessions. `P` is the data stored per user.
#[derive(Debug)]
pub(crate) struct Sessions<P> {
    links: HashMap<String, (P, Timestamp)>,
    sessions: HashMap<String, Session<P>>,
}

/// The session of a signed-in user.
#[derive(Clone, Debug)]
pub(crate) struct Session<P> {
    pub(crate) user: P,
    /// Expiry time.
    pub(crate) until: Timestamp,
    /// Cancelled when the user signs out.
    pub(crate) ended: CancellationToken,
}

impl<P> Default for Sessions<P> {
    fn default() -> Self {
        Sessions { links: HashMap::new(), sessions: HashMap::new() }
    }
}

impl<P: Clone> Sessions<P> {
    /// Adds a link for a user.
    pub(crate) fn invite(&mut self, code: String, user: P, now: Timestamp) {
        self.links.retain(|_, (_, until)| *until > now);
        evict_oldest(&mut self.links, |(_, until)| *until);
        self.links.insert(code, (user, now.after(LINK_TTL)));
    }

    /// Consumes a link and starts a session. Returns false if the link is unknown, used or expired.
    pub(crate) fn sign_in(&mut self, code: &str, secret: String, now: Timestamp) -> bool {
        let Some((user, until)) = self.links.remove(code) else {
            return false;
        };
        if until <= now {
            return false;
        }
        self.sessions.retain(|_, session| session.until > now);
        evict_oldest(&mut self.sessions, |session| session.until);
        let session =
            Session { user, until: now.after(UserSession::TTL), ended: CancellationToken::new() };
        self.sessions.insert(secret, session);
        true
    }

    /// Finds the unexpired session with this secret.
    pub(crate) fn find(&self, secret: &str, now: Timestamp) -> Option<Session<P>> {
        let session = self.sessions.get(secret);
        session.filter(|session| session.until > now).cloned()
    }

    /// Ends a session and closes its streams.
    pub(crate) fn sign_out(&mut self, secret: &str) {
        if let Some(session) = self.sessions.remove(secret) {
            session.ended.cancel();
        }
    }
}

fn evict_oldest<V>(map: &mut HashMap<String, V>, until: impl Fn(&V) -> Timestamp) {
    if map.len() >= MAX {
        let oldest = map.iter().min_by_key(|(_, value)| until(value));
        if let Some(key) = oldest.map(|(key, _)| key.clone()) {
            map.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Timestamp = Timestamp::from_millis(1_700_000_000_000);

    fn invited() -> Sessions<&'static str> {
        let mut sessions = Sessions::default();
        sessions.invite("link".to_owned(), "ada", START);
        sessions
    }

    #[test]
    fn a_link_works_once_and_expires() {
        let mut sessions = invited();
        assert!(!sessions.sign_in("guess", "s".to_owned(), START));
        assert!(sessions.sign_in("link", "secret".to_owned(), START));
        assert!(!sessions.sign_in("link", "again".to_owned(), START));
        assert_eq!(sessions.find("secret", START).unwrap().user, "ada");
        assert!(sessions.find("again", START).is_none());
        assert!(sessions.find("link", START).is_none(), "it opens no page");
        let late = START.after(LINK_TTL);
        assert!(!invited().sign_in("link", "secret".to_owned(), late));
    }

    #[test]
    fn a_session_ends_on_expiry_and_on_sign_out() {
        let mut sessions = invited();
        assert!(sessions.sign_in("link", "secret".to_owned(), START));
        let session = sessions.find("secret", START).unwrap();
        assert!(sessions.find("secret", START.after(UserSession::TTL)).is_none());
        assert!(!session.ended.is_cancelled());
        sessions.sign_out("secret");
        assert!(session.ended.is_cancelled(), "with what is open");
        assert!(sessions.find("secret", START).is_none());
    }

    #[test]
    fn unused_links_do_not_accumulate() {
        let mut sessions = Sessions::default();
        for number in 0..=MAX {
            let at = START.after(Duration::from_millis(number as u64));
            sessions.invite(format!("{number}"), "ada", at);
        }
        assert_eq!(sessions.links.len(), MAX);
        assert!(!sessions.sign_in("0", "s".to_owned(), START), "the oldest");
        assert!(sessions.sign_in("1", "s".to_owned(), START));
        sessions.invite("new".to_owned(), "ada", START.after(LINK_TTL * 2));
        assert_eq!(sessions.links.len(), 1);
    }
}
