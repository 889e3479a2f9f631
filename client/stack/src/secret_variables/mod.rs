//! Turns the markers of secret variables into references to secrets, and refuses them where no node
//! could replace those.

pub(crate) mod places;
mod references;
mod review;
#[cfg(test)]
mod tests;

pub(crate) use references::resolve;
pub(crate) use review::Facts;
pub use review::VariableReview;
