//! Requests that change one object of a stack. They are retried while there is no leader.

use crate::cli_context::CliContext;
use weft_client::{Client, Control, RequestError};
use weft_proto::object::{Service, Volume};
use weft_proto::spec::{Labels, SecretOrConfigKind};
use weft_proto::{Name, wire};
use weft_stack::File;

/// The connection used to change objects.
#[derive(Clone, Copy, Debug)]
pub(super) struct Requests<'a> {
    pub(super) context: &'a CliContext,
    pub(super) client: &'a Client,
}

impl Requests<'_> {
    pub(super) async fn create_network(&self, spec: &wire::NetworkSpec) -> anyhow::Result<()> {
        let request = wire::CreateNetworkRequest {
            spec: Some(spec.clone()),
            request_id: self.context.request_id(),
        };
        self.client.send(&request, Control::create_network).await?;
        Ok(())
    }

    /// Records whether a network goes with its stack.
    pub(super) async fn set_network_ownership(
        &self,
        name: &str,
        owned: bool,
    ) -> Result<(), RequestError> {
        let request = wire::UpdateNetworkRequest {
            target: name.to_owned(),
            owned_by_stack: Some(owned),
            ..wire::UpdateNetworkRequest::default()
        };
        self.client.send(&request, Control::update_network).await.map(drop)
    }

    /// Returns why each of the requests would be refused, or an empty text.
    pub(super) async fn check_deployment(
        &self,
        requests: &[wire::DeploymentRequest],
    ) -> Result<wire::CheckDeploymentResponse, RequestError> {
        let check = |mut control: Control| {
            let requests = futures::stream::iter(requests.to_vec());
            async move { control.check_deployment(requests).await }
        };
        self.client.retry(check).await
    }

    pub(super) async fn create_file(&self, file: &File, data: &[u8]) -> anyhow::Result<()> {
        let request_id = self.context.request_id();
        let create = |mut control: Control| {
            let request = wire::CreateMaterialRequest {
                spec: Some(file.spec.clone()),
                data: data.to_vec(),
                request_id: request_id.clone(),
            };
            async move {
                match file.kind {
                    SecretOrConfigKind::Secret => control.create_secret(request).await,
                    SecretOrConfigKind::Config => control.create_config(request).await,
                }
            }
        };
        self.client.retry(create).await?;
        Ok(())
    }

    /// Stores a new version if the data differs, and returns the number of its version. The
    /// `deferred` services keep theirs.
    pub(super) async fn update_file(
        &self,
        file: &File,
        data: &[u8],
        deferred: &[String],
    ) -> anyhow::Result<u64> {
        let request = wire::UpdateMaterialRequest {
            data: data.to_vec(),
            deferred_services: deferred.to_vec(),
            ..wire::UpdateMaterialRequest::default()
        };
        let versions = self.send_update(file, request).await?.versions;
        Ok(versions.iter().map(|version| version.number).max().unwrap_or_default())
    }

    /// Replaces the labels of a secret or config.
    pub(super) async fn relabel_file(&self, file: &File, labels: Labels) -> anyhow::Result<()> {
        let labels = labels.into_iter().map(|(key, value)| wire::Label { key, value }).collect();
        let request = wire::UpdateMaterialRequest {
            labels: Some(wire::MaterialLabels { labels }),
            ..wire::UpdateMaterialRequest::default()
        };
        self.send_update(file, request).await.map(drop)
    }

    async fn send_update(
        &self,
        file: &File,
        mut request: wire::UpdateMaterialRequest,
    ) -> anyhow::Result<wire::Material> {
        request.target.clone_from(&file.spec.name);
        request.request_id = self.context.request_id();
        let updated = match file.kind {
            SecretOrConfigKind::Secret => self.client.send(&request, Control::update_secret).await,
            SecretOrConfigKind::Config => self.client.send(&request, Control::update_config).await,
        };
        Ok(updated?.material.unwrap_or_default())
    }

    /// Removes a service, and returns warnings about the services that needed it.
    pub(super) async fn remove_service(
        &self,
        service: &Service,
    ) -> anyhow::Result<wire::RemoveServiceResponse> {
        let request = wire::RemoveServiceRequest {
            target: service.id.to_string(),
            request_id: self.context.request_id(),
        };
        Ok(self.client.send(&request, Control::remove_service).await?)
    }

    pub(super) async fn update_volume(
        &self,
        mut request: wire::UpdateVolumeRequest,
    ) -> Result<(), RequestError> {
        request.request_id = self.context.request_id();
        self.client.send(&request, Control::update_volume).await.map(drop)
    }

    /// Removes a volume if the stack owns it, and returns the manager's notes about the data.
    pub(super) async fn remove_volume(
        &self,
        volume: &Volume,
        stack: &Name,
        purge: bool,
    ) -> Result<Vec<String>, RequestError> {
        let request = wire::RemoveVolumeRequest {
            target: volume.id.to_string(),
            force: false,
            purge,
            stack: stack.to_string(),
            request_id: self.context.request_id(),
        };
        Ok(self.client.send(&request, Control::remove_volume).await?.notes)
    }

    pub(super) async fn remove_network(&self, id: &str) -> Result<(), RequestError> {
        let request = wire::RemoveNetworkRequest {
            target: id.to_owned(),
            request_id: self.context.request_id(),
        };
        self.client.send(&request, Control::remove_network).await.map(|_| ())
    }
}
