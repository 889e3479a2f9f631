mod assignments;
mod cost;
mod http_routes;
mod reports;
mod resume;
mod sessions;
pub(crate) mod support;
mod sync_state;
mod thundering_herd;
