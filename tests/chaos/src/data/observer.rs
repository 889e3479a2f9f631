//! Reads the state of a cluster from its disks, its engines and its manager.

use crate::data::docker_cluster::DockerCluster;
use crate::data::model::{Model, Service, State};
use crate::data::observation::{Container, Node, Observation, Place};
use crate::data::records::{FILE, Records};
use anyhow::Context;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use weft_rig::contract;
use weft_tests::TIMEOUT;

/// Remembers the files that it has read, so that it only parses what was appended.
#[derive(Debug, Default)]
pub(super) struct Observer {
    files: BTreeMap<Place, (String, Records)>,
}

impl Observer {
    pub(super) fn observe(
        &mut self,
        cluster: &DockerCluster,
        model: &Model,
    ) -> anyhow::Result<Observation> {
        let mut seen = Observation::default();
        let existing = model.services.iter().filter(|service| service.state != State::Absent);
        let names = existing.map(Service::name).collect::<Vec<_>>().join(" ");
        let json = |command: &str| -> anyhow::Result<Value> {
            Ok(serde_json::from_str(&cluster.weft(&format!("{command} --format json"))?)?)
        };
        if !names.is_empty() {
            seen.tasks = serde_json::from_value(json(&format!("service ps {names}"))?)?;
        }
        // Each command takes CPU time from the cluster, so these run only when they matter.
        if model.services.iter().any(|service| service.may_pause || service.flaw.is_some()) {
            let services = json("service ls")?;
            let rows = contract::rows(&services).iter();
            let paused = rows.filter(|row| text(&row["update"]).contains("paused"));
            seen.paused = paused.map(|row| text(&row["name"]).to_owned()).collect();
        }
        if model.round.node_step.is_some() || model.round.away.is_some() {
            let nodes = json("node ls")?;
            let is_ready = |node: &Node| {
                let mut rows = contract::rows(&nodes).iter();
                rows.any(|row| row["hostname"] == node.to_string() && row["status"] == "ready")
            };
            seen.down = Node::ALL.into_iter().filter(|node| !is_ready(node)).collect();
        }
        for node in Node::ALL.into_iter().filter(|node| !model.round.is_off(*node)) {
            seen.containers.extend(containers(&cluster.engine(node).socket(), node)?);
        }
        for place in places(cluster)? {
            let records = self.read(&place, &directory(cluster, &place).join(FILE))?;
            seen.copies.insert(place, records);
        }
        Ok(seen)
    }

    fn read(&mut self, place: &Place, file: &Path) -> anyhow::Result<Records> {
        let mut text = match fs::read_to_string(file) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
            read => read?,
        };
        // The last line may be half written.
        text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
        let (parsed, mut records) = (self.files.remove(place))
            .filter(|(parsed, _)| text.starts_with(parsed.as_str()))
            .unwrap_or_default();
        records.parse_more(&text[parsed.len()..]).with_context(|| format!("in {place}"))?;
        self.files.insert(place.clone(), (text, records.clone()));
        Ok(records)
    }
}

/// Returns where this machine sees the files of a copy.
pub(super) fn directory(cluster: &DockerCluster, place: &Place) -> PathBuf {
    match Path::new(&place.source).strip_prefix(cluster.binds()) {
        Ok(name) => cluster.binds_of(place.node).join(name),
        Err(_) => cluster.engine(place.node).volumes_dir().join(&place.source).join("_data"),
    }
}

/// Lists all volumes and bind sources.
fn places(cluster: &DockerCluster) -> anyhow::Result<Vec<Place>> {
    let mut places = Vec::new();
    for node in Node::ALL {
        let volumes = (cluster.engine(node).volumes_dir(), PathBuf::new());
        for (dir, prefix) in [volumes, (cluster.binds_of(node), cluster.binds())] {
            for entry in fs::read_dir(dir)?.flatten().filter(|entry| entry.path().is_dir()) {
                let source = prefix.join(entry.file_name()).display().to_string();
                places.push(Place { node, source });
            }
        }
    }
    Ok(places)
}

/// Lists the containers of tasks. Docker's CLI would take many times as long.
fn containers(socket: &Path, node: Node) -> anyhow::Result<Vec<Container>> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(b"GET /containers/json?all=1 HTTP/1.0\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let (_, body) = response.split_once("\r\n\r\n").context("Docker did not respond")?;
    let listed: Vec<Value> = serde_json::from_str(body).with_context(|| body.to_owned())?;
    Ok(listed.iter().filter_map(|listed| container(listed, node)).collect())
}

fn container(listed: &Value, node: Node) -> Option<Container> {
    let mut name = listed["Names"][0].as_str()?.trim_start_matches('/').split('.');
    let mount = listed["Mounts"].as_array()?.iter().find(|it| it["Destination"] == "/data")?;
    let source = text(&mount[if mount["Type"] == "volume" { "Name" } else { "Source" }]);
    Some(Container {
        service: name.next()?.to_owned(),
        slot: name.next()?.parse().ok()?,
        task: name.next()?.to_owned(),
        place: Place { node, source: source.to_owned() },
        state: text(&listed["State"]).to_owned(),
    })
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
