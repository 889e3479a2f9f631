//! Tracks one-time sign-in links and sessions. Pure.
//!
//! Both are keyed by secrets of 256 random bits, in hash maps with random seeds, so neither
//! guessing nor timing reveals one.

use std::collections::HashMap;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use weft_proto::time::Timestamp;

/// How long a sign-in link is valid.
pub(crate) const LINK_TTL: Duration = Duration::from_secs(5 * 60);
/// Lifetime of a session: a working day.
pub(crate) const SESSION_TTL: Duration = Duration::from_secs(12 * 60 * 60);
/// Maximum number of links, and of sessions. The oldest are evicted.
const MAX: usize = 1_000;

/// Unused links and active sessions. `P` is the data stored per user.
#[derive(Debug)]
pub(crate) struct SignIns<P> {
    links: HashMap<String, (P, Timestamp)>,
    sessions: HashMap<String, Session<P>>,
}

/// The session of a signed-in user.
#[derive(Clone, Debug)]
pub(crate) struct Session<P> {
    pub(crate) person: P,
    /// Expiry time.
    pub(crate) until: Timestamp,
    /// Cancelled when the user signs out.
    pub(crate) ended: CancellationToken,
}

impl<P> Default for SignIns<P> {
    fn default() -> Self {
        SignIns { links: HashMap::new(), sessions: HashMap::new() }
    }
}

impl<P: Clone> SignIns<P> {
    /// Adds a link for a user.
    pub(crate) fn invite(&mut self, code: String, person: P, now: Timestamp) {
        self.links.retain(|_, (_, until)| *until > now);
        make_room(&mut self.links, |(_, until)| *until);
        self.links.insert(code, (person, now.after(LINK_TTL)));
    }

    /// Consumes a link and starts a session. Returns false if the link is unknown, used or expired.
    pub(crate) fn enter(&mut self, code: &str, secret: String, now: Timestamp) -> bool {
        let Some((person, until)) = self.links.remove(code) else {
            return false;
        };
        if until <= now {
            return false;
        }
        self.sessions.retain(|_, session| session.until > now);
        make_room(&mut self.sessions, |session| session.until);
        let session =
            Session { person, until: now.after(SESSION_TTL), ended: CancellationToken::new() };
        self.sessions.insert(secret, session);
        true
    }

    /// Finds the unexpired session with this secret.
    pub(crate) fn find(&self, secret: &str, now: Timestamp) -> Option<Session<P>> {
        let session = self.sessions.get(secret);
        session.filter(|session| session.until > now).cloned()
    }

    /// Ends a session and closes its streams.
    pub(crate) fn leave(&mut self, secret: &str) {
        if let Some(session) = self.sessions.remove(secret) {
            session.ended.cancel();
        }
    }
}

fn make_room<V>(map: &mut HashMap<String, V>, until: impl Fn(&V) -> Timestamp) {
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

    fn invited() -> SignIns<&'static str> {
        let mut sign_ins = SignIns::default();
        sign_ins.invite("link".to_owned(), "ada", START);
        sign_ins
    }

    #[test]
    fn a_link_works_once_and_expires() {
        let mut sign_ins = invited();
        assert!(!sign_ins.enter("guess", "s".to_owned(), START));
        assert!(sign_ins.enter("link", "secret".to_owned(), START));
        assert!(!sign_ins.enter("link", "again".to_owned(), START));
        assert_eq!(sign_ins.find("secret", START).unwrap().person, "ada");
        assert!(sign_ins.find("again", START).is_none());
        assert!(sign_ins.find("link", START).is_none(), "it opens no page");
        let late = START.after(LINK_TTL);
        assert!(!invited().enter("link", "secret".to_owned(), late));
    }

    #[test]
    fn a_session_ends_on_expiry_and_on_sign_out() {
        let mut sign_ins = invited();
        assert!(sign_ins.enter("link", "secret".to_owned(), START));
        let session = sign_ins.find("secret", START).unwrap();
        assert!(sign_ins.find("secret", START.after(SESSION_TTL)).is_none());
        assert!(!session.ended.is_cancelled());
        sign_ins.leave("secret");
        assert!(session.ended.is_cancelled(), "with what is open");
        assert!(sign_ins.find("secret", START).is_none());
    }

    #[test]
    fn unused_links_do_not_accumulate() {
        let mut sign_ins = SignIns::default();
        for number in 0..=MAX {
            let at = START.after(Duration::from_millis(number as u64));
            sign_ins.invite(format!("{number}"), "ada", at);
        }
        assert_eq!(sign_ins.links.len(), MAX);
        assert!(!sign_ins.enter("0", "s".to_owned(), START), "the oldest");
        assert!(sign_ins.enter("1", "s".to_owned(), START));
        sign_ins.invite("new".to_owned(), "ada", START.after(LINK_TTL * 2));
        assert_eq!(sign_ins.links.len(), 1);
    }
}
