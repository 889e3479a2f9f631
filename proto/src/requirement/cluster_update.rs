//! Says what a request to change the cluster's settings needs. An older manager would ignore those
//! parts, and report success. Turning a setting off needs nothing, since it is off there.

use crate::feature::Feature;
use crate::requirement::cluster::{added_ingress_ranges, open_nodes};
use crate::requirement::{Requirements, Requires};
use crate::{Generation, wire};

impl Requires for wire::UpdateClusterRequest {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            request_id: _,
            version: _,
            name,
            console_url,
            certificate_ttl_ms: _,
            development: _,
            ingress_encrypted: _,
            labeled_ingress,
            ingress_ranges_add,
            ingress_ranges_rm: _,
            certificates,
            http,
            routes,
            strict_data,
            strict_access,
            metrics_clients_add,
            metrics_clients_rm: _,
            node_access,
            image_cache,
            reschedule_delay_ms,
            certificate_grace_ms,
            log_retention,
            safe_deploys,
            passwords,
            defaults,
            release_history,
            release_monitor_ms,
            resume: _,
        } = self;
        let has_text = |text: &Option<String>| text.as_ref().is_some_and(|it| !it.is_empty());
        let is_on = |switch: &Option<bool>| *switch == Some(true);
        found.add_if(has_text(name), Feature::ReceiverOptions);
        found.add_if(has_text(console_url), Feature::ReceiverOptions);
        found.add_if(is_on(labeled_ingress), Feature::IngressNodes);
        found.add_if(!ingress_ranges_add.is_empty(), added_ingress_ranges());
        found.add_if(certificates.is_some(), Feature::ClusterCertificates);
        found.add_if(http.is_some(), Feature::HttpRouting);
        found.add_if(routes.is_some(), Feature::RouteGuards);
        found.add_if(is_on(strict_data), Feature::DataIdentity);
        found.add_if(is_on(strict_access), Feature::StrictAccess);
        found.add_if(!metrics_clients_add.is_empty(), Feature::StrictAccess);
        found.add_if(is_on(node_access), open_nodes());
        found.add_if(is_on(image_cache), Feature::StoredImages);
        found.add_if(*reschedule_delay_ms > Some(0), Feature::NodeHealth);
        found.add_if(*certificate_grace_ms > Some(0), Feature::NodeHealth);
        found.add_if(log_retention.is_some(), Feature::RetainedLogs);
        found.add_if(is_on(safe_deploys), Feature::Releases);
        found.add_if(*passwords == Some(false), Feature::Issuers);
        found.add_if(release_history.is_some(), Feature::Releases);
        found.add_if(release_monitor_ms.is_some(), Feature::Releases);
        if let Some(generation) = defaults.and_then(Generation::known).filter(|it| !it.is_first()) {
            found.add(generation.feature());
        }
    }
}
