//! Gives Weft's Docker socket to the tasks that mount the engine's.
//!
//! In Swarm mode the engine's socket is also the cluster's, and tools such as Traefik rely on that.
//! Weft's socket serves the cluster and forwards the rest to the engine. The exchange happens on the
//! node, the only place where links can be resolved, and leaves the service's spec as it was written.

use crate::engine::ImageLaunch;
use crate::engine::client::EngineKind;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use weft_proto::defaults::DOCKER_SOCKET_NAME;
use weft_proto::spec::{MountSource, keeps_engine_socket};

/// Where Docker listens by default. These count even if nothing is there, as on a node with Podman.
const DOCKER_SOCKETS: [&str; 2] = ["/run/docker.sock", "/var/run/docker.sock"];

/// Returns the container with `api` as the source of each mount of the engine's socket.
///
/// # Errors
/// The label has an unknown value.
pub(super) fn redirect(
    container: &ImageLaunch,
    kind: EngineKind,
    engine: &Path,
    api: &Path,
) -> Result<ImageLaunch, String> {
    let mut container = container.clone();
    if keeps_engine_socket(&container.options.labels)? {
        return Ok(container);
    }
    for mount in &mut container.mounts {
        if let MountSource::Bind(bind) = &mut mount.source
            && expects_docker(Path::new(&bind.path), Path::new(&mount.target), kind, engine)
        {
            bind.path = api.display().to_string();
            bind.create = false;
        }
    }
    Ok(container)
}

/// Checks whether a bind mount is meant to reach the node's Docker.
fn expects_docker(source: &Path, target: &Path, kind: EngineKind, engine: &Path) -> bool {
    let leads_to = |socket: &Path| is_same_file(source, socket) || place(source) == place(socket);
    let has_dockers_name = |path: &Path| path.ends_with(DOCKER_SOCKET_NAME);
    // Podman's own clients use an API that Weft does not forward.
    let as_docker =
        kind == EngineKind::Docker || has_dockers_name(source) || has_dockers_name(target);
    DOCKER_SOCKETS.iter().any(|socket| leads_to(Path::new(socket)))
        || (as_docker && leads_to(engine))
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    let id = |path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    id(one).is_some_and(|one| id(other) == Some(one))
}

/// Resolves the directory of a path, whose last part need not exist.
fn place(path: &Path) -> PathBuf {
    let resolved = || Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
    resolved().unwrap_or_else(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::fake_engine::launch;
    use crate::fixture::task_id;
    use std::os::unix::fs::symlink;
    use weft_proto::spec::{BindSource, Mount, Propagation};

    const API: &str = "/run/weft/docker.sock";

    fn mounting(source: &Path, target: &str) -> ImageLaunch {
        let mut container = *launch(task_id(1)).image.unwrap();
        let path = source.display().to_string();
        let bind = BindSource { path, propagation: Propagation::default(), create: true };
        let source = MountSource::Bind(bind);
        container.mounts = vec![Mount { target: target.to_owned(), read_only: true, source }];
        container
    }

    fn is_redirected(container: &ImageLaunch, kind: EngineKind, engine: &Path) -> bool {
        let changed = redirect(container, kind, engine, Path::new(API)).unwrap();
        assert!(changed.mounts[0].read_only);
        matches!(&changed.mounts[0].source, MountSource::Bind(bind) if bind.path == API && !bind.create)
    }

    #[test]
    fn every_path_to_the_engines_socket_leads_to_wefts() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        let engine = at("engine");
        fs::write(&engine, "").unwrap();
        fs::write(at("docker.sock"), "").unwrap();
        symlink("engine", at("link")).unwrap();
        symlink(dir.path(), at("dir")).unwrap();
        fs::hard_link(&engine, at("hard")).unwrap();
        let leads =
            |source: &Path| is_redirected(&mounting(source, "/s"), EngineKind::Docker, &engine);
        let usual = ["/var/run/docker.sock", "//run/./docker.sock/", "/run/../run/docker.sock"];
        let own = ["engine", "link", "dir/engine", "hard"].map(at);
        for source in usual.map(PathBuf::from).into_iter().chain(own) {
            assert!(leads(&source), "{}", source.display());
        }
        for source in [at("docker.sock"), at("missing"), at("dir"), "/var/run".into(), "/".into()] {
            assert!(!leads(&source), "{}", source.display());
        }
    }

    #[test]
    fn podmans_socket_is_exchanged_only_where_it_stands_in_for_dockers() {
        let engine = Path::new("/none/podman.sock");
        let leads = |target| is_redirected(&mounting(engine, target), EngineKind::Podman, engine);
        assert!(leads("/var/run/docker.sock"));
        assert!(!leads("/run/podman/podman.sock"));
    }

    #[test]
    fn a_label_asks_for_the_plain_engine_and_a_wrong_one_is_refused() {
        let engine = Path::new("/run/docker.sock");
        let labeled = |value: &str| {
            let mut container = mounting(engine, "/s");
            container.options.labels.insert("weft.docker.socket".to_owned(), value.to_owned());
            container
        };
        assert!(is_redirected(&labeled("cluster"), EngineKind::Docker, engine));
        assert!(!is_redirected(&labeled("engine"), EngineKind::Docker, engine));
        let wrong = redirect(&labeled("Engine"), EngineKind::Docker, engine, Path::new(API));
        assert!(wrong.unwrap_err().contains("expected cluster or engine"));
    }
}
