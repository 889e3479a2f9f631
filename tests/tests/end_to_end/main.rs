//! End-to-end tests: use whole clusters through the CLI, on hosts of the rig, and inject faults.
//!
//! They are one binary, since each test binary has to link all libraries again.

mod autolock;
mod balancers;
mod certs;
mod consistency;
mod console;
mod container_promises;
mod containers;
mod convergence;
mod demo;
mod dispatch;
mod docker_api;
mod docker_objects;
mod doctor;
mod drift;
mod encryption;
mod encryption_at_rest;
mod exec;
mod explain;
mod faults;
mod floods;
mod guests;
mod http_certificates;
mod http_clients;
mod http_load;
mod http_routing;
mod invalid_input;
mod keys;
mod membership;
mod metrics;
mod orchestration;
mod package;
mod peer_failure;
mod prepared_updates;
mod recovery;
mod registries;
mod released;
mod secrets;
mod services;
mod systemd;
mod tokens;
mod tutorial;
mod users;
mod volumes;
mod worker_isolation;
