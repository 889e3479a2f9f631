//! Stacks of many services are released, rolled back and removed as small ones are.

mod releases;
mod removal;
