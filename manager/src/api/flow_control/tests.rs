//! Tests flow control in simulated time, in front of a service that serves one call after another.

use super::*;
use crate::request_context::{Origin, RequestContext};
use futures::future::join_all;
use http_body_util::Full;
use tokio::time::sleep;
use tonic::Code;

const WRITE: &str = "/weft.v1.Control/UpdateService";
const LIST: &str = "/weft.v1.Control/ListNodes";

/// Responds with the request, 100 times a second.
#[derive(Clone, Default)]
struct Echo(Arc<tokio::sync::Mutex<usize>>);

impl Service<http::Request<Body>> for Echo {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let served = Arc::clone(&self.0);
        Box::pin(async move {
            let mut served = served.lock().await;
            sleep(Duration::from_millis(10)).await;
            *served += 1;
            Ok(http::Response::new(request.into_body()))
        })
    }
}

fn service() -> FlowControl<Echo> {
    FlowControl::new(Echo::default(), Arc::default())
}

async fn call(
    service: &FlowControl<Echo>,
    caller: &str,
    rpc: &str,
    data: Bytes,
) -> Result<Body, Status> {
    let request = http::Request::post(rpc).body(Body::new(Full::new(data))).unwrap();
    let context = RequestContext::new(caller.to_owned(), Origin::Socket, rpc);
    let serving =
        tokio::spawn(request_context::serve(Some(context), service.clone().call(request)));
    let Ok(response) = serving.await.unwrap();
    Status::from_header_map(response.headers()).map_or(Ok(response.into_body()), Err)
}

/// Writes from many clients for half a minute, and returns how often that succeeded.
async fn flood(service: &FlowControl<Echo>, caller: &str, clients: usize) -> usize {
    let end = Instant::now() + Duration::from_secs(30);
    let client = async || {
        let mut served = 0;
        while Instant::now() < end {
            let is_served = call(service, caller, WRITE, Bytes::new()).await.is_ok();
            served += usize::from(is_served && Instant::now() < end);
        }
        served
    };
    join_all((0..clients).map(|_| client())).await.into_iter().sum()
}

#[tokio::test(start_paused = true)]
async fn a_flood_gets_no_more_than_another_busy_caller_and_hardly_delays_a_modest_one() {
    let service = service();
    let (large, busy, modest) = tokio::join!(
        flood(&service, "a", 2_000),
        flood(&service, "b", 100),
        flood(&service, "c", 1)
    );
    assert!(large < busy * 3 / 2, "{large} and {busy}");
    assert!(modest >= 30, "{modest}");
    assert!(large + busy + modest > 2_500, "the service was idle");
}

#[tokio::test(start_paused = true)]
async fn refused_calls_have_not_run_and_are_told_to_come_back() {
    let service = service();
    let results = join_all((0..1_000).map(|_| call(&service, "a", WRITE, Bytes::new()))).await;
    let refused: Vec<Status> = results.into_iter().filter_map(Result::err).collect();
    assert_eq!(refused.len() + *service.inner.0.lock().await, 1_000);
    assert_eq!(refused[0].code(), Code::Unavailable);
    assert!(refused[0].metadata().contains_key("grpc-retry-pushback-ms"));
}

#[tokio::test(start_paused = true)]
async fn requests_wait_whole_and_in_bounded_memory() {
    let (service, data) = (service(), Bytes::from(vec![7; queue::MAX_WAITING_BYTES / 8]));
    let results = join_all((0..30).map(|_| call(&service, "a", WRITE, data.clone()))).await;
    let served: Vec<Body> = results.into_iter().flatten().collect();
    assert_eq!(served.len(), window::MIN as usize + 8);
    for body in served {
        assert!(body.collect().await.unwrap().to_bytes() == data);
    }
}

#[tokio::test(start_paused = true)]
async fn unread_lists_block_only_the_same_list_of_their_caller() {
    let service = service();
    let call = |caller, rpc| call(&service, caller, rpc, Bytes::from("x"));
    let queued = async |_| call("a", LIST).await.unwrap().frame().await;
    let unread = join_all((0..window::MIN).map(queued)).await;
    call("a", LIST).await.unwrap_err();
    call("a", WRITE).await.unwrap();
    call("b", LIST).await.unwrap();
    drop(unread);
    call("a", LIST).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn waiting_and_unread_calls_of_a_client_that_has_left_are_not_started() {
    let started = Arc::new(Mutex::new(0));
    let count = Arc::clone(&started);
    let slow = tower::service_fn(move |_: http::Request<Body>| {
        *count.lock() += 1;
        pending::<Result<http::Response<Body>, Infallible>>()
    });
    let mut service = FlowControl::new(slow, Arc::default());
    let request = || http::Request::post(WRITE).body(Body::empty()).unwrap();
    let mut calls: Vec<_> = (0..50).map(|_| service.call(request())).collect();
    for call in &mut calls[..25] {
        assert!(call.now_or_never().is_none());
        yield_now().await;
    }
    // Like hyper, which polls a call before it looks for the reset of its stream.
    for call in calls {
        assert!(call.now_or_never().is_none());
        yield_now().await;
    }
    assert_eq!(*started.lock(), window::MIN);
}
