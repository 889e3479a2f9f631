//! Derives the [kept labels](KeptLabel) of a service from its generation and the cluster's switches.

use crate::label::KnownLabel;
use crate::migrate::Generation;
use crate::migrate::settings::MIGRATED;
use crate::object::{Cluster, Service};
use crate::spec::{FileRef, KeptLabel, RestartCondition, ServiceSpec, stack_of};
use crate::wire;

/// The migration of a cluster whose services may still lack their labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Migration {
    generation: Generation,
    sent_ignored_files: bool,
}

impl Migration {
    /// Returns that of a cluster; `None` once it is over.
    pub fn of(cluster: &Cluster) -> Option<Self> {
        let former = cluster.settings.former;
        (cluster.protocol < MIGRATED).then_some(Self {
            generation: former.generation,
            sent_ignored_files: !former.safe_deploys,
        })
    }

    /// The same for clients, since the users of a stack cannot read the cluster.
    pub fn of_listing(listed: &wire::ListServicesResponse) -> Option<Self> {
        (listed.protocol < MIGRATED.number().into()).then_some(Self {
            generation: Generation::from_wire(listed.defaults),
            sent_ignored_files: !listed.safe_deploys,
        })
    }

    /// Lists the labels that a service is to get. One that it has already keeps its value. `owner` is the
    /// service whose network it uses.
    pub fn labels(self, service: &Service, owner: Option<&Service>) -> Vec<KeptLabel> {
        let spec = &service.spec;
        let is_first = service.generation == Generation::FIRST;
        let is_in_stack = stack_of(&spec.labels).is_some();
        let is_needed = |label: &KeptLabel| match label {
            KeptLabel::DefaultHostname => is_first,
            KeptLabel::DefaultRestart => {
                is_first && is_in_stack && spec.task.restart.condition == RestartCondition::Any
            }
            // A rollback must not take the site down either.
            KeptLabel::DefaultTraefikEnable => {
                lacks_traefik_enable(spec)
                    || service.previous.as_deref().is_some_and(lacks_traefik_enable)
            }
            KeptLabel::RoutesFromLabels => self.hides_routes(service, owner.unwrap_or(service)),
            KeptLabel::SendIgnoredFiles => {
                self.sent_ignored_files
                    && is_in_stack
                    && spec.task.files.iter().any(FileRef::is_tree)
            }
        };
        let missing = KeptLabel::ALL.into_iter().filter(|it| !spec.labels.contains_key(it.key()));
        missing.filter(is_needed).collect()
    }

    /// Returns a service with those labels; `None` if it needs none. Its tasks and its previous spec stay.
    pub fn migrated(self, service: &Service, owner: Option<&Service>) -> Option<Service> {
        let labels = self.labels(service, owner);
        if labels.is_empty() {
            return None;
        }
        let mut migrated = service.clone();
        for label in labels {
            migrated.spec.labels.insert(label.key().to_owned(), label.value().to_owned());
        }
        Some(migrated)
    }

    /// Checks whether a deployment that leaves ignored files out must say so, with
    /// `weft.send-ignored-files=false`. Its service would otherwise be taken for one that has always got
    /// them.
    pub fn assumes_ignored_files_are_sent(self) -> bool {
        self.sent_ignored_files
    }

    /// Checks whether the containers of a service have route labels that its generation has left
    /// unpublished. `routed` is the service that would have the routes.
    fn hides_routes(self, service: &Service, routed: &Service) -> bool {
        let is_route = |key: &str| KnownLabel::ROUTES.iter().any(|family| family.matches(key));
        let own = || service.spec.task.options.labels.iter().filter(|(key, _)| is_route(key));
        let routes = &routed.spec.labels;
        // A service that took the generation of an old volume has got copies all the same. In a cluster
        // with an earlier generation, a single shared label such as `traefik.enable` is no copy.
        let has_copies = own().all(|(key, value)| routes.get(key) == Some(value))
            || self.generation >= Generation::LAST
                && own().any(|(key, _)| routes.contains_key(key));
        !has_copies && service.generation.min(routed.generation) < Generation::LAST
    }
}

/// Checks whether a spec has Traefik's labels, and does not say whether they apply.
/// Checks whether a spec has routers of Traefik that only earlier releases publish by default.
pub fn lacks_traefik_enable(spec: &ServiceSpec) -> bool {
    let keys = || spec.labels.keys();
    keys().any(|key| KnownLabel::TraefikRoutes.matches(key))
        && !keys().any(|key| key.eq_ignore_ascii_case("traefik.enable"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use crate::spec::{STACK_LABEL, TREE_MODE};
    use KeptLabel::{
        DefaultHostname, DefaultRestart, DefaultTraefikEnable, RoutesFromLabels, SendIgnoredFiles,
    };

    const RULE: &str = "traefik.http.routers.site.rule";
    const SAFE: Migration = Migration { generation: Generation::FIRST, sent_ignored_files: false };

    fn in_stack(generation: Generation) -> Service {
        let mut service = Service { generation, ..fixture::service(1, 1) };
        service.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
        service
    }

    fn site(generation: Generation) -> Service {
        let mut site = in_stack(generation);
        site.spec.task.options.labels.insert(RULE.to_owned(), "Host(`a.test`)".to_owned());
        site
    }

    #[test]
    fn only_the_first_generation_keeps_its_host_names_and_restarts() {
        let mut first = in_stack(Generation::FIRST);
        assert_eq!(SAFE.labels(&first, None), [DefaultHostname, DefaultRestart]);
        first.spec.task.restart.condition = RestartCondition::OnFailure;
        assert_eq!(SAFE.labels(&first, None), [DefaultHostname]);
        assert_eq!(SAFE.migrated(&in_stack(Generation::SECOND), None), None);
    }

    #[test]
    fn a_site_stays_hidden_only_if_its_generation_has_hidden_it() {
        let mut hidden = site(Generation::SECOND);
        assert_eq!(SAFE.labels(&hidden, None), [RoutesFromLabels]);
        hidden.spec.labels.insert(RULE.to_owned(), "Host(`a.test`)".to_owned());
        assert_eq!(SAFE.labels(&hidden, None), [DefaultTraefikEnable]);

        let joiner = site(Generation::LAST);
        assert_eq!(SAFE.labels(&joiner, None), []);
        assert_eq!(SAFE.labels(&joiner, Some(&in_stack(Generation::SECOND))), [RoutesFromLabels]);
    }

    #[test]
    fn a_site_stays_hidden_beside_a_published_one_whose_network_it_uses() {
        let (mut admin, mut vpn) = (site(Generation::SECOND), in_stack(Generation::SECOND));
        for labels in [&mut admin.spec.task.options.labels, &mut vpn.spec.labels] {
            labels.insert("traefik.enable".to_owned(), "true".to_owned());
        }
        assert_eq!(SAFE.labels(&admin, Some(&vpn)), [RoutesFromLabels]);
    }

    #[test]
    fn a_site_without_traefik_enable_stays_published_also_after_a_rollback() {
        let mut site = in_stack(Generation::LAST);
        site.spec.labels.insert(RULE.to_owned(), "Host(`a.test`)".to_owned());
        assert_eq!(SAFE.labels(&site, None), [DefaultTraefikEnable]);
        let without = site.spec.clone();
        site.spec.labels.insert("traefik.enable".to_owned(), "true".to_owned());
        assert_eq!(SAFE.labels(&site, None), []);
        site.previous = Some(without.into());
        assert_eq!(SAFE.labels(&site, None), [DefaultTraefikEnable]);
    }

    #[test]
    fn deployed_files_keep_the_ignored_ones_unless_the_service_says_otherwise() {
        let migration = Migration::of(&fixture::oldest_cluster()).unwrap();
        let mut app = in_stack(Generation::LAST);
        assert_eq!(migration.labels(&app, None), []);
        let tree = FileRef { mode: TREE_MODE, ..fixture::file(&fixture::secret(1, 1), 1) };
        app.spec.task.files = vec![tree];
        assert_eq!(migration.labels(&app, None), [SendIgnoredFiles]);
        assert_eq!(SAFE.labels(&app, None), []);
        app.spec.labels.insert(SendIgnoredFiles.key().to_owned(), "false".to_owned());
        assert_eq!(migration.labels(&app, None), []);
    }

    #[test]
    fn a_migration_changes_no_task_and_a_second_one_changes_nothing() {
        let old = site(Generation::FIRST);
        let migrated = SAFE.migrated(&old, None).unwrap();
        assert_eq!(migrated.spec.task, old.spec.task);
        assert_eq!(migrated.hostnames(), old.hostnames());
        assert_eq!(SAFE.migrated(&migrated, None), None);
        assert_eq!(Migration::of(&fixture::cluster()), None);
    }
}
