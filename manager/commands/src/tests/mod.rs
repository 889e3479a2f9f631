//! Tests commands and controllers together.

mod data_life;
mod equivalent_specs;
mod labels;
