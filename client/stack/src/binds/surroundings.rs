//! What the decision about bind mounts needs to know of this machine and of the cluster.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use weft_archive::{Found, Outline};
use weft_proto::NodeId;
use weft_proto::spec::{Constraint, FileRef, ServiceSpec};

/// This machine and the cluster.
pub struct Surroundings<'a> {
    /// Reads a path of this machine.
    pub look: &'a dyn Fn(&Path) -> Found,
    /// Checks whether Git ignores a path in a source, or a directory that it is in. It gets the source,
    /// the path below it, which need not exist, and whether that is a directory.
    pub git_ignores: &'a dyn Fn(&Path, &Path, bool) -> bool,
    /// This machine, if it is a node of the cluster.
    pub here: Option<Here<'a>>,
    /// The services that the stack has now.
    pub services: Vec<ServiceSpec>,
    /// What those have of their writable sources, as far as the managers can tell.
    pub outlines: Vec<(FileRef, Outline)>,
    /// The volumes that exist, each with whether it may have data.
    pub volumes: BTreeMap<String, bool>,
    /// The volumes that the stack owns. One that was handed to it has another stack in its name.
    pub owned: Vec<String>,
    /// What services have written to directories of nodes, also those that were removed since.
    pub node_data: Vec<NodeData>,
    /// Tasks can run on more than one node.
    pub several_nodes: bool,
}

/// The node on which the stack is deployed.
#[derive(Clone, Copy)]
pub struct Here<'a> {
    /// Its ID.
    pub id: NodeId,
    /// Checks whether it meets a constraint.
    pub meets: &'a dyn Fn(&Constraint) -> bool,
}

/// The source of a bind mount that holds the current data of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeData {
    /// Name of the service in the cluster.
    pub service: String,
    /// The node.
    pub node: NodeId,
    /// The path on it.
    pub path: String,
}

impl<'a> Surroundings<'a> {
    /// A new cluster of several nodes, seen from a machine outside.
    pub fn new(look: &'a dyn Fn(&Path) -> Found) -> Self {
        Surroundings {
            look,
            git_ignores: &|_, _, _| false,
            here: None,
            services: Vec::new(),
            outlines: Vec::new(),
            volumes: BTreeMap::new(),
            owned: Vec::new(),
            node_data: Vec::new(),
            several_nodes: true,
        }
    }

    pub(super) fn outline(&self, tree: &FileRef) -> Option<&Outline> {
        self.outlines.iter().find(|(known, _)| known == tree).map(|(_, outline)| outline)
    }

    pub(super) fn service(&self, name: &str) -> Option<&ServiceSpec> {
        self.services.iter().find(|spec| spec.name.as_str() == name)
    }
}

impl fmt::Debug for Surroundings<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Surroundings").field("here", &self.here).finish_non_exhaustive()
    }
}

impl fmt::Debug for Here<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Here").field("id", &self.id).finish_non_exhaustive()
    }
}
