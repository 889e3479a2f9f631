//! Writes the metrics of the cluster's state: objects, nodes, services and tasks. Pure.

use std::collections::BTreeMap;
use std::time::Duration;
use tokio_rustls::rustls::pki_types::CertificateDer;
use weft_core::orchestrator;
use weft_core::store::State;
use weft_pki::RootCert;
use weft_proto::metrics::{Kind, Labels, Page};
use weft_proto::object::{NodeState, Service, UpdateState};
use weft_proto::spec::{Availability, Mode, SecretOrConfigKind, stack_of};
use weft_proto::task_state::TASK_STATES;

/// Writes a page of the state.
pub(super) fn page(state: &State) -> Page {
    let mut page = Page::default();
    write_objects(&mut page, state);
    write_nodes(&mut page, state);
    write_services(&mut page, state);
    page
}

fn write_objects(page: &mut Page, state: &State) {
    page.single(
        Kind::Gauge,
        "weft_store_revision",
        "Revision of the cluster's state on this manager.",
        state.revision(),
    );
    let files = |kind| {
        let files = state.secrets_and_configs();
        files.filter(|file| file.kind == kind).count()
    };
    let objects = [
        ("node", state.nodes().count()),
        ("network", state.networks().count()),
        ("service", state.services().count()),
        ("task", state.count_tasks()),
        ("volume", state.volumes().count()),
        ("secret", files(SecretOrConfigKind::Secret)),
        ("config", files(SecretOrConfigKind::Config)),
        ("user", state.users().count()),
    ];
    let mut family = page.family(Kind::Gauge, "weft_store_objects", "Objects by kind.");
    for (kind, count) in objects {
        family.sample(&[("kind", kind)], count);
    }
    let mut tasks: BTreeMap<_, usize> = TASK_STATES.iter().map(|state| (*state, 0)).collect();
    for task in state.tasks().filter(|task| task.standalone.is_none()) {
        *tasks.entry(task.status.state).or_default() += 1;
    }
    let mut family = page.family(
        Kind::Gauge,
        "weft_tasks",
        "Tasks by state, with the last few that have ended.",
    );
    for (state, count) in tasks {
        family.sample(&[("state", &state.to_string())], count);
    }
    if let Some(cluster) = state.cluster() {
        let root = CertificateDer::from(cluster.root_certificate.clone());
        if let Ok(root) = RootCert::from_der(root) {
            page.single(
                Kind::Gauge,
                "weft_root_certificate_expiry_timestamp_seconds",
                "Expiry time of the cluster's root certificate.",
                root.validity().1,
            );
        }
        page.single(
            Kind::Gauge,
            "weft_autolock_enabled",
            "Whether managers need an unlock key after a restart.",
            cluster.unlock_key.is_some(),
        );
    }
}

fn write_nodes(page: &mut Page, state: &State) {
    let nodes: Vec<_> = state
        .nodes()
        .map(|node| {
            let hostname = node.description.hostname.as_str();
            (node, [("node", hostname), ("node_id", node.id.as_str())])
        })
        .collect();
    let mut up =
        page.family(Kind::Gauge, "weft_node_up", "Whether a node is ready, as managers see it.");
    for (node, labels) in &nodes {
        up.sample(labels, node.status.state == NodeState::Ready);
    }
    let mut active = page.family(
        Kind::Gauge,
        "weft_node_active",
        "Whether a node gets tasks; 0 while it is paused or drained.",
    );
    for (node, labels) in &nodes {
        active.sample(labels, node.spec.availability == Availability::Active);
    }
}

fn write_services(page: &mut Page, state: &State) {
    let counted = |service| (service, orchestrator::count(state, service));
    let services: Vec<_> = state.services().map(|one| counted(&**one)).collect();
    let mut write = |name, help, value: &dyn Fn(&Service, orchestrator::Count) -> Option<u64>| {
        let mut family = page.family(Kind::Gauge, name, help);
        for (service, count) in &services {
            let labels: Labels<'_> = &[
                ("service", service.spec.name.as_str()),
                ("stack", stack_of(&service.spec.labels).unwrap_or_default()),
                ("mode", mode(&service.spec.mode)),
            ];
            if let Some(value) = value(service, *count) {
                family.sample(labels, value);
            }
        }
    };
    write(
        "weft_service_tasks_desired",
        "Desired tasks of a service; for a job, desired completions.",
        &|_, count| Some(count.wanted.into()),
    );
    write(
        "weft_service_tasks_running",
        "Tasks of a service that run on nodes that are up.",
        &|_, count| Some(count.running.into()),
    );
    write(
        "weft_service_tasks_completed",
        "Completed tasks of a job's current run.",
        &|service, count| {
            let job = service.spec.mode.is_job();
            job.then(|| count.completed.into())
        },
    );
    write(
        "weft_service_update_paused",
        "Whether the update or rollback of a service has stopped because tasks failed.",
        &|service, _| {
            let state = service.update.as_ref().map(|update| update.state);
            let paused = [UpdateState::Paused, UpdateState::RollbackPaused];
            Some(state.is_some_and(|state| paused.contains(&state)).into())
        },
    );
    write(
        "weft_service_update_started_timestamp_seconds",
        "Start of the last update of a service.",
        &|service, _| {
            let started = service.update.as_ref()?.started.as_millis();
            let started = Duration::from_millis(u64::try_from(started).ok()?);
            Some(started.as_secs()).filter(|at| *at > 0)
        },
    );
}

fn mode(mode: &Mode) -> &'static str {
    match mode {
        Mode::Replicated { .. } => "replicated",
        Mode::Global => "global",
        Mode::ReplicatedJob { .. } => "replicated-job",
        Mode::GlobalJob => "global-job",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture;
    use weft_core::fixture::{TaskFixture, update_status};
    use weft_proto::object::Object;
    use weft_proto::task_state::TaskState;
    use weft_proto::time::Timestamp;

    #[test]
    fn service_metrics_have_running_and_desired_tasks() {
        let (node, mut web) = (fixture::node(1), fixture::service(1, 3));
        web.spec.labels = [("weft.stack".to_owned(), "shop".to_owned())].into();
        web.update = Some(update_status(UpdateState::Paused, Timestamp::from_millis(7_000)));
        let runs = fixture::task(1, &web).on(&node).state(TaskState::Running);
        let mut drained = fixture::node(2);
        drained.spec.availability = Availability::Drain;
        let id = drained.id;
        let objects: Vec<Object> =
            vec![fixture::cluster().into(), node.into(), drained.into(), web.into(), runs.into()];
        let text = page(&fixture::state(objects)).into_text();
        let labels = "{service=\"svc1\",stack=\"shop\",mode=\"replicated\"}";
        for line in [
            format!("weft_service_tasks_desired{labels} 3"),
            format!("weft_service_tasks_running{labels} 1"),
            format!("weft_service_update_paused{labels} 1"),
            format!("weft_service_update_started_timestamp_seconds{labels} 7"),
            format!("weft_node_up{{node=\"n2\",node_id=\"{id}\"}} 1"),
            format!("weft_node_active{{node=\"n2\",node_id=\"{id}\"}} 0"),
            "weft_store_objects{kind=\"node\"} 2".to_owned(),
            "weft_tasks{state=\"running\"} 1".to_owned(),
            "weft_autolock_enabled 0".to_owned(),
        ] {
            assert!(text.lines().any(|found| found == line), "{line}: {text}");
        }
        assert!(!text.contains("completed"), "it is no job: {text}");
    }
}
