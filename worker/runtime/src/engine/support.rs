//! Describes whether a node can run container images, for the scheduler and for users. Pure.

use crate::engine::client::EngineState;
use crate::engine::docker_setup::Setup;
use std::collections::BTreeSet;
use weft_proto::finding::Finding;
use weft_proto::object::NodeCondition;
use weft_proto::spec::Gpu;

/// Name of the check in `weft doctor`.
const ABOUT: &str = "containers";
/// Advice for when a Docker restart would stop all containers.
const KEEP_CONTAINERS: &str =
    "set \"live-restore\": true in /etc/docker/daemon.json, and run: systemctl reload docker";

/// Whether a node runs container images.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageSupport {
    /// True if it gets tasks with images.
    pub usable: bool,
    /// What runs them, or what is missing.
    pub note: String,
    /// The GPUs that containers can get.
    pub gpus: Vec<Gpu>,
    /// What is wrong with the engine or its disk.
    pub conditions: BTreeSet<NodeCondition>,
}

impl ImageSupport {
    /// A node that is configured not to run images.
    pub fn off() -> Self {
        Self::missing("switched off with --container-engine none")
    }

    fn missing(why: &str) -> Self {
        Self { note: format!("none: {why}"), ..Self::default() }
    }

    /// Derives the support from the engine's state. An unresponsive engine changes nothing, since
    /// it may be restarting.
    pub(super) fn of(state: &EngineState) -> Option<Self> {
        Some(match state {
            EngineState::Unknown | EngineState::Ready(_, Setup::Pending) => return None,
            EngineState::Unusable(why) => Self::missing(why),
            EngineState::Ready(engine, setup) => Self {
                usable: true,
                gpus: Vec::new(),
                conditions: BTreeSet::new(),
                note: match setup {
                    Setup::WithoutLiveRestore | Setup::InSwarm => {
                        format!("{:?}, which stops them when it restarts", engine.kind)
                    }
                    Setup::Complete | Setup::WithoutRuntime | Setup::Pending => {
                        format!("{:?}", engine.kind)
                    }
                },
            },
        })
    }
}

/// Reports whether images can run on this node, and whether containers survive an engine restart.
pub(super) fn diagnose(state: &EngineState) -> Finding {
    match state {
        EngineState::Unknown => Finding::warning(
            ABOUT,
            "the container engine is not responding at the moment: tasks with images wait for it",
            "if this persists, check: systemctl status docker podman.socket",
        ),
        EngineState::Unusable(why) => {
            let text = format!("container images cannot run on this node: {why}");
            let remedy = "services without an image are not affected; for others, fix it or add a node \
                 with Docker or Podman";
            Finding::warning(ABOUT, text, remedy)
        }
        EngineState::Ready(_, Setup::Pending) => Finding::warning(
            ABOUT,
            "the container engine is slow to report its configuration: new containers wait for it",
            "if \"docker info\" is slow too, check that the DNS servers of this machine respond",
        ),
        EngineState::Ready(_, Setup::WithoutLiveRestore) => Finding::warning(
            ABOUT,
            "Docker stops all containers when it restarts, because live-restore is off",
            KEEP_CONTAINERS,
        ),
        EngineState::Ready(_, Setup::InSwarm) => Finding::warning(
            ABOUT,
            "Docker stops all containers when it restarts, as long as it is in Swarm mode",
            "when nothing is left there: docker swarm leave, and then: systemctl restart weft",
        ),
        EngineState::Ready(engine, _) if engine.info.selinux => Finding::warning(
            ABOUT,
            "the container engine uses SELinux, and Weft does not relabel the sources of bind \
             mounts, even with :z or :Z",
            "if a container is denied access to one: chcon -R -t container_file_t DIRECTORY",
        ),
        EngineState::Ready(engine, _) => {
            let socket = engine.socket.display();
            Finding::ok(ABOUT, format!("container images run on {:?} at {socket}", engine.kind))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_an_engine_reports_what_is_missing() {
        let state = EngineState::Unusable("install Docker or Podman".to_owned());
        let support = ImageSupport::of(&state).unwrap();
        assert!(!support.usable);
        assert_eq!(support.note, "none: install Docker or Podman");
        assert_eq!(ImageSupport::of(&EngineState::Unknown), None);
    }
}
