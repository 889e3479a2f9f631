//! Tests which version of a secret or config the tasks get, through deployments, replacements and
//! rollbacks.

mod client;
mod examples;
mod large;
mod model;
