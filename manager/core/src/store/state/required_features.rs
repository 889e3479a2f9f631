//! Finds the features that the state requires of a node's release, and what the oldest manager allows.

use crate::store::state::State;
use std::collections::BTreeSet;
use weft_proto::object::{Feature, UserRole};
use weft_proto::requirement::{Requirements, Requires};
use weft_proto::spec::TaskSpec;
use weft_proto::{Generation, Role};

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
    /// ones.
    pub fn missing_feature(&self, known: &BTreeSet<Feature>, role: Role) -> Option<Feature> {
        if known.len() == Feature::ALL.len() {
            return None;
        }
        self.items()
            .flat_map(|item| item.requirements())
            .chain(self.joint_requirements())
            .filter(|it| it.keeps_out(role) && !known.contains(&it.feature))
            .map(|it| it.feature)
            .min()
    }

    /// Returns what no object needs by itself.
    fn joint_requirements(&self) -> Requirements {
        let mut found = Requirements::default();
        // An older manager would refuse those operators nothing.
        let has_operators = self.users().any(|user| user.role == UserRole::Operator);
        found.add_if(self.strict_access() && has_operators, Feature::StrictAccess);
        // The first slice of a node may be in an added range.
        found.add_if(self.uses_extra_slices(), Feature::IngressGrowth);
        found
    }

    /// Checks whether tasks with this spec need [`Feature::NetworkGrowth`] on their node.
    pub fn is_on_grown_network(&self, spec: &TaskSpec) -> bool {
        let mut networks = spec.networks.iter().filter_map(|net| self.network(net.id));
        networks.any(|network| !network.added_subnets.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use weft_proto::object::{
        AcmeAccount, AcmeRecord, Object, STANDBY_LABEL, WITHHOLD_PORTS_LABEL,
    };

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
