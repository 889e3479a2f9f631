//! Lets the Docker API attach standalone containers through this node's worker.

use tonic::Status;
use weft_docker::Attacher;
use weft_proto::attachment::{Attachment, AttachmentSpec};
use weft_proto::{TaskId, wire};
use weft_worker::attachments::Attachments;

#[derive(Debug)]
pub(super) struct NodeAttacher(pub(super) Attachments);

#[tonic::async_trait]
impl Attacher for NodeAttacher {
    fn list(&self) -> Vec<Attachment> {
        self.0.list()
    }

    async fn find_network(&self, target: &str) -> Result<wire::Network, Status> {
        self.0.find_network(target).await
    }

    async fn attach(&self, spec: &AttachmentSpec, pid: u32) -> Result<(), Status> {
        self.0.attach(spec, pid).await
    }

    async fn detach(&self, task: TaskId) -> Result<(), Status> {
        self.0.detach(task).await
    }
}
