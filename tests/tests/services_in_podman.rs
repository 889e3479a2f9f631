//! Runs the most important service tests again, with every task in a Podman container.

#[path = "end_to_end/secrets.rs"]
mod secrets;
#[path = "end_to_end/services.rs"]
mod services;
