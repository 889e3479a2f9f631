//! Says what nodes and join tokens need.

use crate::feature::Feature;
use crate::object::{ExternalAddrs, IssuedToken, Node, NodeDescription, VolumeRemoval};
use crate::requirement::{Requirements, Requires};

impl Requires for Node {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            spec: _,
            description,
            status: _,
            number: _,
            extra_numbers,
            data_addr: _,
            manager: _,
            certificate: _,
            tunnel_key: _,
            volume_removals,
            data_choices,
            recovery: _,
            spec_version: _,
        } = self;
        description.requires(found);
        found.add_if(!extra_numbers.is_empty(), Feature::IngressGrowth);
        for VolumeRemoval { name: _, data: _, keep } in volume_removals.values() {
            // A manager that drops the removal would bring old data back.
            found.add(Feature::Volumes);
            // One that drops this would have the data deleted at once.
            found.add_if(keep.is_some(), Feature::RemovedVolumes);
        }
        // Nodes repeat their reports, but nobody repeats a choice.
        found.add_if(!data_choices.is_empty(), Feature::DataIdentity);
    }
}

impl Requires for NodeDescription {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            hostname: _,
            os: _,
            arch: _,
            version: _,
            resources: _,
            generic: _,
            gpus: _,
            runtimes: _,
            encrypts: _,
            vip_backend: _,
            wireguard: _,
            repairs: _,
            docker_port: _,
            ipv6: _,
            ipv6_addrs: _,
            ipv4_nets: _,
            features: _,
            volumes: _,
            data: _,
            container_engine: _,
            external,
            peer_paths: _,
            small_mtu_peers: _,
            disk_nearly_full: _,
        } = self;
        // An observed address was there, unseen, under older managers too.
        let ExternalAddrs { public, observed: _ } = external;
        found.add_if(public.is_some(), Feature::NatTraversal);
    }
}

impl Requires for IssuedToken {
    fn requires(&self, _: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            role: _,
            sha256: _,
            name: _,
            expires: _,
            uses_left: _,
            used: _,
            labels: _,
            approve: _,
            pending: _,
        } = self;
    }
}
