//! Defines what managers ask of image registries.

use std::fmt;
use weft_commands::image::digest::FoundImage;
use weft_proto::login::{Credentials, Login, LoginScope};
use weft_proto::spec::{Digest, ImageRef};

/// Explains why a registry did not grant a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistryError {
    /// It responded that it has no such image, or refused access.
    Rejected(String),
    /// It could not be asked, or gave no usable response.
    NoAnswer(String),
}

/// Queries image registries.
#[tonic::async_trait]
pub trait ImageRegistries: fmt::Debug + Send + Sync {
    /// Returns the current digest and the architectures of an image. Tries the logins in order, and
    /// then none.
    async fn find(&self, image: &ImageRef, logins: &[Login]) -> Result<FoundImage, RegistryError>;

    /// Like [`ImageRegistries::find`], but without a download, which registries count as a pull.
    async fn current_digest(
        &self,
        image: &ImageRef,
        logins: &[Login],
    ) -> Result<Digest, RegistryError> {
        Ok(self.find(image, logins).await?.digest)
    }

    /// Checks that a registry accepts credentials.
    async fn verify(
        &self,
        registry: &LoginScope,
        credentials: &Credentials,
    ) -> Result<(), RegistryError>;
}
