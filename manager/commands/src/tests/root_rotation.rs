//! Rotates the root CA through changes of the leader.

use super::world::World;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use weft_core::fixture::{node, node_id};
use weft_pki::{
    Authority, Credentials, NodeIdentity, PrivateKey, Root, certificate_request,
    root_rotation_stages,
};
use weft_proto::command::Change;
use weft_proto::object::Node;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, Role};

impl World {
    fn system_time(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_hours(24) + self.now().since(Timestamp::default())
    }

    /// Gives the cluster a real root, and begins to replace it. Returns the new one.
    pub(super) fn begin_root_rotation(&mut self) -> Vec<u8> {
        let (view, now) = (self.view(), self.system_time());
        let [old, new] = [(); 2].map(|()| Root::create(view.cluster().unwrap().id, now).unwrap());
        self.change_cluster(|cluster| {
            cluster.root_certificate = old.cert().der().to_vec();
            cluster.root_key = (&old.key_pem()).into();
        });
        view.nodes().for_each(|node| self.renew_certificate(node.id));
        self.change_cluster(|it| *it = root_rotation_stages::begin(it, &new, now).unwrap());
        new.cert().der().to_vec()
    }

    pub(super) fn renew_certificate(&mut self, node: NodeId) {
        let cluster = self.view().cluster().unwrap().clone();
        let authority = Authority::of(&cluster).unwrap();
        let identity = NodeIdentity { cluster: cluster.id, role: Role::Worker, node };
        let key = PrivateKey::generate().unwrap();
        let (request, ttl) = (certificate_request(&key).unwrap(), cluster.settings.certificate_ttl);
        let chain = authority.issue(&request, &identity, self.system_time(), ttl).unwrap();
        let credentials = Credentials::new(key, chain, authority.trust().clone()).unwrap();
        self.change_node(node, |node| node.certificate = Some(credentials.summary()));
    }

    /// Returns the stage that a new leader reaches.
    fn root_stage(&mut self) -> String {
        self.fail_over();
        self.settle();
        let view = self.view();
        view.cluster().unwrap().rotation.as_ref().map_or("done".into(), |it| it.stage.to_string())
    }
}

#[test]
fn new_leader_resumes_the_rotation_at_every_step() {
    let mut world = World::new((1..=3).map(|n| node(n).into()).collect());
    let new = world.begin_root_rotation();
    for stage in ["spreading", "issuing"] {
        for n in 1..=3 {
            assert_eq!(world.root_stage(), stage, "before node {n}");
            world.renew_certificate(node_id(n));
        }
    }
    assert_eq!(world.root_stage(), "done");
    assert_eq!(world.view().cluster().unwrap().root_certificate, new);
}

#[test]
fn a_node_that_never_comes_back_is_waited_for_until_it_is_removed() {
    let mut world = World::new(vec![node(1).into(), node(2).into()]);
    world.begin_root_rotation();
    world.renew_certificate(node_id(1));
    assert_eq!(world.root_stage(), "spreading");
    world.write(vec![Change::remove(Node::clone(world.view().node(node_id(2)).unwrap()))]);
    assert_eq!(world.root_stage(), "issuing");
}
