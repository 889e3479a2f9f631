//! Tracks the routed services that the managers assign, and builds the routing state from them.

use crate::state::{Backend, RoutedService, State};
use crate::tls::{
    ActiveCertificates, Certificates, Scope, Secrets, challenge_certificates, format_scope,
};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::SystemTime;
use weft_proto::assignment::{
    Assignment, AssignmentKey, Assignments, HttpBackend, HttpRouterRecord, HttpServiceRecord,
};
use weft_proto::object::AcmeChallenge;
use weft_proto::{ServiceId, wire};
use weft_routes::{Action, Certificate, Entry, Route, Scheme, Table};

/// The routed services, as last sent by the managers.
#[derive(Debug, Default)]
pub(crate) struct Services {
    revision: u64,
    settings: Option<HttpRouterRecord>,
    secrets: Secrets,
    served: BTreeMap<ServiceId, ParsedService>,
    /// The routes of all services.
    table: Table<Arc<RoutedService>>,
}

/// A service with its parsed labels.
#[derive(Debug)]
struct ParsedService {
    record: HttpServiceRecord,
    service: Arc<RoutedService>,
    routes: Vec<Arc<Route>>,
    certificates: ActiveCertificates,
    problems: Vec<String>,
    /// True if it should be parsed again even if its record is unchanged, because a secret is
    /// missing or a certificate has a problem.
    pending: bool,
}

/// The effects of an update.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// Routing may have changed.
    pub(crate) any: bool,
    /// Tasks that no longer get new requests.
    pub(crate) gone: Vec<Arc<Backend>>,
    /// Certificates may have changed.
    pub(crate) certificates: bool,
}

impl Changes {
    fn leave(&mut self, earlier: &ParsedService, now: Option<&ParsedService>) {
        let stays = |task: &&Arc<Backend>| {
            now.into_iter()
                .flat_map(|served| &served.service.backends)
                .into_iter()
                .any(|there| Arc::ptr_eq(&there.open, &task.open))
        };
        let gone = earlier.service.backends.iter();
        self.gone.extend(gone.filter(|task| !stays(task)).cloned());
    }
}

impl Services {
    /// Applies an update. Parses only the services that changed or are pending.
    pub(crate) fn update(&mut self, update: Assignments, now: SystemTime) -> Changes {
        let settings_before = self.settings.clone();
        let cluster_before = self.service_cluster();
        let mut earlier = BTreeMap::new();
        let mut records = BTreeMap::new();
        self.revision = update.revision;
        if update.snapshot {
            earlier = std::mem::take(&mut self.served);
            self.settings = None;
            self.secrets.clear();
        }
        for key in update.removals {
            if let AssignmentKey::HttpService(id) = key {
                earlier.extend(self.served.remove_entry(&id));
            } else if let AssignmentKey::SecretOrConfig(id, version) = key {
                self.secrets.remove((id, version));
            } else if key == AssignmentKey::HttpRouter {
                self.settings = None;
            }
        }
        for assignment in update.upserts {
            if let Assignment::HttpService(record) = assignment {
                records.insert(record.service, record);
            } else if let Assignment::SecretOrConfig(record) = assignment {
                self.secrets.insert((record.id, record.version), record.data);
            } else if let Assignment::HttpRouter(settings) = assignment {
                self.settings = Some(settings);
            }
        }
        let all = self.service_cluster() != cluster_before;
        for (id, served) in &self.served {
            if all || served.pending {
                let record = || served.record.clone();
                records.entry(*id).or_insert_with(record);
            }
        }
        let mut changes = Changes {
            any: self.settings != settings_before,
            certificates: challenges(self.settings.as_ref())
                != challenges(settings_before.as_ref()),
            ..Changes::default()
        };
        let (mut old, mut new) = (Vec::new(), Vec::new());
        for (id, record) in records {
            earlier.extend(self.served.remove_entry(&id));
            let before = earlier.remove(&id);
            let same = |before: &ParsedService| !all && !before.pending && before.record == record;
            let served = match before {
                Some(before) if same(&before) => before,
                before => {
                    let served = self.read(record, before.as_ref(), now);
                    new.extend(served.entries());
                    let certificates = before.as_ref().map(|before| &before.certificates);
                    changes.certificates |= !served.certificates.same_as(certificates);
                    if let Some(before) = before {
                        old.extend(before.entries());
                        changes.leave(&before, Some(&served));
                    }
                    changes.any = true;
                    served
                }
            };
            self.served.insert(id, served);
        }
        for gone in earlier.into_values() {
            old.extend(gone.entries());
            changes.certificates |= !gone.certificates.same_as(None);
            changes.any = true;
            changes.leave(&gone, None);
        }
        if !old.is_empty() || !new.is_empty() {
            self.table = self.table.replace(&old, &new, |service| service.id);
        }
        changes
    }

    /// Parses the pending services again, since a certificate may have become valid.
    pub(crate) fn retry_pending(&mut self, now: SystemTime) -> Changes {
        let nothing = Assignments {
            revision: self.revision,
            snapshot: false,
            upserts: Vec::new(),
            removals: Vec::new(),
            receipt: Vec::new(),
            managers: Vec::new(),
        };
        if self.served.values().any(|served| served.pending) {
            self.update(nothing, now)
        } else {
            Changes::default()
        }
    }

    /// Returns the revision of the last update.
    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// Builds the routing state; `None` if this node should not run a router.
    pub(crate) fn state(&self) -> Option<State> {
        Some(State {
            revision: self.revision,
            settings: self.settings.clone()?,
            serves_https: self.ports().contains_key(&Scheme::Https),
            table: self.table.clone(),
            services: self.served.iter().map(|(id, one)| (*id, one.service.clone())).collect(),
        })
    }

    /// Builds the set of certificates for TLS connections.
    pub(crate) fn certificates(&self, now: SystemTime) -> Certificates {
        let used = self.served.values().map(|served| &served.certificates);
        Certificates::new(used, challenge_certificates(challenges(self.settings.as_ref())), now)
    }

    /// Lists the ports that routes need.
    pub(crate) fn ports(&self) -> BTreeMap<Scheme, u16> {
        let tls = |route: &Route| {
            route.has_certificate() || matches!(route.action, Action::Passthrough(_))
        };
        let started = self.served.values().filter(|served| !served.record.stopped);
        let with_tls = started.flat_map(|served| &served.routes).any(|route| tls(route));
        let settings = self.settings.iter();
        settings
            .flat_map(|settings| {
                let https = with_tls.then_some((Scheme::Https, settings.tls_port));
                [(Scheme::Http, settings.port)].into_iter().chain(https)
            })
            .collect()
    }

    /// Lists the names of all services.
    pub(crate) fn names(&self) -> HashSet<&str> {
        let served = self.served.values();
        served.map(|served| served.service.name.as_str()).collect()
    }

    /// Lists the problems with routes.
    pub(crate) fn problems(
        &self,
        certificates: &Certificates,
        now: SystemTime,
    ) -> Vec<wire::RouteProblem> {
        let of_service = |served: &ParsedService| {
            let missing = served
                .routes
                .iter()
                .flat_map(|route| hosts_without_secret(route))
                .filter(|scope| !certificates.covers(scope))
                .map(|scope| format!("there is no certificate for {}", format_scope(&scope)));
            served
                .problems
                .iter()
                .cloned()
                .chain(served.certificates.problems(now))
                .chain(missing)
                .map(|message| wire::RouteProblem {
                    service_id: served.record.service.to_string(),
                    message,
                })
                .collect::<Vec<_>>()
        };
        self.served.values().flat_map(of_service).collect()
    }

    fn service_cluster(&self) -> Option<String> {
        self.settings.as_ref()?.service_cluster.clone()
    }

    fn read(
        &mut self,
        record: HttpServiceRecord,
        earlier: Option<&ParsedService>,
        now: SystemTime,
    ) -> ParsedService {
        let secrets: BTreeMap<_, _> = record
            .secrets
            .iter()
            .filter_map(|secret| {
                let data = self.secrets.get((secret.id, secret.version))?;
                Some((secret.name.clone(), data.clone()))
            })
            .collect();
        let tasks = earlier.map_or(&[][..], |earlier| &earlier.service.backends);
        let cluster = self.service_cluster();
        let context = weft_routes::Context::decode(&record.ports, &record.context);
        let reading = weft_routes::read(&record.labels, &context);
        let mut routes = reading.routes;
        routes.retain(|route| route.service_cluster == cluster);
        // Warnings concern the labels of other proxies, and were shown when the service was
        // created.
        let problems = reading.problems.iter().filter(|problem| problem.fatal);
        let versions = record
            .secrets
            .iter()
            .map(|secret| (secret.name.as_str(), (secret.id, secret.version)))
            .collect();
        let before = earlier.map(|earlier| &earlier.certificates);
        let certificates =
            ActiveCertificates::read(&routes, &versions, &mut self.secrets, before, now);
        ParsedService {
            pending: secrets.len() < record.secrets.len() || certificates.may_improve(),
            service: Arc::new(RoutedService {
                id: record.service,
                name: record.name.to_string(),
                backends: record.backends.iter().map(|task| backend(task, tasks)).collect(),
                far: record.prefer.as_ref().map(|prefer| prefer.far.clone()).unwrap_or_default(),
                secrets,
            }),
            routes: routes.into_iter().map(Arc::new).collect(),
            certificates,
            problems: problems.map(ToString::to_string).collect(),
            record,
        }
    }
}

impl ParsedService {
    fn entries(&self) -> impl Iterator<Item = Entry<Arc<RoutedService>>> {
        self.routes.iter().map(|route| Entry::new(Arc::clone(route), Arc::clone(&self.service)))
    }
}

/// Returns the pending ACME challenges.
fn challenges(settings: Option<&HttpRouterRecord>) -> &[AcmeChallenge] {
    settings.map_or(&[], |settings| settings.challenges.as_slice())
}

/// Lists the hosts of a route whose certificate is automatic, or the cluster's default.
fn hosts_without_secret(route: &Route) -> impl Iterator<Item = Scope> {
    let certificate = route.tls.as_ref().map(|tls| &tls.certificate);
    let needs = route.has_certificate() && !matches!(certificate, Some(Certificate::Secret { .. }));
    needs.then_some(&route.matches.hosts).into_iter().flatten().cloned().map(Some)
}

/// Returns the existing backend for a task, to preserve its request count, or creates one.
fn backend(task: &HttpBackend, known: &[Arc<Backend>]) -> Arc<Backend> {
    let known = known
        .iter()
        .find(|one| one.task == task.task && one.addr == task.addr && one.name == task.name);
    known.filter(|known| known.moved == task.moved).cloned().unwrap_or_else(|| {
        Arc::new(Backend {
            task: task.task,
            name: task.name.clone(),
            addr: task.addr,
            moved: task.moved,
            open: known.map(|known| Arc::clone(&known.open)).unwrap_or_default(),
        })
    })
}

#[cfg(test)]
#[path = "services_tests.rs"]
mod tests;
