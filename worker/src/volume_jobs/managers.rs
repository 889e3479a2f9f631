//! Calls whichever manager responds about volume jobs.

use crate::agent::{Dial, status_message};
use crate::volume_jobs::job::Order;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Response, Status};
use weft_desired::Desired;
use weft_proto::wire;
use weft_proto::wire::volume_jobs_client::VolumeJobsClient;

/// Longer than a manager waits for an election.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) type Client = VolumeJobsClient<Channel>;

pub(crate) struct ManagerCalls {
    dial: Dial,
    desired: watch::Receiver<Arc<Desired>>,
    /// The address of this node's own manager.
    own: Option<SocketAddr>,
    /// The manager that responded last, while the node has jobs.
    last: Mutex<Option<Client>>,
}

impl ManagerCalls {
    pub(crate) fn new(
        dial: Dial,
        desired: watch::Receiver<Arc<Desired>>,
        own: Option<SocketAddr>,
    ) -> Self {
        ManagerCalls { dial, desired, own, last: Mutex::default() }
    }

    /// Opens a connection of its own, which bulk data may fill.
    pub(super) fn connect(&self, addr: SocketAddr) -> Client {
        Client::new((self.dial)(addr))
    }

    pub(super) async fn call<T, F>(&self, call: impl Fn(Client) -> F) -> Result<T, String>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut addrs = self.desired.borrow().managers.clone();
        addrs.sort_by_key(|addr| Some(*addr) != self.own);
        let (mut last, mut addrs) = (self.last.lock().clone(), addrs.into_iter());
        let mut error = "no manager is known".to_owned();
        while let Some(client) = last.take().or_else(|| Some(self.connect(addrs.next()?))) {
            match timeout(CALL_TIMEOUT, call(client.clone())).await {
                Ok(Ok(response)) => {
                    *self.last.lock() = Some(client);
                    return Ok(response.into_inner());
                }
                Ok(Err(status)) => error = status_message(&status),
                Err(_) => "no manager responds".clone_into(&mut error),
            }
        }
        Err(error)
    }

    pub(super) async fn orders(&self) -> Result<Vec<Arc<Order>>, String> {
        let fetch =
            |mut client: Client| async move { client.get_orders(wire::GetOrdersRequest {}).await };
        let orders = self.call(fetch).await?.orders;
        if orders.is_empty() {
            *self.last.lock() = None;
        }
        let read = orders.into_iter().map(|order| Order::try_from(order).map(Arc::new));
        read.collect::<Result<_, _>>().map_err(|error| error.to_string())
    }

    pub(super) async fn report(
        &self,
        report: wire::JobReport,
    ) -> Result<wire::JobReportResponse, String> {
        let send = |mut client: Client| {
            let report = report.clone();
            async move { client.report(report).await }
        };
        self.call(send).await
    }
}
