//! Chooses tasks for requests (load balancing). Pure: chance and counts are handed in.

mod choice;
mod cookie;
mod shares;

pub(crate) use choice::{by_key, hash, in_turn, score, two_by_chance};
pub(crate) use cookie::{cookie, pin, pin_value, sets_cookie};
pub(crate) use shares::Shares;
