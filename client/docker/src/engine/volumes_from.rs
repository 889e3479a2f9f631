//! Lets `docker run --volumes-from` take a task's data without the files that its node provides. With
//! those, the new container would have the task's resolver and secrets, and be taken for the task.

use crate::engine::engine_api::{EngineApi, JsonRequest, encoded, items, text};
use crate::error::Result;
use axum::extract::Request;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// Target of a mount that the container of every task has, from the directory of the task's files.
const TASK_MARKER: &str = "/.weft-task";

/// Replaces the tasks in the `VolumesFrom` of a new container by their mounts.
pub(super) async fn expand(engine: PathBuf, request: Request) -> Result<Request> {
    let engine = EngineApi(engine);
    let mut request = JsonRequest::read(request).await?;
    let sources: Vec<Value> = items(&request.json["HostConfig"]["VolumesFrom"]).cloned().collect();
    let mut others = Vec::new();
    for source in &sources {
        let (name, mode) = text(source).split_once(':').unwrap_or((text(source), ""));
        let details = engine.find(&format!("/containers/{}/json", encoded(name))).await?;
        match details.and_then(|details| data_mounts(&details, mode == "ro")) {
            Some(mounts) => add(&mut request.json["HostConfig"], mounts),
            None => others.push(source.clone()),
        }
    }
    if others.len() == sources.len() {
        return Ok(request.unchanged());
    }
    request.json["HostConfig"]["VolumesFrom"] = others.into();
    Ok(request.edited())
}

/// Returns the volumes and bind mounts of a container; `None` if it is no task's.
fn data_mounts(details: &Value, read_only: bool) -> Option<Vec<Value>> {
    let marker = items(&details["Mounts"]).find(|mount| mount["Destination"] == TASK_MARKER)?;
    let task_dir = Path::new(text(&marker["Source"])).parent()?;
    let mounts = items(&details["Mounts"]).filter_map(|mount| {
        let target = &mount["Destination"];
        let mut copy = json!({
            "Type": mount["Type"], "Target": target, "ReadOnly": read_only || mount["RW"] == false,
        });
        match text(&mount["Type"]) {
            "bind" if !Path::new(text(&mount["Source"])).starts_with(task_dir) => {
                copy["Source"] = mount["Source"].clone();
            }
            "volume" => {
                let mut asked = items(&details["HostConfig"]["Mounts"]);
                let asked = asked.find(|asked| asked["Target"] == *target);
                let subpath = asked.map(|asked| &asked["VolumeOptions"]["Subpath"]);
                copy["Source"] = mount["Name"].clone();
                copy["VolumeOptions"] = json!({ "NoCopy": true, "Subpath": subpath });
            }
            _ => return None,
        }
        Some(copy)
    });
    Some(mounts.collect())
}

/// Adds mounts at the targets that are still free: as in Docker, the container's own come first.
fn add(host_config: &mut Value, mounts: Vec<Value>) {
    let mut all: Vec<Value> = items(&host_config["Mounts"]).cloned().collect();
    for mount in mounts {
        let target = text(&mount["Target"]);
        let mut binds = items(&host_config["Binds"]);
        if !binds.any(|bind| text(bind).split(':').nth(1) == Some(target))
            && all.iter().all(|other| other["Target"] != target)
        {
            all.push(mount);
        }
    }
    host_config["Mounts"] = all.into();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_gets_the_data_of_a_task_and_not_its_own_files() {
        let bind = |source: &str, target: &str| json!({ "Type": "bind", "Source": source, "Destination": target, "RW": true });
        let mut task = json!({ "Mounts": [
            { "Type": "volume", "Name": "db", "Destination": "/data", "RW": true },
            bind("/srv/a", "/a"),
            bind("/srv/b", "/b"),
            bind("/run/weft/containers/t/resolv.conf", "/etc/resolv.conf"),
        ]});
        assert_eq!(data_mounts(&task, false), None, "not a task");
        let marker = bind("/run/weft/containers/t/permit", TASK_MARKER);
        task["Mounts"].as_array_mut().unwrap().push(marker);
        let mut host_config = json!({ "Binds": ["/backup:/b"] });
        add(&mut host_config, data_mounts(&task, true).unwrap());
        let mounts = items(&host_config["Mounts"]);
        let mounts: Vec<_> =
            mounts.map(|it| (text(&it["Source"]), it["ReadOnly"] == true)).collect();
        assert_eq!(mounts, [("db", true), ("/srv/a", true)]);
    }
}
