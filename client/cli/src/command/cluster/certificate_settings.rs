//! The options of `weft cluster update` for the certificates of HTTP routes.

use anyhow::{Context as _, ensure};
use clap::Args;
use std::io::Read;
use std::path::{Path, PathBuf};
use weft_client::text_file;
use weft_proto::convert::MAX_SECRET_OR_CONFIG_BYTES;
use weft_proto::object::DnsProvider;
use weft_proto::wire;

/// Options for certificates.
#[derive(Debug, Args)]
pub(super) struct CertificateArgs {
    /// Certificate of the routes that name none: automatic ones, or the one in a secret
    #[arg(long, value_name = "auto|SECRET|off")]
    http_tls: Option<String>,
    /// Also redirect plain HTTP for Traefik's routers that serve only HTTPS, and before a
    /// certificate is issued
    #[arg(long, value_name = "true|false")]
    https_only: Option<bool>,
    /// DNS provider for "weft dns", wildcard certificates, and names that the CA cannot reach:
    /// rfc2136:SERVER[:PORT], cloudflare, exec:PATH or off
    #[arg(long, value_name = "PROVIDER", value_parser = provider)]
    acme_dns: Option<String>,
    /// File with the DNS provider's credentials as KEY=VALUE lines ("-" for standard input)
    #[arg(long, value_name = "FILE")]
    acme_dns_credentials: Option<PathBuf>,
    /// Resolvers that see the public DNS, if those of the managers do not (empty for theirs)
    #[arg(long, value_name = "IP[:PORT],...")]
    acme_dns_resolvers: Option<String>,
}

fn provider(text: &str) -> Result<String, String> {
    if !matches!(text, "" | "off") {
        text.parse::<DnsProvider>().map_err(|error| error.to_string())?;
    }
    Ok(text.to_owned())
}

impl CertificateArgs {
    /// Builds the update; `None` if no option needs one.
    pub(super) fn update(&self) -> anyhow::Result<Option<wire::CertificateSettingsUpdate>> {
        let credentials = self.acme_dns_credentials.as_deref().map(|path| {
            read(path)
                .with_context(|| format!("cannot read --acme-dns-credentials {}", path.display()))
        });
        let update = wire::CertificateSettingsUpdate {
            default_certificate: self.http_tls.clone(),
            https_only: self.https_only,
            dns_provider: self.acme_dns.clone(),
            dns_credentials: credentials.transpose()?.map(|data| wire::DnsCredentials { data }),
            dns_resolvers: self.acme_dns_resolvers.clone(),
        };
        Ok(Some(update).filter(|update| *update != wire::CertificateSettingsUpdate::default()))
    }
}

fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    let source: Box<dyn Read> = match path.to_str() {
        Some("-") => Box::new(std::io::stdin()),
        Some(_) | None => Box::new(std::fs::File::open(path)?),
    };
    let mut bytes = Vec::new();
    source.take(u64::try_from(MAX_SECRET_OR_CONFIG_BYTES)? + 1).read_to_end(&mut bytes)?;
    ensure!(
        bytes.len() <= MAX_SECRET_OR_CONFIG_BYTES,
        "it exceeds {MAX_SECRET_OR_CONFIG_BYTES} bytes"
    );
    Ok(text_file::decode(&bytes)?.as_bytes().to_vec())
}
