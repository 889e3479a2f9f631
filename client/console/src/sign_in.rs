//! Signs people in by links that work once, and remembers them until they leave. Pure.
//!
//! Links and sessions are found by secrets of 256 random bits in hash maps with random keys, so neither
//! guesses nor the time of an answer lead to one.

use std::collections::HashMap;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use weft_proto::time::Timestamp;

/// Time in which a link has to be opened.
pub(crate) const LINK_TTL: Duration = Duration::from_secs(5 * 60);
/// Time after which people need another link: a working day.
pub(crate) const SESSION_TTL: Duration = Duration::from_secs(12 * 60 * 60);
/// Most links and sessions of each kind at once; the oldest make room.
const MAX: usize = 1_000;

/// Links that were not opened yet, and people who are signed in. `P`: what belongs to a person.
#[derive(Debug)]
pub(crate) struct SignIns<P> {
    links: HashMap<String, (P, Timestamp)>,
    sessions: HashMap<String, Session<P>>,
}

/// A person who is signed in.
#[derive(Clone, Debug)]
pub(crate) struct Session<P> {
    pub(crate) person: P,
    /// End of the session.
    pub(crate) until: Timestamp,
    /// Cancelled when the person signs out.
    pub(crate) ended: CancellationToken,
}

impl<P> Default for SignIns<P> {
    fn default() -> Self {
        SignIns { links: HashMap::new(), sessions: HashMap::new() }
    }
}

impl<P: Clone> SignIns<P> {
    /// Adds a link for a person.
    pub(crate) fn invite(&mut self, code: String, person: P, now: Timestamp) {
        self.links.retain(|_, (_, until)| *until > now);
        make_room(&mut self.links, |(_, until)| *until);
        self.links.insert(code, (person, now.after(LINK_TTL)));
    }

    /// Uses a link up, and begins a session. Returns false if there is no such link, or not any more.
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

    /// Finds who has a secret.
    pub(crate) fn find(&self, secret: &str, now: Timestamp) -> Option<Session<P>> {
        let session = self.sessions.get(secret);
        session.filter(|session| session.until > now).cloned()
    }

    /// Ends a session, with its open streams.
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
    fn a_link_works_once_and_for_some_minutes() {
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
    fn a_session_ends_by_itself_and_when_its_person_leaves() {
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
    fn links_that_nobody_opens_do_not_pile_up() {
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
