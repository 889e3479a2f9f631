//! Creates and deletes records through Cloudflare's API.

use super::credentials::Credentials;
use super::{DnsError, Operation};
use crate::http_routing::acme::AuthorityClients;
use crate::http_routing::acme::error::printable;
use crate::http_routing::acme::http_client::{Client, Purpose, request_json};
use http::header::AUTHORIZATION;
use http::{HeaderValue, Method, Request};
use instant_acme::HttpClient;
use serde_json::{Value, json};
use std::sync::Arc;
use weft_proto::object::AcmeDnsRecord;

const PUBLIC_URL: &str = "https://api.cloudflare.com/client/v4";
/// TTL of a record in seconds, which all of Cloudflare's plans accept.
const TTL: u32 = 120;

pub(super) struct Api {
    url: String,
    /// Authorizes changes to records.
    dns_token: HeaderValue,
    /// Authorizes listing zones.
    zone_token: HeaderValue,
}

async fn client(clients: &Arc<dyn AuthorityClients>) -> Result<Box<dyn HttpClient>, DnsError> {
    Ok(Box::new(Client::new(clients, Purpose::DnsApi, None).await.map_err(DnsError)?))
}

impl Api {
    pub(super) fn new(url: Option<&str>, credentials: &Credentials) -> Result<Self, DnsError> {
        let bearer = |token: &str| {
            let mut value = HeaderValue::try_from(format!("Bearer {token}"))
                .map_err(|_| DnsError("the API token has invalid characters".to_owned()))?;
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

    pub(super) async fn change(
        &self,
        operation: Operation,
        record: &AcmeDnsRecord,
        clients: &Arc<dyn AuthorityClients>,
    ) -> Result<(), DnsError> {
        let client = client(clients).await?;
        let name = record.name.trim_end_matches('.');
        let records = format!("zones/{}/dns_records", self.zone(&*client, name).await?);
        let call = async |method, path: &str, body| {
            self.call(&*client, &self.dns_token, method, path, body).await
        };
        let listed = call(Method::GET, &format!("{records}?type=TXT&name={name}"), None).await?;
        let is_ours = |found: &&Value| {
            found["content"].as_str().is_some_and(|text| text.trim_matches('"') == record.value)
        };
        let existing = listed.as_array().into_iter().flatten().find(is_ours);
        match (operation, existing.and_then(|found| found["id"].as_str())) {
            (Operation::Present, None) => {
                let content = format!("\"{}\"", record.value);
                let body = json!({ "type": "TXT", "name": name, "content": content, "ttl": TTL });
                call(Method::POST, &records, Some(body)).await.map(drop)
            }
            (Operation::Cleanup, Some(id)) => {
                call(Method::DELETE, &format!("{records}/{id}"), None).await.map(drop)
            }
            (Operation::Present, Some(_)) | (Operation::Cleanup, None) => Ok(()),
        }
    }

    pub(super) async fn has_zone(&self, name: &str, clients: &Arc<dyn AuthorityClients>) -> bool {
        let Ok(client) = client(clients).await else { return false };
        self.zone(&*client, name.trim_end_matches('.')).await.is_ok()
    }

    /// Returns the ID of the longest zone that contains a name.
    async fn zone(&self, client: &dyn HttpClient, name: &str) -> Result<String, DnsError> {
        let parents = std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1));
        for zone in parents.filter(|zone| zone.contains('.') && !zone.starts_with('_')) {
            let path = format!("zones?name={zone}");
            let found = self.call(client, &self.zone_token, Method::GET, &path, None).await?;
            if let Some(id) = found[0]["id"].as_str() {
                return Ok(id.to_owned());
            }
        }
        Err(DnsError(format!(
            "Cloudflare's API has no zone for {name}: give the token the permissions Zone:Read and \
             DNS:Edit for it"
        )))
    }

    /// Returns the result of a request.
    async fn call(
        &self,
        client: &dyn HttpClient,
        token: &HeaderValue,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Value, DnsError> {
        let url = format!("{}/{path}", self.url);
        let request = Request::builder().method(method).uri(url).header(AUTHORIZATION, token);
        let (head, mut response) = request_json(client, request, body)
            .await
            .map_err(|error| DnsError(format!("Cloudflare's API is not responding: {error}")))?;
        if head.status.is_success() && response["success"] == true {
            return Ok(response["result"].take());
        }
        let message = printable(response["errors"][0]["message"].as_str().unwrap_or("no reason"));
        Err(DnsError(format!("Cloudflare's API responded with {}: {message}", head.status)))
    }
}
