//! Makes the fake cluster respond with text that would take over a terminal, wherever a manager
//! passes on free text.

use super::Fake;
use super::objects::{NOW, log_line, member, meta, node, node_id, tasks};
use tonic::Status;
use weft_proto::object::{JobKind, JobPhase, JobVolume, VolumeJob};
use weft_proto::time::Timestamp;
use weft_proto::{VolumeJobId, fixture, wire};

/// Sets the title, clears the screen with C0 and with C1, overwrites and reverses the line, and
/// starts one of its own.
pub(crate) const UNTRUSTED: &str = "\x1b]0;x\x07\x1b[9J\u{9b}9J\x7f\x08\r\u{202e}\nFORGED";
pub(crate) const FORGED: &str = "FORGED";

fn text() -> String {
    UNTRUSTED.to_owned()
}

fn labels() -> Vec<wire::Label> {
    let label = |key: &str, value: &str| wire::Label { key: key.into(), value: value.into() };
    vec![label("com.docker.stack.namespace", "web"), label("note", UNTRUSTED)]
}

impl Fake {
    /// Makes every call fail with the text.
    pub(crate) fn fail_untrusted(&self) {
        let api = include_str!("../../../proto/proto/weft/v1/control.proto");
        let calls =
            api.lines().filter_map(|line| line.trim().strip_prefix("rpc ")?.split_once('('));
        for (method, _) in calls {
            self.cluster.set_error(method, Status::failed_precondition(UNTRUSTED));
        }
    }

    /// Fills the cluster with one object of each kind, called `web`.
    pub(crate) fn fill_untrusted(&self) {
        let (fake, shown) = (&self.cluster, None);
        let (service, node) = (service(), untrusted_node());
        let listing = wire::ServiceListing {
            service: Some(service.clone()),
            wanted: 1,
            ..Default::default()
        };
        let services = vec![listing];
        fake.set_response(
            "ListServices",
            &wire::ListServicesResponse { services, ..Default::default() },
        );
        let (written, warnings) = (Some(service.clone()), vec![text()]);
        let created = wire::CreateServiceResponse {
            service: written.clone(),
            warnings: warnings.clone(),
            image_refused: false,
        };
        fake.set_response("CreateService", &created);
        let updated = wire::UpdateServiceResponse {
            service: written,
            warnings,
            moving: 0,
            image_refused: false,
        };
        fake.set_response("UpdateService", &updated);
        let mut tasks = tasks(&service);
        for status in tasks.iter_mut().filter_map(|task| task.status.as_mut()) {
            (status.message, status.error) = (text(), text());
        }
        let nodes = vec![node.clone()];
        let listed = wire::ListTasksResponse { tasks, nodes: nodes.clone(), ..Default::default() };
        fake.set_response("ListTasks", &listed);
        let (members, self_node_id) = (vec![member()], node_id());
        let listed = wire::ListNodesResponse { nodes, members, self_node_id, ..Default::default() };
        fake.set_response("ListNodes", &listed);
        let updated = wire::UpdateNodeResponse {
            node: Some(node.clone()),
            notes: vec![text()],
            volumes_can_move: false,
        };
        fake.set_response("UpdateNode", &updated);
        let mut network = wire::Network::from(&fixture::network(1));
        network.spec.as_mut().unwrap().labels = labels();
        fake.set_response(
            "ListNetworks",
            &wire::ListNetworksResponse { networks: vec![network], shown },
        );
        fake.set_response("ListSecrets", &materials(wire::MaterialKind::Secret, ""));
        self.set_config_data("data");
        fake.set_response("ListVolumes", &volumes());
        let image = Some((&fixture::stored_image("web", Some("web"), "layer")).into());
        let images = vec![wire::ImageListing { image, copies: 1, services: vec![text()] }];
        fake.set_response("ListImages", &wire::ListImagesResponse { images, ..Default::default() });
        fake.set_response("Watch", &node_update(node));
        fake.set_response("ServiceLogs", &wire::LogLine { note: text(), ..log_line("", false) });
        self.fill_reports();
        self.fill_backups();
        self.fill_receivers();
        self.fill_dns_names();
        self.fill_releases();
    }

    fn fill_releases(&self) {
        let changes =
            vec![wire::ServiceDifference { service: text(), action: text(), keys: vec![text()] }];
        let step = wire::StepListing {
            service: "web".to_owned(),
            error: text(),
            progress: text(),
            ..Default::default()
        };
        let release = wire::ReleaseListing {
            state: "paused".to_owned(),
            reason: text(),
            author: text(),
            message: text(),
            commit: text(),
            changes: changes.clone(),
            steps: vec![step],
            ..Default::default()
        };
        let listed = wire::ListReleasesResponse {
            releases: vec![release],
            supported: true,
            files: Vec::new(),
        };
        self.cluster.set_response("ListReleases", &listed);
        self.cluster.set_response("DiffReleases", &wire::DiffReleasesResponse { from: 1, changes });
        self.cluster.set_response(
            "RollbackStack",
            &wire::RollbackStackResponse { number: 1, ..Default::default() },
        );
    }

    fn fill_dns_names(&self) {
        let names = vec![wire::ManagedName {
            name: text(),
            pause: text(),
            served: vec![text()],
            ..Default::default()
        }];
        let nodes = vec![wire::DnsNode {
            hostname: text(),
            omission: text(),
            explanation: text(),
            ..Default::default()
        }];
        self.cluster.set_response("ListDnsNames", &wire::ListDnsNamesResponse { names, nodes });
        let changes = wire::DnsNameChanges {
            removed: vec![text()],
            warnings: vec![text()],
            ..Default::default()
        };
        self.cluster.set_response("AddDnsName", &changes);
        self.cluster.set_response("ResumeDnsName", &changes);
        let issuers = vec![wire::Issuer {
            name: text(),
            url: text(),
            scopes: vec![text()],
            ..Default::default()
        }];
        self.cluster
            .set_response("ListIssuers", &wire::ListIssuersResponse { issuers, audience: text() });
    }

    fn fill_receivers(&self) {
        let receivers = vec![wire::ReceiverListing {
            name: text(),
            format: text(),
            stack: text(),
            problems: vec![text()],
            error: text(),
            ..Default::default()
        }];
        self.cluster.set_response(
            "ListReceivers",
            &wire::ListReceiversResponse { receivers, knows_options: true },
        );
    }

    fn fill_backups(&self) {
        let fake = &self.cluster;
        fake.set_response("StartVolumeJob", &wire::StartVolumeJobResponse { job: Some(job()) });
        fake.set_response("ListVolumeJobs", &wire::ListVolumeJobsResponse { jobs: vec![job()] });
        fake.set_response(
            "CancelVolumeJob",
            &wire::CancelVolumeJobResponse { job_id: text(), warnings: vec![text()] },
        );
        let backup = Some(wire::BackupRecord { snapshot: text(), ..Default::default() });
        let backups =
            vec![wire::BackupListing { backup, volume: text(), target: text(), former: true }];
        fake.set_response(
            "ListBackups",
            &wire::ListBackupsResponse { backups, missing: Vec::new() },
        );
        let targets = vec![wire::BackupTargetListing {
            name: text(),
            location: text(),
            problems: vec![text()],
            ..Default::default()
        }];
        fake.set_response("ListBackupTargets", &wire::ListBackupTargetsResponse { targets });
        let added = wire::AddBackupTargetResponse { job_id: text(), recovery_key: text() };
        fake.set_response("AddBackupTarget", &added);
        fake.set_response("GetRecoveryKey", &wire::GetRecoveryKeyResponse { recovery_key: text() });
    }

    pub(crate) fn set_config_data(&self, data: &str) {
        self.cluster.set_response("ListConfigs", &materials(wire::MaterialKind::Config, data));
    }

    fn fill_reports(&self) {
        let fake = &self.cluster;
        let actor = wire::Actor { identity: text(), origin: text(), call: text(), summary: text() };
        let records = vec![wire::AuditRecord {
            revision: 1,
            at_ms: NOW,
            actor: Some(actor),
            ..Default::default()
        }];
        fake.set_response("ListAudit", &wire::ListAuditResponse { records, revision: 1 });
        let grade = wire::finding::Grade::Problem.into();
        let finding =
            wire::Finding { about: "way".to_owned(), grade, says: text(), remedy: text() };
        let backend =
            wire::explain_response::Backend { hostname: text(), why: text(), ..Default::default() };
        let explained = wire::ExplainResponse {
            task: "web.1".to_owned(),
            findings: vec![finding],
            backends: vec![backend],
        };
        fake.set_response("Explain", &explained);
        let stats = wire::GetStatsResponse {
            services: vec![wire::UsageStats { name: text(), ..Default::default() }],
            missing: vec![wire::MissingStats { hostname: text(), ..Default::default() }],
            ..Default::default()
        };
        fake.set_response("GetStats", &stats);
        let problems = vec![wire::Problem {
            key: text(),
            title: text(),
            evidence: vec![text()],
            object: Some(wire::ObjectRef { name: "web".to_owned(), ..Default::default() }),
            remedy: text(),
            command: text(),
            ..Default::default()
        }];
        fake.set_response(
            "ListProblems",
            &wire::ListProblemsResponse { problems, cluster_name: text(), idle_mutes: Vec::new() },
        );
        fake.set_response("MuteProblem", &wire::MuteProblemResponse {});
        let entries =
            vec![wire::HistoryEntry { title: text(), details: vec![text()], ..Default::default() }];
        fake.set_response("ListHistory", &wire::ListHistoryResponse { entries, truncated: false });
        let certificates = vec![wire::HostCertificate {
            host: "web".to_owned(),
            error: text(),
            ..Default::default()
        }];
        fake.set_response(
            "ListCertificates",
            &wire::ListCertificatesResponse { certificates, shown: None },
        );
        let keys = wire::GetKeysResponse { awaited_hostnames: vec![text()], ..Default::default() };
        fake.set_response("GetKeys", &keys);
        let token = wire::JoinToken { name: text(), labels: labels(), ..Default::default() };
        self.state.lock().unwrap().tokens = vec![token];
    }
}

fn service() -> wire::Service {
    let mut service = wire::Service::from(&fixture::service(1, 1));
    service.meta = Some(meta(2));
    let spec = service.spec.as_mut().unwrap();
    (spec.name, spec.labels) = ("web".to_owned(), labels());
    let task = spec.task.as_mut().unwrap();
    task.command = vec!["fail".to_owned(), text()];
    task.env = vec![format!("NOTE={UNTRUSTED}")];
    let state = wire::update_status::State::Paused.into();
    service.update = Some(wire::UpdateStatus {
        state,
        started_ms: NOW,
        ended_ms: Some(NOW),
        message: text(),
        restart_from: None,
        automatic: false,
        forced: false,
        shortage: 0,
        superseded: false,
    });
    service
}

fn untrusted_node() -> wire::Node {
    let mut node = node();
    node.spec.as_mut().unwrap().labels = labels();
    node.status.as_mut().unwrap().message = text();
    let it = node.description.as_mut().unwrap();
    (it.hostname, it.os, it.version) = ("web".to_owned(), text(), text());
    (it.arch, it.container_engine) = (text(), text());
    node
}

fn node_update(node: wire::Node) -> wire::WatchEvent {
    let object = |node| wire::Object { kind: Some(wire::object::Kind::Node(node)) };
    let step = wire::WatchStep {
        kind: Some(wire::watch_step::Kind::Put(object(node))),
        before: Some(object(super::objects::node())),
    };
    let change = wire::WatchChange { revision: 2, previous: 1, at_ms: NOW, steps: vec![step] };
    wire::WatchEvent { kind: Some(wire::watch_event::Kind::Change(change)) }
}

fn materials(kind: wire::MaterialKind, data: &str) -> wire::ListMaterialsResponse {
    let material = wire::Material {
        id: fixture::secret_or_config_id(1).to_string(),
        kind: kind.into(),
        spec: Some(wire::MaterialSpec {
            name: "web".to_owned(),
            labels: labels(),
            template: false,
        }),
        versions: vec![wire::MaterialVersion { number: 1, at_ms: NOW, data: data.into() }],
        ..wire::Material::default()
    };
    let listing = wire::MaterialListing {
        material: Some(material),
        used_by: vec![text()],
        in_use: vec![wire::VersionInUse { version: 1, services: vec![text()] }],
    };
    wire::ListMaterialsResponse { materials: vec![listing], shown: None }
}

/// A move that has succeeded.
fn job() -> wire::JobListing {
    let (id, now) = (VolumeJobId::from_entropy(1), Timestamp::from_millis(NOW));
    let mut job = VolumeJob::new(id, JobKind::Move, vec![JobVolume::named("web")], now);
    (job.phase, job.error, job.progress.step) = (JobPhase::Done, text(), text());
    wire::JobListing {
        job: Some((&job).into()),
        from_hostname: text(),
        to_hostname: text(),
        warnings: vec![text()],
        ..Default::default()
    }
}

fn volumes() -> wire::ListVolumesResponse {
    let spec = wire::VolumeSpec {
        name: "web".to_owned(),
        driver: "local".to_owned(),
        options: labels(),
        labels: labels(),
    };
    let id = weft_proto::VolumeId::FIRST.to_string();
    let listing = wire::VolumeListing {
        volume: Some(wire::Volume { id, spec: Some(spec), ..Default::default() }),
        hostnames: vec![text()],
        users: vec![text()],
        protection: Some(wire::VolumeProtection {
            backup_at_ms: NOW,
            backup_target: text(),
            spares: vec![wire::SpareListing { spare: None, hostname: text() }],
            job: Some(job()),
            problems: vec![text()],
            ..Default::default()
        }),
        ..wire::VolumeListing::default()
    };
    wire::ListVolumesResponse { volumes: vec![listing], removed: Vec::new(), shown: None }
}
