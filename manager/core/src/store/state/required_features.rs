//! Finds the features that the state requires of a node's release. An older manager would drop
//! unknown fields, and names of a newer form look like corruption to older managers and agents.

use crate::store::state::State;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_proto::feature::{Downgrade, Needs, Release};
use weft_proto::name::PlainName;
use weft_proto::object::{
    Data, FOLLOW_TAG_LABEL, Feature, HttpSettings, STANDBY_LABEL, Service, User, UserRole,
    WITHHOLD_PORTS_LABEL,
};
use weft_proto::spec::{Constraint, NODE_IP, NetworkSpec, ServiceSpec, TaskSpec};
use weft_proto::template::{Template, TemplateContext};
use weft_proto::{Generation, Role};
use weft_routes::{label_with_extended_units, label_with_new_guards};

impl State {
    /// Checks whether safe deploys are on, and all managers know them.
    pub fn has_safe_deploys(&self) -> bool {
        self.cluster().is_some_and(|cluster| cluster.settings.safe_deploys)
            && self.manager_without(Feature::Releases).is_none()
    }

    /// Checks whether users may sign in to the console with a password.
    pub fn accepts_passwords(&self) -> bool {
        self.cluster().is_none_or(|cluster| !cluster.settings.passwords_off)
    }

    /// Returns the defaults of new objects: the cluster's, or the newest that all managers know.
    pub fn defaults(&self) -> Generation {
        let chosen = self.cluster().map(|cluster| cluster.settings.defaults).unwrap_or_default();
        chosen
            .and_earlier()
            .find(|generation| self.manager_without(generation.feature()).is_none())
            .unwrap_or_default()
    }

    /// Returns a feature that is in use, is required for this role, and is not among the `known`
    /// ones. Workers need fewer, since they get no tasks that they cannot run.
    pub fn missing_feature(&self, known: &BTreeSet<Feature>, role: Role) -> Option<Feature> {
        let mut unknown = Feature::ALL.into_iter().filter(|feature| !known.contains(feature));
        unknown.find(|feature| match role {
            Role::Manager => self.uses(*feature),
            Role::Worker => self.uses_on_all_workers(*feature),
        })
    }

    fn uses_on_all_workers(&self, feature: Feature) -> bool {
        if feature == Feature::RouteGuards {
            // An older router would serve such a route without its guard.
            self.uses_new_guards()
        } else if feature == Feature::NodeAccess {
            // An older worker would keep its tasks from the nodes, despite the setting.
            self.opens_nodes()
        } else if feature == Feature::ComposeOptions {
            self.uses_compose_options()
        } else {
            feature.needs() == Needs::AllNodes && self.uses(feature)
        }
    }

    /// Returns a feature of the newest release after `known` that a downgrade would drop from the
    /// state.
    pub fn newest_stored_feature(&self, known: Option<Release>) -> Option<Feature> {
        let mut newer = Feature::ALL;
        newer.sort_by_key(|feature| Reverse(feature.release()));
        newer
            .into_iter()
            .filter(|feature| Some(feature.release()) > known)
            .filter(|feature| feature.downgrade() == Downgrade::Refused)
            .find(|feature| self.uses(*feature) || self.has_setting_of(*feature))
    }

    /// Checks for settings that may have no effect yet. They keep no older manager from joining,
    /// since the others still have them, but a downgrade would switch them off.
    fn has_setting_of(&self, feature: Feature) -> bool {
        self.cluster().is_some_and(|cluster| {
            let settings = &cluster.settings;
            [
                (Feature::StrictAccess, settings.strict_access),
                (Feature::StrictAccess, !settings.metrics_clients.is_empty()),
                (Feature::DataIdentity, settings.strict_data),
                (Feature::ComposeDefaults, settings.defaults.follows_compose()),
                (Feature::IngressGrowth, !settings.ingress_ranges.is_empty()),
            ]
            .contains(&(feature, true))
        })
    }

    fn uses_compose_options(&self) -> bool {
        let mut specs = self.services().flat_map(|service| service_specs(service));
        let templates = self.secret_records().filter(|file| file.spec.template);
        let mut versions = templates.flat_map(|file| file.versions.values());
        specs.any(|spec| spec.compose_option().is_some())
            || self.tasks().any(|task| task.spec.compose_option().is_some())
            || versions.any(|version| is_template_program(&version.data))
    }

    /// Checks whether a network has added subnets.
    fn has_grown_network(&self) -> bool {
        self.networks().any(|network| !network.added_subnets.is_empty())
    }

    /// Checks whether tasks with this spec need [`Feature::NetworkGrowth`] on their node.
    pub fn is_on_grown_network(&self, spec: &TaskSpec) -> bool {
        let mut networks = spec.networks.iter().filter_map(|net| self.network(net.id));
        networks.any(|network| !network.added_subnets.is_empty())
    }

    fn uses_receiver_options(&self) -> bool {
        let settings = self.cluster().map(|cluster| &cluster.settings);
        let mut receivers = self.secret_records().filter_map(|secret| secret.receiver.as_ref());
        settings.is_some_and(|it| it.name.is_some() || it.console_url.is_some())
            || receivers.any(|receiver| receiver.needs_options())
    }

    fn uses_new_guards(&self) -> bool {
        let mut specs = self.services().flat_map(|service| service_specs(service));
        specs.any(|spec| label_with_new_guards(&spec.labels).is_some())
    }

    fn uses_stored_images(&self) -> bool {
        let follows = |service: &Arc<Service>| {
            service.followed.is_some() || service.spec.labels.contains_key(FOLLOW_TAG_LABEL)
        };
        self.images().next().is_some()
            || self.cluster().is_some_and(|cluster| cluster.settings.image_cache)
            || self.services().any(follows)
    }

    /// Checks whether an object needs a feature. The downgrade guard also asks an excerpt with the
    /// cluster and the tasks, services and nodes that changed, so these must show it by themselves.
    #[expect(clippy::too_many_lines, reason = "one arm for each feature")]
    pub fn uses(&self, feature: Feature) -> bool {
        let services = || self.services().flat_map(|service| service_specs(service));
        match feature {
            Feature::TaskOptions => {
                services().any(|spec| spec.task.needs_task_options())
                    || self.tasks().any(|task| task.spec.needs_task_options())
            }
            Feature::Names => {
                let mut stacks = self.users().filter_map(|user| user.stack.as_ref());
                services().any(|spec| new_name_of_service(spec).is_some())
                    || self.tasks().any(|task| {
                        is_new(task.service_name.as_str()) || new_name_of_task(&task.spec).is_some()
                    })
                    || self.networks().any(|network| new_name_of_network(&network.spec).is_some())
                    || stacks.any(|stack| is_new(stack.as_str()))
            }
            Feature::FileTrees => {
                services().any(|spec| spec.task.needs_file_trees())
                    || self.tasks().any(|task| task.spec.needs_file_trees())
            }
            Feature::Gpus => {
                services().any(|spec| spec.task.options.gpus.is_some())
                    || self.tasks().any(|task| task.spec.options.gpus.is_some())
            }
            Feature::Volumes => {
                let mut nodes = self.nodes();
                self.volumes().next().is_some()
                    || nodes.any(|node| !node.volume_removals.is_empty())
            }
            Feature::ComposeDefaults => {
                self.services().any(|service| service.defaults.follows_compose())
                    || self.volumes().any(|volume| volume.defaults.follows_compose())
            }
            // An older manager would have the data deleted at once.
            Feature::RemovedVolumes => self
                .nodes()
                .flat_map(|node| node.volume_removals.values())
                .any(|removal| removal.keep.is_some()),
            Feature::DumpAuthors => {
                self.volumes().any(|volume| volume.dump_author.is_some())
                    || self.services().any(|service| !service.dump_authors.is_empty())
            }
            // Nothing is stored, or nothing that an older manager must keep.
            Feature::Access
            | Feature::AttachedRuns
            | Feature::ResumableRuns
            | Feature::DataPaths
            | Feature::StartInterval
            | Feature::ProblemEffects
            | Feature::Probes
            | Feature::ThirdGeneration
            | Feature::NodeHealth
            | Feature::SpecVersions
            | Feature::Problems
            | Feature::RetainedLogs
            | Feature::StatsHistory
            | Feature::Stats => false,
            Feature::RouteGuards => {
                self.cluster().is_some_and(|cluster| !cluster.settings.routes.is_empty())
                    || self.uses_new_guards()
            }
            // An older agent would pull without them, and an older manager would not send them.
            Feature::ScopedLogins => self.secret_records().any(|secret| secret.is_scoped_login()),
            Feature::NodeAccess => self.uses_node_access(),
            Feature::PublicDns => self.cluster().is_some_and(|it| !it.public_dns.names.is_empty()),
            Feature::IngressNodes => self.has_ingress_nodes(),
            Feature::IngressGrowth => self.uses_extra_slices(),
            Feature::ClusterCertificates => {
                self.cluster().is_some_and(|cluster| !cluster.settings.certificates.is_default())
            }
            // Nodes repeat their reports, but nobody repeats a choice.
            Feature::DataIdentity => self.nodes().any(|node| !node.data_choices.is_empty()),
            // An older agent would start such a task at once.
            Feature::PreparedTasks => {
                self.tasks().any(|task| task.replaces.is_some() && task.is_wanted())
            }
            // Routes are labels, which every release preserves. The settings and the record that
            // prevents route conflicts are not.
            Feature::HttpRouting => {
                let cluster = self.cluster();
                cluster.is_some_and(|cluster| cluster.settings.http != HttpSettings::default())
                    || self.services().any(|service| service.routes.is_some())
                    // An older manager would treat them as user secrets and expose them.
                    || self.secret_records().any(|secret| secret.acme.is_some())
            }
            // An older manager would drop these, and refuse nothing.
            Feature::StrictAccess => {
                let is_operator = |user: &Arc<User>| user.role == UserRole::Operator;
                (self.strict_access() && self.users().any(is_operator))
                    || self.cluster().is_some_and(|cluster| !cluster.former_stacks.is_empty())
                    || self.users().any(|user| !user.allow.is_empty())
                    || services().any(|spec| spec.task.has_confined_image())
            }
            Feature::ReceiverOptions => self.uses_receiver_options(),
            Feature::Releases => self.releases().next().is_some(),
            Feature::NetworkGrowth => self.has_grown_network(),
            // An older manager would send its agents other keys than the rest have.
            Feature::DerivedKeys => {
                self.key_ring().is_some_and(|ring| ring.epochs.iter().any(|one| one.base.is_some()))
            }
            Feature::StoredImages => self.uses_stored_images(),
            Feature::VolumeJobs => {
                self.backup_targets().next().is_some() || self.volume_jobs().next().is_some()
            }
            // Only a declared address: an observed one was there, unseen, under older managers too.
            Feature::NatTraversal => {
                self.nodes().any(|node| node.description.external.public.is_some())
            }
            // An older worker only balances over all tasks.
            Feature::PreferNear => services().any(|spec| !spec.prefer.is_none()),
            // An older manager would treat their URLs as secrets of users.
            Feature::Notifications => self.secret_records().any(|it| it.receiver.is_some()),
            Feature::Issuers => {
                self.secret_records().any(|it| it.issuer.is_some())
                    || self.users().any(|user| user.rule.is_some())
                    || !self.accepts_passwords()
            }
            Feature::Passwords => self.users().any(|user| user.password.is_some()),
            Feature::Attachments => self.tasks().any(|task| task.standalone.is_some()),
            // A manager that drops this would start them.
            Feature::StoppedServices => self.services().any(|service| service.stopped),
            Feature::LabelUnits => {
                services().any(|spec| label_with_extended_units(&spec.labels).is_some())
            }
            Feature::ComposeOptions => {
                // An older manager would publish the ports of a standby.
                self.uses_compose_options()
                    || services().any(|spec| spec.labels.contains_key(STANDBY_LABEL))
            }
            Feature::WithheldPorts => {
                services().any(|spec| spec.labels.contains_key(WITHHOLD_PORTS_LABEL))
            }
            Feature::DataHistory => self.uses_data_history(),
            Feature::AddressConstraints => {
                services().any(|spec| address_constraint(&spec.task).is_some())
                    || self.tasks().any(|task| address_constraint(&task.spec).is_some())
            }
        }
    }
}

/// Returns the spec of a service, and the one that a rollback would bring back.
fn service_specs(service: &Service) -> impl Iterator<Item = &ServiceSpec> {
    [&service.spec].into_iter().chain(service.previous.as_deref())
}

/// Checks whether the data of a secret or config is a template that older releases cannot expand.
pub fn is_template_program(data: &Data) -> bool {
    str::from_utf8(data.bytes()).is_ok_and(|text| Template::is_program(text, TemplateContext::Data))
}

/// Returns a constraint on the address of nodes.
pub fn address_constraint(spec: &TaskSpec) -> Option<&Constraint> {
    spec.constraints.iter().find(|constraint| constraint.key == NODE_IP)
}

/// Returns a name in the spec of a service that the first release cannot read.
pub fn new_name_of_service(spec: &ServiceSpec) -> Option<&str> {
    Some(spec.name.as_str()).filter(|name| is_new(name)).or_else(|| new_name_of_task(&spec.task))
}

fn new_name_of_task(spec: &TaskSpec) -> Option<&str> {
    let aliases = spec.networks.iter().flat_map(|network| &network.aliases);
    let hostname = spec.hostname.iter().map(|hostname| hostname.as_str());
    // A host name with placeholders is a template, which all releases know.
    let hostname = hostname.filter(|hostname| !hostname.contains("{{"));
    aliases.map(|alias| alias.as_str()).chain(hostname).find(|name| is_new(name))
}

/// Returns a name in the spec of a network that the first release cannot read.
pub fn new_name_of_network(spec: &NetworkSpec) -> Option<&str> {
    let reserved = spec.reserved.values().map(|name| name.as_str());
    [spec.name.as_str()].into_iter().chain(reserved).find(|name| is_new(name))
}

fn is_new(name: &str) -> bool {
    name.parse::<PlainName>().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use weft_proto::object::{AcmeAccount, AcmeRecord, Object};

    /// What a node of the first release lacks for each role.
    fn lacked(objects: Vec<Object>) -> [Option<Feature>; 2] {
        let state = fixture::state(objects);
        [Role::Worker, Role::Manager].map(|role| state.missing_feature(&BTreeSet::new(), role))
    }

    #[test]
    fn node_being_promoted_counts_as_a_manager() {
        let mut old = fixture::node(1);
        old.description.features.clear();
        let older = |node: &weft_proto::object::Node| {
            let state = fixture::state(vec![node.clone().into(), fixture::node(2).into()]);
            state.manager_without(Feature::Volumes).map(|node| node.id)
        };
        assert_eq!(older(&old), None);
        old.spec.role = Role::Manager;
        assert_eq!(older(&old), Some(old.id));
    }

    #[test]
    fn older_nodes_lack_only_what_is_in_use_and_matters_to_their_role() {
        let plain = fixture::service(1, 1);
        assert_eq!(lacked(vec![plain.clone().into()]), [None; 2]);

        let mut named = plain.clone();
        named.spec.name = fixture::name("shop_db");
        assert_eq!(lacked(vec![named.clone().into()]), [Some(Feature::Names); 2]);
        // The task outlives its service.
        let task = fixture::task(1, &named);
        assert_eq!(lacked(vec![task.into()]), [Some(Feature::Names); 2]);
        let mut network = fixture::network(1);
        network.spec.name = fixture::name("Shop");
        assert_eq!(lacked(vec![network.into()]), [Some(Feature::Names); 2]);

        let mut contained = plain.clone();
        let mut spec = fixture::task_spec();
        spec.options.read_only = true;
        contained.spec.task = spec.into();
        let options = [None, Some(Feature::TaskOptions)];
        assert_eq!(lacked(vec![contained.clone().into()]), options);
        // A rollback would bring it back.
        let mut changed = plain;
        changed.previous = Some(Box::new(contained.spec.clone()));
        assert_eq!(lacked(vec![changed.into()]), options);

        let mut stopped = fixture::service(1, 1);
        stopped.stopped = true;
        let started_by = [None, Some(Feature::StoppedServices)];
        assert_eq!(lacked(vec![stopped.into()]), started_by);

        // It stays when the cluster orders no more certificates.
        let mut account = fixture::secret(1, 1);
        account.acme = Some(AcmeRecord::Account(AcmeAccount::default()));
        let shown_by = [None, Some(Feature::HttpRouting)];
        assert_eq!(lacked(vec![account.into()]), shown_by);

        // A manager that drops a node's pending removals would bring old data back.
        let mut deletes = fixture::node(1);
        deletes.volume_removals = [(weft_proto::VolumeId::FIRST, "db".into())].into();
        let volumes = [None, Some(Feature::Volumes)];
        assert_eq!(lacked(vec![deletes.into()]), volumes);

        let mut standby = fixture::service(1, 1);
        standby.spec.labels.insert(STANDBY_LABEL.to_owned(), "true".to_owned());
        assert_eq!(lacked(vec![standby.into()]), [None, Some(Feature::ComposeOptions)]);
        let mut withheld = fixture::service(1, 1);
        withheld.spec.labels.insert(WITHHOLD_PORTS_LABEL.to_owned(), "true".to_owned());
        assert_eq!(lacked(vec![withheld.into()])[1], Some(Feature::WithheldPorts));

        named.id = fixture::service_id(2);
        let state = fixture::state(vec![contained.into(), named.into()]);
        assert_eq!(state.missing_feature(&Feature::ALL.into(), Role::Manager), None);
    }
}
