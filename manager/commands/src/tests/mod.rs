//! Tests commands and controllers together.

mod alerts;
mod equivalent_specs;
mod former_settings;
mod kept_labels;
mod labels;
mod lent_objects;
mod releases;
mod root_rotation;
mod secret_variables;
mod seeds;
mod split_volumes;
mod updates;
mod versions;
mod volume_jobs;
mod world;
