//! Fetches objects from the cluster, for all commands that need them.

mod backup;
mod certificate;
mod cluster;
mod image;
mod network;
mod node;
mod secret_or_config;
mod service;
mod volume;

pub(crate) use backup::{backup_targets, backups, volume_jobs};
pub(crate) use certificate::certificates;
pub(crate) use cluster::{cluster_name, http_settings};
pub(crate) use image::images;
pub(crate) use network::networks;
pub(crate) use node::{Nodes, find_node, nodes};
pub(crate) use secret_or_config::{secrets_or_configs, secrets_or_configs_in_use, tree_outline};
pub(crate) use service::{
    Deployed, check_variables_work, deployed, deployed_with_values, find_service, rows, service,
    service_in_use, services, services_and_routes, services_in_use, tasks, tasks_and_nodes,
};
pub(crate) use volume::{add_sizes, volumes};
