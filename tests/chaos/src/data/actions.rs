//! Carries out steps, with the commands that a user would type.

use crate::data::docker_cluster::DockerCluster;
use crate::data::model::{Service, State, Storage};
use crate::data::observation::{Container, Place};
use crate::data::observer::directory;
use crate::data::records::{FILE, Records};
use crate::data::step::{Flaw, NodeEvent, NodeStep, Order, Step};
use std::fs;
use weft_tests::Docker;

const IMAGE: &str = "recorder:1";
const IMAGE_WITH_VOLUME: &str = "recorder:volume";

const IMPOSSIBLE_CONSTRAINT: &str = "node.labels.none==has-this";

/// Options of every service. They shorten the waits that have nothing to do with data.
const QUICK: &str = "--pull never --restart-delay 300ms --update-parallelism 0 \
    --update-monitor 200ms --rollback-parallelism 0 --rollback-monitor 200ms";

/// Builds the images of the tasks.
pub(super) fn import_images(engine: &Docker) -> anyhow::Result<()> {
    let files = [("recorder", include_str!("recorder.sh"))];
    let changes = ["ENV PATH=/bin", r#"CMD ["/recorder"]"#, "VOLUME /data"];
    engine.import(IMAGE, &files, &changes[..2])?;
    engine.import(IMAGE_WITH_VOLUME, &files, &changes)
}

/// A step, with the service before and after it.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) step: Step,
    pub(super) before: Service,
    pub(super) after: Service,
}

/// Takes a step, and does not wait for its effect.
pub(super) fn take(cluster: &DockerCluster, change: &Change) -> anyhow::Result<()> {
    let Change { step, before, after } = change;
    let name = after.name();
    let weft = |line: String| cluster.weft(&line).map(drop);
    match step {
        Step::Create { .. } => {
            if before.state != State::Absent {
                weft(format!("service rm -d {}", before.name()))?;
            }
            weft(format!("service create -d --name {name} {}", spec(cluster, after)))
        }
        Step::Remove => weft(format!("service rm -d {name}")),
        Step::Update(order) => {
            let mend = before.flaw.map(|flaw| mend(flaw, after)).unwrap_or_default();
            weft(update(after, *order, &format!("--env-add REVISION={} {mend}", after.revision)))
        }
        Step::BadUpdate(flaw, order) => weft(update(after, *order, &spoil(cluster, *flaw))),
        Step::Rollback => weft(format!("service rollback -d {name}")),
        Step::Scale(replicas) => weft(format!("service scale -d {name}={replicas}")),
        Step::Stop => weft(format!("service stop -d {name}")),
        Step::Start => weft(format!("service start -d {name}")),
        Step::RestartContainer(container) => attempt(cluster, "restart", container),
        Step::StartContainer(container) => attempt(cluster, "start", container),
        Step::RemoveContainer(container) => {
            cluster.engine(container.place.node).run(&["rm", "-f", &container.name()]).map(drop)
        }
        Step::RemoveCopy { place, .. } => remove_copy(cluster, place),
        Step::EmptyCopy { place, .. } => {
            match fs::remove_file(directory(cluster, place).join(FILE)) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
                removed => Ok(removed?),
            }
        }
        Step::MakeCopy { place, records, .. } => make_copy(cluster, place, records),
        Step::Choose { slot, place: Place { node, source }, records, names_replica } => {
            let replica = names_replica.then(|| format!("--replica {name}.{slot}"));
            let empty = if records.is_empty() { "--empty" } else { "" };
            let line =
                format!("volume use {source} {node} {} {empty}", replica.unwrap_or_default());
            cluster.cluster.wait(&format!("{node} to report the data in {source}"), || {
                // Nodes take a while to come back, and to notice a copy that was made by hand.
                let result = weft(line.clone());
                let unnoticed = result.as_ref().is_err_and(|error| {
                    ["no data", "when it is back"]
                        .iter()
                        .any(|text| error.to_string().contains(text))
                });
                (!unnoticed).then_some(result)
            })?
        }
    }
}

/// Takes the step of a node. Daemons and engines that it starts respond when it returns.
pub(super) fn take_on_node(cluster: &mut DockerCluster, step: NodeStep) -> anyhow::Result<()> {
    let node = step.node;
    let availability = |to| cluster.weft(&format!("node update --availability {to} {node}"));
    match step.event {
        NodeEvent::Drain => availability("drain").map(drop),
        NodeEvent::Activate => availability("active").map(drop),
        NodeEvent::PowerOff => cluster.power_off(node),
        NodeEvent::PowerOn => cluster.power_on(node),
        NodeEvent::Reboot => cluster.power_off(node).and_then(|()| cluster.power_on(node)),
        NodeEvent::RestartDaemon => {
            cluster.host(node)?.stop_daemon()?;
            cluster.start_daemon(node)
        }
        NodeEvent::KillDaemon => {
            cluster.host(node)?.kill_daemon()?;
            cluster.start_daemon(node)
        }
        NodeEvent::RestartEngine => cluster.restart_engine(node),
        NodeEvent::Prune => {
            cluster.engine(node).run(&["system", "prune", "--force", "--volumes"]).map(drop)
        }
    }
}

fn image(service: &Service) -> &'static str {
    if service.storage == Storage::ImageVolume { IMAGE_WITH_VOLUME } else { IMAGE }
}

fn spec(cluster: &DockerCluster, service: &Service) -> String {
    const SLOT: &str = "{{.Task.Slot}}";
    let Service { replicas, revision, .. } = service;
    let (data, image) = (service.data(), image(service));
    let mount = match service.storage {
        Storage::NamedVolume => format!("--mount source={data},target=/data"),
        Storage::VolumePerSlot => format!("--mount source={data}-{SLOT},target=/data"),
        Storage::ImageVolume => String::new(),
        Storage::BindMount => format!("--volume {}/{data}:/data", cluster.binds().display()),
    };
    let network = if service.host_network { "--network host" } else { "" };
    format!(
        "--image {image} --replicas {replicas} {mount} {network} {QUICK} \
         --env DATA={data} --env SLOT={SLOT} --env REVISION={revision}"
    )
}

fn update(service: &Service, order: Order, options: &str) -> String {
    let order = match order {
        Order::StopFirst => "stop-first",
        Order::StartFirst => "start-first",
    };
    let name = service.name();
    format!("service update -d {name} --update-order {order} --rollback-order {order} {options}")
}

fn spoil(cluster: &DockerCluster, flaw: Flaw) -> String {
    match flaw {
        Flaw::WrongTag => "--image recorder:latset".to_owned(),
        Flaw::ImpossibleConstraint => format!("--constraint-add {IMPOSSIBLE_CONSTRAINT}"),
        Flaw::MissingBindSource => {
            format!(
                "--mount-add type=bind,source={}/missing,target=/more",
                cluster.binds().display()
            )
        }
    }
}

fn mend(flaw: Flaw, service: &Service) -> String {
    match flaw {
        Flaw::WrongTag => format!("--image {}", image(service)),
        Flaw::ImpossibleConstraint => format!("--constraint-rm {IMPOSSIBLE_CONSTRAINT}"),
        Flaw::MissingBindSource => "--mount-rm /more".to_owned(),
    }
}

/// Tries to start a container by hand. Weft may prevent that, so a failure is no error.
fn attempt(cluster: &DockerCluster, verb: &str, container: &Container) -> anyhow::Result<()> {
    let _refused = cluster.engine(container.place.node).run(&[verb, &container.name()]);
    Ok(())
}

fn remove_copy(cluster: &DockerCluster, place: &Place) -> anyhow::Result<()> {
    if !place.is_volume() {
        return Ok(fs::remove_dir_all(directory(cluster, place))?);
    }
    let engine = cluster.engine(place.node);
    let users = engine.run(&["ps", "-aq", "--filter", &format!("volume={}", place.source)])?;
    // Weft may be quicker, at removing a container and at creating the next one. The model learns
    // from the disk whether the volume is gone.
    let _gone = engine.run(&["rm", "-f"].into_iter().chain(users.lines()).collect::<Vec<_>>());
    let _in_use = engine.run(&["volume", "rm", &place.source]);
    Ok(())
}

fn make_copy(cluster: &DockerCluster, place: &Place, records: &Records) -> anyhow::Result<()> {
    let dir = directory(cluster, place);
    if place.is_volume() {
        cluster.engine(place.node).run(&["volume", "create", &place.source])?;
    } else {
        fs::create_dir(&dir)?;
    }
    if !records.is_empty() {
        fs::write(dir.join(FILE), records.text())?;
    }
    Ok(())
}
