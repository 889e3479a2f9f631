//! Creates and deletes records by dynamic updates (RFC 2136), signed with TSIG (RFC 8945).

use super::credentials::Credentials;
use super::lookup::Resolver;
use super::transport::{name, over_tcp};
use super::{DnsError, Operation};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hickory_proto::op::{Message, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::TXT;
use hickory_proto::rr::rdata::tsig::{TSIG, TsigAlgorithm, make_tsig_record, message_tbs};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use std::net::SocketAddr;
use tokio::net::lookup_host;
use weft_proto::object::AcmeDnsRecord;
use weft_proto::time::{Clock, Timestamp};
use zeroize::Zeroizing;

/// TTL of a record in seconds.
const TTL: u32 = 60;
/// Permitted difference between the clocks in seconds, as RFC 8945 recommends.
const FUDGE: u16 = 300;

/// A primary name server, and the key that it accepts updates with.
pub(super) struct Server {
    host: String,
    port: u16,
    key_name: Name,
    algorithm: TsigAlgorithm,
    key: Box<hmac::Key>,
}

impl Server {
    pub(super) fn new(host: &str, port: u16, credentials: &Credentials) -> Result<Self, DnsError> {
        let key_name = credentials.required("RFC2136_TSIG_KEY")?.trim_end_matches('.');
        let key_name = name(&format!("{key_name}."))
            .map_err(|_| DnsError("RFC2136_TSIG_KEY is not the name of a key".to_owned()))?;
        let secret = BASE64_STANDARD
            .decode(credentials.required("RFC2136_TSIG_SECRET")?)
            .map(Zeroizing::new)
            .map_err(|_| DnsError("RFC2136_TSIG_SECRET is not base64".to_owned()))?;
        let algorithm = credentials.get("RFC2136_TSIG_ALGORITHM").unwrap_or("hmac-sha256");
        let (algorithm, hash) = match algorithm.trim_end_matches('.').to_lowercase().as_str() {
            "hmac-sha1" => (TsigAlgorithm::HmacSha1, hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
            "hmac-sha224" => (TsigAlgorithm::HmacSha224, hmac::HMAC_SHA224),
            "hmac-sha256" => (TsigAlgorithm::HmacSha256, hmac::HMAC_SHA256),
            "hmac-sha384" => (TsigAlgorithm::HmacSha384, hmac::HMAC_SHA384),
            "hmac-sha512" => (TsigAlgorithm::HmacSha512, hmac::HMAC_SHA512),
            _ => {
                let expected = "hmac-sha1, hmac-sha224, hmac-sha256, hmac-sha384 or hmac-sha512";
                return Err(DnsError(format!("RFC2136_TSIG_ALGORITHM is not {expected}")));
            }
        };
        let key = Box::new(hmac::Key::new(hash, &secret));
        Ok(Self { host: host.to_owned(), port, key_name, algorithm, key })
    }

    /// Returns the server's zone that contains a name, and the server's addresses.
    pub(super) async fn zone(&self, inside: &str) -> Result<(Name, Vec<SocketAddr>), DnsError> {
        let addresses: Vec<SocketAddr> = lookup_host((self.host.as_str(), self.port))
            .await
            .map_err(|error| self.failed(format!("has no address: {error}")))?
            .collect();
        Ok((Resolver::of(addresses.clone()).zone(&name(inside)?).await?, addresses))
    }

    fn failed(&self, what: String) -> DnsError {
        DnsError(format!("the name server {} {what}", self.host))
    }

    /// The signature of the response is not checked: whether the record exists is asked of the
    /// zone's servers afterward.
    pub(super) async fn change(
        &self,
        operation: Operation,
        record: &AcmeDnsRecord,
        clock: &dyn Clock,
    ) -> Result<(), DnsError> {
        let failed = |what| self.failed(what);
        let (owner, (zone, addresses)) = (name(&record.name)?, self.zone(&record.name).await?);
        let mut change =
            Record::from_rdata(owner, TTL, RData::TXT(TXT::new(vec![record.value.clone()])));
        if operation == Operation::Cleanup {
            // Deletes this value only (RFC 2136, 2.5.4).
            (change.dns_class, change.ttl) = (DNSClass::NONE, 0);
        }
        let mut update = Message::query();
        update.metadata.op_code = OpCode::Update;
        update.add_query(Query::query(zone.clone(), RecordType::SOA)).add_authority(change);
        self.sign(&mut update, clock.timestamp())?;
        let mut error = failed("has no address".to_owned());
        for address in addresses {
            match over_tcp(address, &update).await.map(|it| it.metadata.response_code) {
                Ok(ResponseCode::NoError) => return Ok(()),
                Ok(code) => {
                    return Err(failed(format!(
                        "refused to update the zone {zone} ({code}): check the TSIG key, its \
                         permissions for TXT records, and both clocks"
                    )));
                }
                Err(cause) => error = failed(format!("is not responding: {cause}")),
            }
        }
        Err(error)
    }

    fn sign(&self, message: &mut Message, now: Timestamp) -> Result<(), DnsError> {
        let (time, id) = (now.since(Timestamp::default()).as_secs(), message.metadata.id);
        let tsig = TSIG::new(self.algorithm.clone(), time, FUDGE, Vec::new(), id, None, Vec::new());
        let signed = message_tbs(message, &tsig, &self.key_name)
            .map_err(|error| DnsError(format!("cannot sign the update: {error}")))?;
        let mac = hmac::sign(&self.key, &signed).as_ref().to_vec();
        message.signature =
            Some(Box::new(make_tsig_record(self.key_name.clone(), tsig.set_mac(mac))));
        Ok(())
    }
}
