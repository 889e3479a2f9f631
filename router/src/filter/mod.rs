//! Does what a route asks for on the way: checks clients, changes paths and headers, compresses answers.

mod clients;
mod gzip;
mod headers;
mod hop;
mod password;
mod path;
mod rate;
mod redirect;
mod turns;
mod users;

pub(crate) use clients::Clients;
pub(crate) use gzip::Gzip;
pub(crate) use gzip::compresses;
pub(crate) use headers::Change;
pub(crate) use hop::for_task;
pub(crate) use hop::one_line;
pub(crate) use hop::strip_response;
pub(crate) use hop::upgrade;
pub(crate) use path::rewritten;
pub(crate) use redirect::location;
pub(crate) use redirect::to_https;
pub(crate) use users::Refusal;
pub(crate) use users::Users;
