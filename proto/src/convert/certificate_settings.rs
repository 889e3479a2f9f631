//! Converts the settings for the certificates of HTTP routes.

use crate::convert::{ConvertError, field};
use crate::object::{CertificateSettings, DefaultCertificate};
use crate::wire;

/// Omits the defaults, so that the state is the same as on managers that do not know the settings.
pub(super) fn write(settings: &CertificateSettings) -> Option<wire::CertificateSettings> {
    (!settings.is_default()).then(|| wire::CertificateSettings {
        default_certificate: field::shown_or_empty(settings.default.as_ref()),
        https_only: settings.https_only,
        dns_provider: field::shown_or_empty(settings.dns_provider.as_ref()),
        dns_resolvers: field::texts(&settings.dns_resolvers),
    })
}

pub(super) fn read(wire: wire::CertificateSettings) -> Result<CertificateSettings, ConvertError> {
    let provider = Some(&wire.dns_provider).filter(|text| !text.is_empty());
    Ok(CertificateSettings {
        default: DefaultCertificate::parse(&wire.default_certificate),
        https_only: wire.https_only,
        dns_provider: provider.map(|text| field::parse("dns_provider", text)).transpose()?,
        dns_resolvers: field::list("dns_resolvers", wire.dns_resolvers, |addr| {
            field::socket("", &addr)
        })?,
    })
}
