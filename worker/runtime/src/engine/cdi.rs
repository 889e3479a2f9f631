//! Finds the node's GPUs in the files of the Container Device Interface (CDI), which the tools of
//! vendors write. The engine reads the same files, and gives a container what they list.

use crate::engine::Shared;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tracing::warn;
use weft_proto::spec::{ALL_GPUS, Gpu};
use weft_proto::time::next_poll;

/// The standard directories. A device in the second overrides one of the same name in the first.
const DIRS: [&str; 2] = ["/etc/cdi", "/var/run/cdi"];
/// Interval between scans. Drivers write their files late in a boot, and again in an upgrade.
const SCAN_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
struct Spec {
    /// `VENDOR/CLASS`.
    kind: String,
    devices: Vec<Device>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Device {
    name: String,
    #[serde(default)]
    container_edits: Edits,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Edits {
    device_nodes: Option<Vec<DeviceNode>>,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "camelCase")]
struct DeviceNode {
    path: PathBuf,
    host_path: Option<PathBuf>,
}

/// The result of a scan.
struct Inventory {
    gpus: Vec<Gpu>,
    /// The files that cannot be read, and why.
    unreadable: BTreeMap<PathBuf, String>,
}

/// Publishes the node's GPUs whenever they change, until the future is dropped.
pub(super) async fn follow(shared: Arc<Shared>) {
    let mut logged = BTreeMap::new();
    loop {
        let Inventory { gpus, unreadable } = scan(&DIRS.map(Path::new));
        for (file, error) in unreadable.iter().filter(|(file, _)| !logged.contains_key(*file)) {
            warn!(file = %file.display(), error, "cannot read a CDI file: its GPUs are not used");
        }
        logged = unreadable;
        shared.support.send_if_modified(|known| {
            let changed = known.gpus != gpus;
            known.gpus = gpus;
            changed
        });
        next_poll(SCAN_INTERVAL).await;
    }
}

/// Returns the node's GPUs.
pub(super) fn current() -> Vec<Gpu> {
    scan(&DIRS.map(Path::new)).gpus
}

fn scan(dirs: &[&Path]) -> Inventory {
    let (mut specs, mut unreadable) = (Vec::new(), BTreeMap::new());
    for dir in dirs {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        files.retain(|file| file.extension().is_some_and(|end| end == "json" || end == "yaml"));
        files.sort();
        for file in files {
            match read(&file) {
                Ok(spec) => specs.push(spec),
                Err(error) => _ = unreadable.insert(file, error),
            }
        }
    }
    Inventory { gpus: gpus(specs), unreadable }
}

/// JSON is YAML too.
fn read(file: &Path) -> Result<Spec, String> {
    let text = fs::read_to_string(file).map_err(|error| error.to_string())?;
    serde_saphyr::from_str(&text).map_err(|error| error.to_string())
}

/// Lists each GPU once. Vendors describe it by index, by UUID and as a part of `all`.
fn gpus(specs: Vec<Spec>) -> Vec<Gpu> {
    let mut kinds: BTreeMap<String, Vec<Device>> = BTreeMap::new();
    for spec in specs.into_iter().filter(|spec| spec.kind.ends_with("/gpu")) {
        let devices = kinds.entry(spec.kind).or_default();
        devices.retain(|old| spec.devices.iter().all(|new| new.name != old.name));
        devices.extend(spec.devices);
    }
    let mut found: Vec<(Vec<DeviceNode>, Gpu)> = Vec::new();
    for (kind, mut devices) in kinds {
        // Under WSL, that is the only one.
        if devices.len() > 1 {
            devices.retain(|device| device.name != ALL_GPUS);
        }
        // Indexes shift when a card drops out, and a reservation must not.
        devices.sort_by_key(|device| device.name.chars().all(|c| c.is_ascii_digit() || c == ':'));
        for device in devices {
            let name = format!("{kind}={}", device.name);
            let nodes = device.container_edits.device_nodes.unwrap_or_default();
            match found.iter_mut().find(|(known, _)| !nodes.is_empty() && *known == nodes) {
                Some((_, gpu)) => gpu.aliases.push(name),
                None => found.push((nodes, Gpu { name, aliases: Vec::new() })),
            }
        }
    }
    found.into_iter().map(|(_, gpu)| gpu).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The shape of what `nvidia-ctk cdi generate` writes.
    const NVIDIA: &str = r#"---
cdiVersion: 0.5.0
containerEdits:
  deviceNodes:
  - path: /dev/nvidiactl
devices:
- containerEdits:
    deviceNodes:
    - path: /dev/nvidia0
    hooks:
    - {hookName: createContainer, path: /usr/bin/nvidia-cdi-hook}
  name: "0"
- {name: 1, containerEdits: {deviceNodes: [{path: /dev/nvidia1}]}}
- {name: GPU-aa, containerEdits: {deviceNodes: [{path: /dev/nvidia0}]}}
- {name: all, containerEdits: {deviceNodes: [{path: /dev/nvidia0}, {path: /dev/nvidia1}]}}
kind: nvidia.com/gpu
"#;

    /// Scans directories with these files, and returns the names of each GPU and the unreadable
    /// files.
    fn scanned(files: &[(&str, &str)]) -> (Vec<String>, usize) {
        let root = tempfile::tempdir().unwrap();
        let dirs = ["etc", "run", "missing"].map(|dir| root.path().join(dir));
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let found = scan(&dirs.each_ref().map(PathBuf::as_path));
        let names = |gpu: &Gpu| gpu.names().cloned().collect::<Vec<_>>().join(" ");
        (found.gpus.iter().map(names).collect(), found.unreadable.len())
    }

    #[test]
    fn a_gpu_with_several_names_or_in_several_files_counts_once() {
        let expected = ["nvidia.com/gpu=GPU-aa nvidia.com/gpu=0", "nvidia.com/gpu=1"];
        assert_eq!(scanned(&[("etc/nvidia.yaml", NVIDIA)]).0, expected);
        let edited = format!("\u{feff}{}", NVIDIA.replace('\n', "\r\n"));
        let twice = scanned(&[("etc/nvidia.yaml", &edited), ("run/nvidia.yaml", NVIDIA)]);
        assert_eq!(twice, (expected.map(str::to_owned).into(), 0));
    }

    #[test]
    fn other_devices_and_broken_files_hide_no_gpu() {
        let json = "{\n\t\"kind\": \"amd.com/gpu\",\n\t\"devices\": [{\"name\": \"all\"}]\n}";
        let found = scanned(&[
            ("etc/amd.json", json),
            ("etc/broken.yaml", &NVIDIA[..90]),
            ("etc/nvidia.yaml.bak", NVIDIA),
            ("run/camera.yaml", &NVIDIA.replace("/gpu", "/camera")),
        ]);
        assert_eq!(found, (vec!["amd.com/gpu=all".to_owned()], 1));
    }
}
