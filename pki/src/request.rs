//! Creates certificate signing requests (CSR).

use rcgen::{CertificateParams, DistinguishedName};

use crate::PrivateKey;

/// The request could not be signed.
#[derive(Debug, thiserror::Error)]
#[error("cannot sign the certificate request")]
pub struct RequestError(#[source] pub(crate) rcgen::Error);

/// Creates a certificate request (PKCS#10, DER) for `key`.
///
/// It has no subject: the issuer determines the identity and takes only the public key from the
/// request. The signature proves possession of the private key.
pub fn certificate_request(key: &PrivateKey) -> Result<Vec<u8>, RequestError> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    let request = params.serialize_request(key.pair()).map_err(RequestError)?;
    Ok(request.der().to_vec())
}
