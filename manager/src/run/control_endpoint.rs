//! Offers the control service to the other listeners of the daemon.

use crate::api::{FlowControl, SizeLimited};
use crate::metrics::Counted;
use futures::future::BoxFuture;
use std::convert::Infallible;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;
use weft_proto::wire::control_server::SERVICE_NAME;

/// The gRPC service `weft.v1.Control` of a manager. It checks no permissions: its listener must.
#[derive(Clone, Debug)]
pub struct ControlEndpoint(pub(super) Counted<FlowControl<SizeLimited>>);

impl NamedService for ControlEndpoint {
    const NAME: &'static str = SERVICE_NAME;
}

impl Service<http::Request<Body>> for ControlEndpoint {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(self.0.call(request))
    }
}
