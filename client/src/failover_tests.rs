//! Tests that a command goes on with another manager of its context, over TLS on loopback.

use crate::fake::FakeCluster;
use crate::{Client, Control};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use weft_pki::{
    Credentials, LiveCredentials, NodeIdentity, PrivateKey, Root, UserCredentials, UserIdentity,
    certificate_request,
};
use weft_proto::time::{Clock, SystemClock};
use weft_proto::{ClusterId, Name, NodeId, Role, wire};

const LIFETIME: Duration = Duration::from_hours(24);

struct Manager {
    addr: SocketAddr,
    fake: FakeCluster,
    stop: oneshot::Sender<()>,
    server: JoinHandle<Result<(), tonic::transport::Error>>,
}

impl Manager {
    async fn start(root: &Root, number: u128) -> Manager {
        let (cluster, node) = (root.cert().cluster(), NodeId::from_entropy(number));
        let identity = NodeIdentity { cluster, role: Role::Manager, node };
        let key = PrivateKey::generate().unwrap();
        let request = certificate_request(&key).unwrap();
        let chain =
            weft_pki::issue(root, &request, &identity, SystemClock.now(), LIFETIME).unwrap();
        let credentials = Credentials::new(key, chain, root.cert().clone()).unwrap();
        let live = LiveCredentials::new(credentials).unwrap();

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let incoming = weft_pki::serve_incoming(listener, live, std::future::pending::<()>());
        let fake = FakeCluster::default().returns("ListNodes", &wire::ListNodesResponse::default());
        let (stop, stopped) = oneshot::channel::<()>();
        let stopped = async move { _ = stopped.await };
        let router = weft_pki::server().add_routes(fake.routes());
        let server = tokio::spawn(router.serve_with_incoming_shutdown(incoming, stopped));
        Manager { addr, fake, stop, server }
    }

    /// Returns once its connections are closed.
    async fn stop(self) {
        drop(self.stop);
        self.server.await.unwrap().unwrap();
    }
}

fn user(root: &Root) -> Arc<UserCredentials> {
    let ada = UserIdentity { cluster: root.cert().cluster(), name: "ada".parse().unwrap() };
    let key = PrivateKey::generate().unwrap();
    let request = certificate_request(&key).unwrap();
    let chain = weft_pki::issue_user(root, &request, &ada, SystemClock.now(), LIFETIME).unwrap();
    Arc::new(UserCredentials::new(key, chain, vec![root.cert().clone()]).unwrap())
}

#[tokio::test]
async fn a_command_goes_on_with_another_manager_of_its_context_when_its_own_is_lost() {
    let root = Root::create(ClusterId::from_entropy(1), SystemClock.now()).unwrap();
    let (one, two) = (Manager::start(&root, 1).await, Manager::start(&root, 2).await);
    let context: Name = "prod".parse().unwrap();
    let client =
        Client::connect_remote(&context, &[one.addr, two.addr], &user(&root)).await.unwrap();
    let request = wire::ListNodesRequest::default();
    client.read(&request, Control::list_nodes).await.unwrap();
    // On a busy machine, the second may have answered first.
    let (used, other) = if one.fake.calls("ListNodes") > 0 { (one, two) } else { (two, one) };
    assert_eq!(other.fake.calls("ListNodes"), 0);

    used.stop().await;
    client.read(&request, Control::list_nodes).await.unwrap();

    assert_eq!(other.fake.calls("ListNodes"), 1);
}
