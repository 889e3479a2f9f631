//! Balances requests across tasks. Pure: the caller supplies randomness and request counts.

mod algorithms;
mod cookie;
mod weighted;

pub(crate) use algorithms::{by_key, hash, power_of_two_choices, round_robin, score};
pub(crate) use cookie::{cookie, pin, pin_value, sets_cookie};
pub(crate) use weighted::WeightedRoundRobin;
