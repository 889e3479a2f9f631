//! Decides who may sign in with OpenID Connect. Pure.
//!
//! A user is a role, plus the claims that a token must have. `provider` verifies the token, `claims`
//! compares it with a user's rule, and `session` exchanges it for a short certificate or a session of
//! the console. People get their token through `code_flow`; pipelines bring theirs. `grants` keeps a
//! person's refresh token, and ends their sessions when the provider's `answer` no longer vouches for them.

pub mod answer;
pub mod claims;
pub mod code_flow;
pub mod error;
pub mod grants;
pub mod issuers;
pub mod provider;
pub mod session;
#[cfg(test)]
mod tests;
pub mod token_request;
