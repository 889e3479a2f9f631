//! Defines what a task with a container image needs beyond the launch configuration of a process.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use weft_proto::ServiceId;
use weft_proto::login::Login;
use weft_proto::object::{ImageDataCheck, NestedVolumes};
use weft_proto::spec::{ContainerOptions, Image, Mount};

/// The image and options of a task's container. Where a field is `None`, the image's default
/// applies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageLaunch {
    /// Name of the container, unique on the engine: several nodes may share one.
    pub name: String,
    /// Image.
    pub image: Image,
    /// Working directory.
    pub working_dir: Option<String>,
    /// Stop signal by name.
    pub stop_signal: Option<String>,
    /// Grace period that applies when the container is stopped directly through the engine.
    pub stop_grace: Duration,
    /// Mounts, with all placeholders filled in.
    pub mounts: Vec<Mount>,
    /// Prefix of the names of the slot's own volumes. A slot's next task gets the same ones.
    pub slot: String,
    /// Options.
    pub options: ContainerOptions,
    /// Logins for the image's registry, in the order in which they are tried. Not stored.
    #[serde(skip)]
    pub logins: Vec<Login>,
    /// The task's service. Not stored.
    #[serde(skip)]
    pub service: Option<ServiceId>,
    /// Decides whether the `VOLUME`s of the image keep the data of the task. Not stored.
    #[serde(skip)]
    pub data_check: Option<Box<ImageDataCheck>>,
    /// What becomes of the image's `VOLUME`s below the mounts. Not stored.
    #[serde(skip)]
    pub nested_volumes: NestedVolumes,
    /// Labels by which the engine's users find the task.
    pub labels: BTreeMap<String, String>,
}
