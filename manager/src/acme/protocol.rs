//! Implements the client side of the ACME protocol.

use crate::acme::error::{Challenge, OrderError, validation_failed};
use instant_acme::{
    Account, AuthorizationStatus, Error, HttpClient, Identifier, NewAccount, NewOrder, OrderStatus,
    RetryPolicy,
};
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use weft_proto::object::{AcmeChallenge, Data};
use weft_proto::time::Timestamp;
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer;
use x509_parser::time::ASN1Time;
use zeroize::Zeroizing;

/// Polling policy while the CA validates challenges and issues the certificate. The CA sets the
/// retry interval.
const POLL_POLICY: RetryPolicy = RetryPolicy::new().timeout(Duration::from_secs(90));

/// The cluster's ACME account.
pub struct AcmeClient(Account);

impl fmt::Debug for AcmeClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Authority").field(&self.0.id()).finish()
    }
}

impl AcmeClient {
    /// Creates an account and returns its credentials. The user agreed to the CA's terms by
    /// configuring the e-mail address.
    ///
    /// # Errors
    /// The CA rejects the request or is unreachable.
    pub async fn register(
        client: Box<dyn HttpClient>,
        directory: &str,
        email: &str,
    ) -> Result<(Self, Data), OrderError> {
        let contact = contact(email);
        let account = NewAccount {
            contact: &[&contact],
            terms_of_service_agreed: true,
            only_return_existing: false,
        };
        let builder = Account::builder_with_http(client);
        let (account, credentials) = builder.create(&account, directory.to_owned(), None).await?;
        let credentials = serde_json::to_vec(&credentials).map_err(Error::from)?;
        Ok((Self(account), Data::new(credentials)))
    }

    /// Opens an existing account.
    ///
    /// # Errors
    /// The CA is unreachable.
    pub async fn open(client: Box<dyn HttpClient>, credentials: &Data) -> Result<Self, OrderError> {
        let credentials = serde_json::from_slice(credentials.bytes()).map_err(Error::from)?;
        let builder = Account::builder_with_http(client);
        Ok(Self(builder.from_credentials(credentials).await?))
    }

    /// Updates the account's e-mail address.
    ///
    /// # Errors
    /// The CA rejects the request or is unreachable.
    pub async fn set_email(&self, email: &str) -> Result<(), OrderError> {
        Ok(self.0.update_contacts(&[&contact(email)]).await?)
    }

    /// Orders a certificate.
    ///
    /// # Errors
    /// The CA rejects the request or is unreachable.
    pub async fn order(
        &self,
        hosts: &BTreeSet<String>,
        proof: Challenge,
    ) -> Result<Order, OrderError> {
        let hosts: Vec<Identifier> = hosts.iter().cloned().map(Identifier::Dns).collect();
        let order = self.0.new_order(&NewOrder::new(&hosts)).await?;
        Ok(Order { order, proof })
    }
}

fn contact(email: &str) -> String {
    format!("mailto:{email}")
}

/// An order that the CA accepted.
pub struct Order {
    order: instant_acme::Order,
    proof: Challenge,
}

impl fmt::Debug for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Order").field(&self.order.url()).finish()
    }
}

impl Order {
    /// Returns the challenges that routers must serve before the CA validates them. Recently
    /// validated host names have none.
    ///
    /// # Errors
    /// The CA does not offer this challenge type, or is unreachable.
    pub async fn challenges(&mut self) -> Result<Vec<AcmeChallenge>, OrderError> {
        let mut challenges = Vec::new();
        let mut authorizations = self.order.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization?;
            if authorization.status != AuthorizationStatus::Pending {
                continue;
            }
            let host = authorization.identifier().to_string();
            let Some(challenge) = authorization.challenge(self.proof.kind()) else {
                let text = format!(
                    "the certificate authority does not offer this challenge type for {host}"
                );
                return Err(OrderError::Refused(text));
            };
            challenges.push(AcmeChallenge {
                host,
                token: challenge.token.clone(),
                answer: challenge.key_authorization().as_str().to_owned(),
            });
        }
        Ok(challenges)
    }

    /// Requests validation of the challenges and waits for the result.
    ///
    /// # Errors
    /// A host name does not point to this cluster, or the CA is unreachable.
    pub async fn validate(&mut self) -> Result<(), OrderError> {
        let mut authorizations = self.order.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization?;
            if authorization.status == AuthorizationStatus::Pending
                && let Some(mut challenge) = authorization.challenge(self.proof.kind())
            {
                challenge.set_ready().await?;
            }
        }
        match self.order.poll_ready(&POLL_POLICY).await {
            Ok(OrderStatus::Ready) => Ok(()),
            Ok(_) | Err(Error::Api(_)) => Err(self.refusal().await),
            Err(error) => Err(error.into()),
        }
    }

    /// Finds the host name that failed validation.
    async fn refusal(&mut self) -> OrderError {
        let mut authorizations = self.order.authorizations();
        while let Some(Ok(mut authorization)) = authorizations.next().await {
            if authorization.refresh().await.is_err() {
                continue;
            }
            let mut challenges = authorization.challenges.iter();
            if let Some(problem) = challenges.find_map(|challenge| challenge.error.as_ref()) {
                let host = authorization.identifier().to_string();
                return validation_failed(self.proof, &host, problem);
            }
        }
        OrderError::Refused(
            "the certificate authority rejected the order without a reason".to_owned(),
        )
    }

    /// Fetches the certificate, with a new private key.
    ///
    /// # Errors
    /// The CA rejects the request or is unreachable.
    pub async fn finish(mut self) -> Result<Issued, OrderError> {
        let key = Zeroizing::new(self.order.finalize().await?);
        let chain = self.order.poll_certificate(&POLL_POLICY).await?;
        let valid = validity(&chain).ok_or_else(|| {
            OrderError::Refused("the certificate authority sent a malformed certificate".to_owned())
        })?;
        let data = Data::new([chain.trim_end(), "\n", key.as_str()].concat().into_bytes());
        Ok(Issued { data, valid })
    }
}

/// An issued certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issued {
    /// Chain and private key, PEM.
    pub data: Data,
    /// Start and end of the validity period.
    pub valid: (Timestamp, Timestamp),
}

fn validity(chain: &str) -> Option<(Timestamp, Timestamp)> {
    let der = CertificateDer::from_pem_slice(chain.as_bytes()).ok()?;
    let (_, leaf) = X509Certificate::from_der(&der).ok()?;
    let at = |time: ASN1Time| Timestamp::from_millis(time.timestamp().saturating_mul(1000));
    let validity = leaf.validity();
    Some((at(validity.not_before), at(validity.not_after)))
}
