//! Tells a manager for which browser the shared console makes a call.
//!
//! It travels as the user agent, the only header that a gRPC channel can add to all its calls, and
//! only over a Unix socket.

use crate::Name;
use std::fmt;
use std::net::IpAddr;
use tonic::codegen::http::HeaderMap;
use tonic::codegen::http::header::USER_AGENT;

const PREFIX: &str = "weft-console/";

/// The proof of a session: the value of its cookie.
#[derive(Clone, PartialEq, Eq)]
pub struct SessionToken {
    user: Name,
    secret: String,
}

impl SessionToken {
    /// Returns `None` unless the secret is 256 bits in hex.
    pub fn new(user: Name, secret: &str) -> Option<Self> {
        let valid = secret.len() == 64 && secret.bytes().all(|byte| byte.is_ascii_hexdigit());
        valid.then(|| SessionToken { user, secret: secret.to_owned() })
    }

    /// Reverses [`SessionToken::encode`].
    pub fn decode(text: &str) -> Option<Self> {
        let (user, secret) = text.split_once(':')?;
        SessionToken::new(user.parse().ok()?, secret)
    }

    /// Formats it with its secret.
    pub fn encode(&self) -> String {
        format!("{}:{}", self.user, self.secret)
    }

    /// Whose session it claims to be.
    pub fn user(&self) -> &Name {
        &self.user
    }

    /// The secret.
    pub fn secret(&self) -> &str {
        &self.secret
    }
}

impl fmt::Debug for SessionToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionToken").field("user", &self.user).finish_non_exhaustive()
    }
}

/// A browser at the shared console.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsoleCaller {
    /// `None` before it has signed in.
    pub session: Option<SessionToken>,
    /// Its address, as the router saw it.
    pub addr: Option<IpAddr>,
}

impl ConsoleCaller {
    /// Formats it as a user agent.
    pub fn encode(&self) -> String {
        let session = self.session.as_ref().map(SessionToken::encode).unwrap_or_default();
        let addr = self.addr.map(|addr| addr.to_string()).unwrap_or_default();
        format!("{PREFIX}{session}@{addr}")
    }

    /// Returns the browser for which a call with these headers is made.
    pub fn of(headers: &HeaderMap) -> Self {
        let agent = headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok());
        ConsoleCaller::decode(agent.unwrap_or_default())
    }

    /// Reads a user agent. Anything else is a caller without a session.
    fn decode(agent: &str) -> Self {
        let own = agent.strip_prefix(PREFIX).and_then(|rest| rest.split(' ').next());
        let (session, addr) = own.and_then(|own| own.split_once('@')).unwrap_or_default();
        ConsoleCaller { session: SessionToken::decode(session), addr: addr.parse().ok() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_arrives_as_it_was_sent_and_its_secret_is_not_logged() {
        let session = SessionToken::new("ada".parse().unwrap(), &"5c".repeat(32));
        for addr in ["192.0.2.7", "2001:db8::7", ""] {
            let caller = ConsoleCaller { session: session.clone(), addr: addr.parse().ok() };
            assert_eq!(ConsoleCaller::decode(&format!("{} tonic/1", caller.encode())), caller);
            assert!(!format!("{caller:?}").contains("5c5c"));
        }
    }

    #[test]
    fn a_cookie_cannot_add_an_address_or_have_a_short_secret() {
        let secret = "5c".repeat(32);
        for cookie in
            ["", "ada:", "ada:5c", &format!("ada:{secret}@192.0.2.1"), &format!(":{secret}")]
        {
            assert_eq!(SessionToken::decode(cookie), None, "{cookie}");
        }
    }
}
