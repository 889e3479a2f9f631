//! Derives what routes need to know of the cluster's settings for certificates.

use super::State;
use weft_proto::object::DefaultCertificate as Stored;
use weft_routes::{DefaultCertificate, HttpsSettings};

impl State {
    /// Returns the part of the context of routes that concerns HTTPS.
    pub fn https_settings(&self) -> HttpsSettings {
        let Some(settings) = self.cluster().map(|cluster| &cluster.settings.certificates) else {
            return HttpsSettings::default();
        };
        HttpsSettings {
            certificate: settings.default.as_ref().map(|default| match default {
                Stored::Automatic => DefaultCertificate::Automatic,
                Stored::Secret(_) => DefaultCertificate::Secret,
            }),
            redirect: settings.https_only,
            wildcards: settings.dns_provider.is_some(),
        }
    }
}
