//! Runs the service tests again, with every task in a Docker container.

#[path = "end_to_end/faults.rs"]
mod faults;
#[path = "end_to_end/orchestration.rs"]
mod orchestration;
#[path = "end_to_end/secrets.rs"]
mod secrets;
#[path = "end_to_end/services.rs"]
mod services;
