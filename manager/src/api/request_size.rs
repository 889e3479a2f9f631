//! Lets a release be larger than other requests, which keep gRPC's limit of 4 MiB.

use crate::api::control_service::ControlService;
use futures::future::BoxFuture;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;
use weft_proto::command::MAX_RELEASE_BYTES;
use weft_proto::wire::control_server::{ControlServer, SERVICE_NAME};

/// Serves `weft.v1.Control` with a limit for each RPC. Its listener authorizes a call before the
/// request is read.
#[derive(Clone, Debug)]
pub(crate) struct SizeLimited(ControlServer<ControlService>);

impl SizeLimited {
    pub(crate) fn new(control: Arc<ControlService>) -> Self {
        SizeLimited(ControlServer::from_arc(control))
    }
}

impl NamedService for SizeLimited {
    const NAME: &'static str = SERVICE_NAME;
}

impl Service<http::Request<Body>> for SizeLimited {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        if request.uri().path() == "/weft.v1.Control/SubmitRelease" {
            self.0.clone().max_decoding_message_size(MAX_RELEASE_BYTES).call(request)
        } else {
            self.0.call(request)
        }
    }
}
