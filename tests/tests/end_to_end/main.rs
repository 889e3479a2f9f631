//! Uses whole clusters as people do: by commands, on machines of the rig, with faults.
//!
//! One program, since every program is linked with all libraries anew.

mod at_rest;
mod autolock;
mod balancers;
mod canaries;
mod certs;
mod consistency;
mod console;
mod containers;
mod convergence;
mod demo;
mod dispatch;
mod docker_api;
mod docker_objects;
mod doctor;
mod drift;
mod encryption;
mod exec;
mod explain;
mod faults;
mod floods;
mod guests;
mod http_certificates;
mod http_clients;
mod http_load;
mod http_routing;
mod keys;
mod membership;
mod metrics;
mod orchestration;
mod package;
mod peers;
mod people;
mod recovery;
mod refusals;
mod released;
mod secrets;
mod services;
mod systemd;
mod tokens;
mod volumes;
