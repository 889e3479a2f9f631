//! Serves the `Local` API: requests about this node, such as init, join and leave.

use crate::node::handle::NodeHandle;
use crate::node::restore::receive;
use std::sync::Arc;
use tonic::{Request, Response, Status, Streaming};
use weft_manager::request_context;
use weft_proto::wire;
use weft_proto::wire::local_server::Local;
use zeroize::Zeroizing;

/// Implementation of the `Local` service.
#[derive(Clone, Debug)]
pub(crate) struct LocalService {
    node: Arc<NodeHandle>,
}

impl LocalService {
    pub(crate) fn new(node: Arc<NodeHandle>) -> Self {
        LocalService { node }
    }

    /// Runs a membership change to completion, even if the client disconnects. The server drops the
    /// handler in that case, which would leave the change half-finished.
    async fn change<T, F>(
        &self,
        change: impl FnOnce(Arc<NodeHandle>) -> F,
    ) -> Result<Response<T>, Status>
    where
        T: Send + 'static,
        F: Future<Output = anyhow::Result<T>> + Send + 'static,
    {
        let change = change(self.node.clone());
        match tokio::spawn(request_context::propagate(change)).await {
            Ok(changed) => changed.map(Response::new).map_err(refused),
            Err(broken) => {
                // Only a restart of the process recovers from this.
                let why = format!("a membership change was aborted: {broken}");
                self.node.fail(why.clone());
                Err(Status::internal(why))
            }
        }
    }
}

/// Converts an error with all its causes to a status.
fn refused(err: anyhow::Error) -> Status {
    Status::failed_precondition(format!("{err:#}"))
}

#[tonic::async_trait]
impl Local for LocalService {
    async fn info(
        &self,
        _: Request<wire::InfoRequest>,
    ) -> Result<Response<wire::InfoResponse>, Status> {
        Ok(Response::new(self.node.info().await))
    }

    async fn init(
        &self,
        request: Request<wire::InitRequest>,
    ) -> Result<Response<wire::InitResponse>, Status> {
        let request = request.into_inner();
        self.change(|node| async move { node.init(request).await }).await
    }

    async fn join(
        &self,
        request: Request<wire::JoinRequest>,
    ) -> Result<Response<wire::JoinResponse>, Status> {
        let request = request.into_inner();
        self.change(|node| async move { node.join(request).await }).await
    }

    async fn leave(
        &self,
        request: Request<wire::LeaveRequest>,
    ) -> Result<Response<wire::LeaveResponse>, Status> {
        let request = request.into_inner();
        self.change(|node| async move { node.leave(request).await }).await
    }

    async fn restore(
        &self,
        request: Request<Streaming<wire::RestorePart>>,
    ) -> Result<Response<wire::RestoreResponse>, Status> {
        let (head, file) = receive(request.into_inner()).await?;
        self.change(|node| async move { node.restore(head, file).await }).await
    }

    async fn update_address(
        &self,
        request: Request<wire::UpdateAddressRequest>,
    ) -> Result<Response<wire::UpdateAddressResponse>, Status> {
        let request = request.into_inner();
        self.change(|node| async move {
            let response = node.update_address(&request).await?;
            node.wait_until_address_is_free().await?;
            Ok(response)
        })
        .await
    }

    async fn unlock(
        &self,
        request: Request<wire::UnlockRequest>,
    ) -> Result<Response<wire::UnlockResponse>, Status> {
        let key = Zeroizing::new(request.into_inner().unlock_key);
        self.change(|node| async move {
            node.unlock(&key).await?;
            Ok(wire::UnlockResponse {})
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::{DaemonConfig, Paths, ServiceManager};
    use futures::poll;
    use std::path::Path;
    use std::pin::Pin;
    use std::time::Duration;
    use tokio::sync::mpsc;
    use tokio::time::timeout;
    use weft_pki::UnlockKey;
    use weft_proto::object::VipBackend;
    use weft_proto::spec::GenericResources;
    use weft_proto::time::SystemClock;
    use weft_runtime::engine::{EngineChoice, ImageLimits};
    use weft_worker_network::encryption::WireguardChoice;

    /// Builds a node that is not part of a cluster.
    fn node(dir: &Path) -> Arc<NodeHandle> {
        let config = DaemonConfig {
            paths: Paths { state_dir: dir.join("state"), run_dir: dir.join("run") },
            hostname: "n1".to_owned(),
            generic: GenericResources::default(),
            cgroup_parent: "weft-test".to_owned(),
            advertise_addr: None,
            health_addr: None,
            metrics_addr: None,
            vip_backend: VipBackend::Nftables,
            wireguard: WireguardChoice::None,
            service_manager: ServiceManager::default(),
            container_engine: EngineChoice::Off,
            image_limits: ImageLimits::default(),
            docker_group: crate::docker_api::access::SocketGroup::None,
            docker_port: None,
        };
        let fatal = mpsc::channel(1).0;
        let encrypts = Err("this is a test".to_owned());
        Arc::new(NodeHandle::new(config, Arc::new(SystemClock), fatal, encrypts))
    }

    fn empty<T: Default>() -> Request<T> {
        Request::new(T::default())
    }

    #[tokio::test]
    async fn concurrent_info_requests_get_the_same_response() {
        let dir = tempfile::tempdir().unwrap();
        let node = node(dir.path());
        let other = node.running.lock().await;
        let mut info = Box::pin(node.info());
        assert!(poll!(&mut info).is_pending(), "it waits for the other");
        drop(other);
        assert_eq!(info.await.state, "none");
    }

    #[tokio::test]
    async fn a_change_continues_after_the_client_disconnects() {
        type Call<'a> = Pin<Box<dyn Future<Output = bool> + 'a>>;
        let dir = tempfile::tempdir().unwrap();
        let node = node(dir.path());
        let service = LocalService::new(node.clone());
        let idle = Arc::strong_count(&node);
        let nowhere = wire::InitRequest {
            advertise_addr: "nowhere".to_owned(),
            ..wire::InitRequest::default()
        };
        let key = wire::UnlockRequest {
            unlock_key: UnlockKey::random().unwrap().reveal().as_str().to_owned(),
        };
        let calls: [Call<'_>; 5] = [
            Box::pin(async { service.init(Request::new(nowhere)).await.is_ok() }),
            Box::pin(async { service.join(empty()).await.is_ok() }),
            Box::pin(async { service.leave(empty()).await.is_ok() }),
            Box::pin(async { service.update_address(empty()).await.is_ok() }),
            Box::pin(async { service.unlock(Request::new(key)).await.is_ok() }),
        ];
        for (number, mut call) in calls.into_iter().enumerate() {
            // Blocks the change half-way.
            let busy = node.running.lock().await;
            assert!(poll!(&mut call).is_pending(), "call {number}");
            drop(call);
            tokio::task::yield_now().await;
            assert_eq!(Arc::strong_count(&node), idle + 1, "call {number} ended");
            drop(busy);
            let ended = async {
                while Arc::strong_count(&node) > idle {
                    tokio::task::yield_now().await;
                }
            };
            timeout(Duration::from_secs(60), ended).await.unwrap();
        }
    }
}
