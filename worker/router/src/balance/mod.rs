//! Balances requests across tasks. Pure: the caller supplies randomness and request counts.

mod algorithms;
mod cookie;
mod weighted;

pub(crate) use algorithms::{by_key, hash, in_turn, score, two_by_chance};
pub(crate) use cookie::{cookie, pin, pin_value, sets_cookie};
pub(crate) use weighted::Shares;
