//! Says what the cluster, its keys and its networks need.

use crate::feature::{Feature, Needs};
use crate::object::{Cluster, ClusterSettings, HttpSettings, KeyEpoch, KeyRing, Network};
use crate::requirement::{Part, Requirement, Requirements, Requires, Strength};
use crate::spec::NetworkSpec;

impl Requires for Cluster {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            root_certificate: _,
            root_key: _,
            worker_token: _,
            manager_token: _,
            next_raft_id: _,
            unlock_key: _,
            settings,
            rotation: _,
            previous_root: _,
            keys_wanted: _,
            former_stacks,
            lost_copies,
            recovering: _,
            history: _,
            mutes,
            public_dns,
        } = self;
        settings.requires(found);
        found.add_if(!former_stacks.is_empty(), Feature::StrictAccess);
        // Tasks would start without their data.
        found.add_if(!lost_copies.is_empty(), Feature::DataHistory);
        for (key, mute) in mutes {
            let entry = |feature| Requirement::of(feature).naming(Part::Entry(key.clone()));
            found.add(entry(Feature::Problems));
            found.add_if(!mute.reason.is_empty(), entry(Feature::ProblemEffects));
        }
        found.add_if(!public_dns.names.is_empty(), Feature::PublicDns);
    }
}

impl Requires for ClusterSettings {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            name,
            console_url,
            address_pools: _,
            subnet_prefix: _,
            ingress_pool: _,
            ingress_ranges,
            certificate_ttl: _,
            key_rotation: _,
            ingress_encrypted: _,
            ingress_nodes,
            data_ports: _,
            certificates,
            http,
            routes,
            strict_data,
            strict_access,
            metrics_clients,
            node_access,
            image_cache,
            reschedule_delay,
            certificate_grace,
            log_retention,
            safe_deploys,
            passwords_off,
            defaults,
            release_history,
            release_monitor,
        } = self;
        found.add_if(name.is_some(), Feature::ReceiverOptions);
        found.add_if(console_url.is_some(), Feature::ReceiverOptions);
        found.add_if(!ingress_ranges.is_empty(), added_ingress_ranges());
        found.add_if(!ingress_nodes.is_all(), Feature::IngressNodes);
        found.add_if(!certificates.is_default(), Feature::ClusterCertificates);
        found.add_if(*http != HttpSettings::default(), Feature::HttpRouting);
        found.add_if(!routes.is_empty(), Feature::RouteGuards);
        found.add_if(*node_access, open_nodes());
        found.add_if(*image_cache, Feature::StoredImages);
        found.add_if(!reschedule_delay.is_zero(), Feature::NodeHealth);
        found.add_if(!certificate_grace.is_zero(), Feature::NodeHealth);
        found.add_if(!log_retention.is_default(), Feature::RetainedLogs);
        found.add_if(*passwords_off, Feature::Issuers);

        // Every new cluster has most of these, and older managers must be able to join it.
        let marks_log = |feature| Requirement::of(feature).with_strength(Strength::MarksLog);
        found.add_if(*strict_data, marks_log(Feature::DataIdentity));
        found.add_if(*strict_access, marks_log(Feature::StrictAccess));
        found.add_if(!metrics_clients.is_empty(), marks_log(Feature::StrictAccess));
        if !defaults.is_first() {
            found.add(marks_log(Feature::ComposeDefaults));
            found.add(marks_log(defaults.feature()));
        }

        // These have no effect until there is a release.
        let releases = || Requirement::of(Feature::Releases).with_strength(Strength::Waits);
        found.add_if(*safe_deploys, releases());
        found.add_if(release_history.is_some(), releases());
        found.add_if(release_monitor.is_some(), releases());
    }
}

/// Workers matter only once slices of those ranges are given out.
pub(super) fn added_ingress_ranges() -> Requirement {
    Requirement::of(Feature::IngressGrowth).on(Needs::Managers).with_strength(Strength::MarksLog)
}

/// An older worker would keep its tasks from the nodes, despite the setting.
pub(super) fn open_nodes() -> Requirement {
    Requirement::of(Feature::NodeAccess).on(Needs::AllNodes).naming(Part::NodeAccess)
}

impl Requires for KeyRing {
    fn requires(&self, found: &mut Requirements) {
        let Self { meta: _, epochs } = self;
        for KeyEpoch { number: _, key: _, born: _, phase: _, since: _, base } in epochs {
            // An older manager would send its agents other keys than the rest have.
            found.add_if(base.is_some(), Feature::DerivedKeys);
        }
    }
}

impl Requires for Network {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            spec,
            vni: _,
            subnet: _,
            subnet6: _,
            added_subnets,
            docker_json: _,
        } = self;
        spec.requires(found);
        found.add_if(!added_subnets.is_empty(), Feature::NetworkGrowth);
    }
}

impl Requires for NetworkSpec {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            name,
            labels: _,
            subnet: _,
            subnet6: _,
            ipv4_only: _,
            ip_range: _,
            reserved,
            internal: _,
            attachable: _,
            encrypted: _,
        } = self;
        found.add_name(name.as_str());
        for name in reserved.values() {
            found.add_name(name.as_str());
        }
    }
}
