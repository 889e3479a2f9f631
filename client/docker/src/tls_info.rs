//! Describes certificate issuers. Clients compare a node's issuer with the cluster's to see whether
//! a rotation has reached it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use weft_proto::{Hex, wire};

/// `TLSInfo` of a node or a cluster. Empty if it is not known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct TlsInfo {
    #[serde(skip_serializing_if = "String::is_empty")]
    trust_root: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    cert_issuer_subject: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    cert_issuer_public_key: String,
}

impl TlsInfo {
    /// Describes the root CA of a cluster.
    pub(crate) fn of(ca: &wire::GetCaResponse) -> Self {
        let Ok((_, pem)) = x509_parser::pem::parse_x509_pem(ca.root_pem.as_bytes()) else {
            return TlsInfo::default();
        };
        let Ok(root) = pem.parse_x509() else {
            return TlsInfo::default();
        };
        TlsInfo {
            trust_root: ca.root_pem.clone(),
            cert_issuer_subject: STANDARD.encode(root.subject().as_raw()),
            cert_issuer_public_key: STANDARD.encode(root.public_key().raw),
        }
    }

    /// Returns a node's info, which is the cluster's unless another root issued its certificate.
    pub(crate) fn of_node(node: &wire::Node, ca: &wire::GetCaResponse, cluster: &Self) -> Self {
        let has_current_root = match &node.certificate {
            Some(own) => Hex(&own.issuer_sha256).to_string() == ca.digest,
            // A new node reports its certificate only in its first session.
            None => ca.rotation.is_none(),
        };
        if has_current_root { cluster.clone() } else { TlsInfo::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nodes_with_a_certificate_from_the_current_root_share_its_info() {
        let ca =
            wire::GetCaResponse { digest: "0aff".to_owned(), ..wire::GetCaResponse::default() };
        let cluster = TlsInfo { trust_root: "root".to_owned(), ..TlsInfo::default() };
        let node = |issuer: &[u8]| wire::Node {
            certificate: Some(wire::NodeCertificate {
                issuer_sha256: issuer.to_vec(),
                ..wire::NodeCertificate::default()
            }),
            ..wire::Node::default()
        };
        let of = |node| TlsInfo::of_node(&node, &ca, &cluster);
        assert_eq!(of(node(&[0x0a, 0xff])), cluster);
        assert_eq!(of(node(&[1])), TlsInfo::default());
    }

    #[test]
    fn a_node_that_has_not_reported_yet_has_the_root_unless_it_is_being_rotated() {
        let cluster = TlsInfo { trust_root: "root".to_owned(), ..TlsInfo::default() };
        let of = |rotation| {
            let ca = wire::GetCaResponse { rotation, ..wire::GetCaResponse::default() };
            TlsInfo::of_node(&wire::Node::default(), &ca, &cluster)
        };
        assert_eq!(of(None), cluster);
        assert_eq!(of(Some(wire::RotationProgress::default())), TlsInfo::default());
    }

    #[test]
    fn an_invalid_certificate_has_no_info() {
        assert_eq!(TlsInfo::of(&wire::GetCaResponse::default()), TlsInfo::default());
    }
}
