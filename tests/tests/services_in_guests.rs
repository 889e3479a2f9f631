//! Runs the `services` tests again, on machines whose kernel has IPVS and WireGuard.

#[path = "end_to_end/tasks/services.rs"]
mod services;
