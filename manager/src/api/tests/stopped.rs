use crate::api::tests::{Harness, harness, refused, rpc, spec};
use tonic::{Code, Status};
use weft_core::fixture::service;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

impl Harness {
    async fn stop(&self, target: &str) -> Result<wire::Service, Status> {
        let request =
            wire::StopServiceRequest { target: target.to_owned(), request_id: String::new() };
        let response = Control::stop_service(&self.control, rpc(request)).await?;
        Ok(response.into_inner().service.unwrap())
    }

    async fn create_stopped(&self) -> Result<wire::Service, Status> {
        let request =
            wire::CreateServiceRequest { spec: Some(spec(7, &[], &[])), ..Default::default() };
        let response = Control::create_stopped_service(&self.control, rpc(request)).await?;
        Ok(response.into_inner().service.unwrap())
    }

    async fn start(&self, target: &str) -> Result<wire::Service, Status> {
        let request =
            wire::StartServiceRequest { target: target.to_owned(), request_id: String::new() };
        let response = Control::start_service(&self.control, rpc(request)).await?;
        Ok(response.into_inner().service.unwrap())
    }
}

#[tokio::test]
async fn a_stopped_service_keeps_its_spec_and_stays_stopped_when_it_is_changed() {
    let harness = harness(vec![service(1, 2).into()]);
    let stopped = harness.stop("svc1").await.unwrap();
    assert!(stopped.stopped);
    assert_eq!(stopped.spec.unwrap().replicated.unwrap().replicas, 2);
    let proposals = harness.fake.proposals();
    harness.stop("svc1").await.unwrap();
    assert_eq!(harness.fake.proposals(), proposals, "it is stopped already");

    let request = wire::UpdateServiceRequest {
        target: "svc1".to_owned(),
        spec: Some(wire::ServiceSpec {
            replicated: Some(wire::ReplicatedMode { replicas: 5 }),
            ..spec(1, &[], &[])
        }),
        ..wire::UpdateServiceRequest::default()
    };
    let updated =
        Control::update_service(&harness.control, rpc(request)).await.unwrap().into_inner();
    assert!(updated.service.unwrap().stopped);
    assert!(updated.warnings[0].contains("weft service start svc1"));

    let started = harness.start("svc1").await.unwrap();
    assert!(!started.stopped);
    assert_eq!(started.spec.unwrap().replicated.unwrap().replicas, 5);
    refused(harness.stop("web").await, Code::NotFound, &["web"]);
}

#[tokio::test]
async fn service_can_be_created_stopped() {
    let harness = harness(vec![]);
    let created = harness.create_stopped().await.unwrap();
    assert!(created.stopped);
    let name = created.spec.unwrap().name;
    assert!(!harness.start(&name).await.unwrap().stopped);
}
