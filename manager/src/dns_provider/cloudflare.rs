//! Reads and changes records through Cloudflare's API.

use super::credentials::Credentials;
use super::{Dns, Operation};
use crate::acme::http_client::{Client, Purpose, request_json};
use http::header::AUTHORIZATION;
use http::{HeaderValue, Method, Request, StatusCode};
use serde_json::{Value, json};
use std::net::IpAddr;
use weft_core::http_routing::acme::printable;
use weft_core::public_dns::provider::{DnsError, Mark, Records, Update};
use weft_core::retry_after;
use weft_proto::object::{AcmeDnsRecord, PublicName};

const PUBLIC_URL: &str = "https://api.cloudflare.com/client/v4";
/// TTL of a record in seconds, which all of Cloudflare's plans accept.
const TTL: u32 = 120;
/// The TTL that stands for "automatic", and what that is in seconds.
const AUTOMATIC: u32 = 1;
const AUTOMATIC_TTL: u32 = 300;

pub(super) struct Api {
    url: String,
    /// Authorizes changes to records.
    dns_token: HeaderValue,
    /// Authorizes listing zones.
    zone_token: HeaderValue,
}

/// The records of one zone.
pub(super) struct Zone<'a> {
    api: &'a Api,
    client: Client,
    dns: &'a Dns,
    id: String,
}

/// A record as the API lists it.
struct Listed {
    id: String,
    kind: String,
    content: String,
    ttl: u32,
    proxied: bool,
}

impl Listed {
    fn read(record: &Value) -> Option<Self> {
        let text = |key: &str| Some(record[key].as_str()?.trim_matches('"').to_owned());
        Some(Self {
            id: text("id")?,
            kind: text("type")?,
            content: text("content").unwrap_or_default(),
            ttl: record["ttl"].as_u64().and_then(|it| it.try_into().ok()).unwrap_or(AUTOMATIC),
            proxied: record["proxied"] == true,
        })
    }

    fn address(&self) -> Option<IpAddr> {
        self.content.parse().ok().filter(|address| self.kind == kind_of(*address))
    }
}

fn kind_of(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "A" } else { "AAAA" }
}

impl Api {
    pub(super) fn new(url: Option<&str>, credentials: &Credentials) -> Result<Self, DnsError> {
        let bearer = |token: &str| {
            let mut value = HeaderValue::try_from(format!("Bearer {token}"))
                .map_err(|_| DnsError::new("the API token has invalid characters".to_owned()))?;
            value.set_sensitive(true);
            Ok(value)
        };
        let token = match credentials.get("CLOUDFLARE_DNS_API_TOKEN") {
            Some(token) => token,
            None => credentials.required("CF_DNS_API_TOKEN")?,
        };
        Ok(Self {
            url: url.unwrap_or(PUBLIC_URL).to_owned(),
            dns_token: bearer(token)?,
            zone_token: bearer(credentials.get("CF_ZONE_API_TOKEN").unwrap_or(token))?,
        })
    }

    /// Returns the longest zone that contains a name.
    pub(super) async fn zone<'a>(&'a self, name: &str, dns: &'a Dns) -> Result<Zone<'a>, DnsError> {
        let name = name.trim_end_matches('.');
        let client =
            Client::new(&dns.clients, Purpose::DnsApi, None).await.map_err(DnsError::new)?;
        let zone = Zone { api: self, client, dns, id: String::new() };
        let parents: Vec<&str> =
            std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1))
                .filter(|it| it.contains('.') && !it.starts_with(['_', '*']))
                .collect();
        // A name, its mark and its challenges have this in common.
        let host = parents.first().copied().unwrap_or(name);
        if let Some(id) = dns.zones.get(host) {
            return Ok(Zone { id, ..zone });
        }
        for parent in parents {
            let path = format!("zones?name={parent}");
            let found = zone.call(&self.zone_token, Method::GET, &path, None).await?;
            if let Some(id) = found[0]["id"].as_str() {
                dns.zones.insert(host, id);
                return Ok(Zone { id: id.to_owned(), ..zone });
            }
        }
        let error = DnsError::new(format!(
            "Cloudflare's API has no zone for {name}: give the token the permissions Zone:Read and \
             DNS:Edit for it"
        ));
        Err(DnsError { refused: true, ..error })
    }
}

impl Zone<'_> {
    pub(super) async fn change(
        &self,
        operation: Operation,
        record: &AcmeDnsRecord,
    ) -> Result<(), DnsError> {
        let name = record.name.trim_end_matches('.');
        let texts = self.texts(name).await?;
        match (operation, texts.iter().find(|it| it.content == record.value)) {
            (Operation::Present, None) => {
                let content = format!("\"{}\"", record.value);
                let body = json!({ "type": "TXT", "name": name, "content": content, "ttl": TTL });
                self.records(Method::POST, "", Some(body)).await.map(drop)
            }
            (Operation::Cleanup, Some(it)) => self.edit(Method::DELETE, it, None).await,
            (Operation::Present, Some(_)) | (Operation::Cleanup, None) => Ok(()),
        }
    }

    pub(super) async fn read(&self, name: &PublicName) -> Result<Records, DnsError> {
        let (listed, texts) =
            (self.addresses(name).await?, self.texts(&Mark::name_for(name)).await?);
        let ttls = listed.iter().filter(|it| !it.proxied).map(|it| it.ttl);
        Ok(Records {
            addresses: listed.iter().filter_map(Listed::address).collect(),
            ttl: ttls.map(|it| if it == AUTOMATIC { AUTOMATIC_TTL } else { it }).max().unwrap_or(0),
            marks: texts.iter().filter_map(|it| Mark::parse(&it.content)).collect(),
            proxied: listed.iter().any(|it| it.proxied),
            may_lag: false,
        })
    }

    /// Adds before it deletes, so that a failure in between leaves no gap.
    pub(super) async fn write(&self, name: &PublicName, update: &Update) -> Result<(), DnsError> {
        let listed = self.addresses(name).await?;
        let proxied = listed.iter().any(|it| it.proxied);
        let ttl = if proxied { AUTOMATIC } else { update.ttl };
        for address in &update.addresses {
            match listed.iter().find(|it| it.address() == Some(*address)) {
                Some(kept) if proxied || kept.ttl == ttl => {}
                Some(kept) => self.edit(Method::PATCH, kept, Some(json!({ "ttl": ttl }))).await?,
                None => {
                    let body = json!({
                        "type": kind_of(*address), "name": name.as_str(), "content": address,
                        "ttl": ttl, "proxied": proxied,
                    });
                    self.records(Method::POST, "", Some(body)).await?;
                }
            }
        }
        for record in &listed {
            if record.address().is_some_and(|address| !update.addresses.contains(&address)) {
                self.edit(Method::DELETE, record, None).await?;
            }
        }
        Ok(())
    }

    async fn addresses(&self, name: &PublicName) -> Result<Vec<Listed>, DnsError> {
        let mut listed = self.list(&format!("?name={name}")).await?;
        if listed.iter().any(|it| it.kind == "CNAME") {
            return Err(DnsError::alias(name));
        }
        listed.retain(|it| it.address().is_some());
        Ok(listed)
    }

    async fn texts(&self, name: &str) -> Result<Vec<Listed>, DnsError> {
        self.list(&format!("?type=TXT&name={}", name.trim_end_matches('.'))).await
    }

    async fn list(&self, query: &str) -> Result<Vec<Listed>, DnsError> {
        let result = self.records(Method::GET, query, None).await?;
        let listed = result.as_array().and_then(|all| all.iter().map(Listed::read).collect());
        listed.ok_or_else(|| DnsError::new("Cloudflare's API sent no list of records".to_owned()))
    }

    async fn edit(
        &self,
        method: Method,
        record: &Listed,
        body: Option<Value>,
    ) -> Result<(), DnsError> {
        self.records(method, &format!("/{}", record.id), body).await.map(drop)
    }

    async fn records(
        &self,
        method: Method,
        rest: &str,
        body: Option<Value>,
    ) -> Result<Value, DnsError> {
        let path = format!("zones/{}/dns_records{rest}", self.id);
        self.call(&self.api.dns_token, method, &path, body).await
    }

    /// Returns the result of a request.
    async fn call(
        &self,
        token: &HeaderValue,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Value, DnsError> {
        let url = format!("{}/{path}", self.api.url);
        let request = Request::builder().method(method).uri(url).header(AUTHORIZATION, token);
        let (head, mut response) =
            request_json(&self.client, request, body).await.map_err(|error| {
                DnsError::new(format!("Cloudflare's API is not responding: {error}"))
            })?;
        if head.status.is_success() && response["success"] == true {
            return Ok(response["result"].take());
        }
        if head.status.is_client_error() && head.status != StatusCode::TOO_MANY_REQUESTS {
            // The zone may have been deleted and added again, which gives it another ID.
            self.dns.zones.forget(&self.id);
        }
        let message = printable(response["errors"][0]["message"].as_str().unwrap_or("no reason"));
        Err(DnsError {
            text: format!("Cloudflare's API responded with {}: {message}", head.status),
            refused: matches!(head.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN),
            retry_after: retry_after::parse(&head.headers, self.dns.clock.timestamp())
                .unwrap_or_default(),
        })
    }
}
