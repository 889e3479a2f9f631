//! Converts issuers, the rules of their users, and the grants of people.

use crate::convert::{ConvertError, field, try_from_wire};
use crate::name::PlainName;
use crate::object::{ClaimRule, Issuer, RefreshGrant};
use crate::time::Timestamp;
use crate::wire;
use std::time::Duration;

/// Maximum number of claims of a rule: each sign-in compares them.
const MAX_CLAIMS: usize = 20;

fn unless_empty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

impl From<&Issuer> for wire::Issuer {
    fn from(issuer: &Issuer) -> Self {
        wire::Issuer {
            name: issuer.name.to_string(),
            url: issuer.url.clone(),
            client_id: issuer.client_id.clone().unwrap_or_default(),
            scopes: issuer.scopes.clone(),
            ca_pem: issuer.ca_pem.clone().unwrap_or_default(),
            required_claim: issuer.required_claim.clone().unwrap_or_default(),
        }
    }
}

fn read(wire: wire::Issuer) -> Result<Issuer, ConvertError> {
    Ok(Issuer {
        name: field::parse::<PlainName>("name", &wire.name)?.into(),
        url: wire.url,
        client_id: unless_empty(wire.client_id),
        scopes: wire.scopes,
        ca_pem: unless_empty(wire.ca_pem),
        required_claim: unless_empty(wire.required_claim),
    })
}

try_from_wire!(Issuer => Issuer, read, "issuer");

impl From<&ClaimRule> for wire::ClaimRule {
    fn from(rule: &ClaimRule) -> Self {
        wire::ClaimRule {
            issuer: rule.issuer.to_string(),
            claims: rule.claims.iter().map(ToString::to_string).collect(),
            issuer_url: rule.issuer_url.clone(),
            subject: rule.subject.clone().unwrap_or_default(),
        }
    }
}

fn read_rule(wire: wire::ClaimRule) -> Result<ClaimRule, ConvertError> {
    if !(1..=MAX_CLAIMS).contains(&wire.claims.len()) {
        return Err(ConvertError::at("claims", format!("expected 1 to {MAX_CLAIMS}")));
    }
    Ok(ClaimRule {
        issuer: field::parse("issuer", &wire.issuer)?,
        issuer_url: wire.issuer_url,
        claims: field::list("claims", wire.claims, |text| field::parse("", &text))?
            .into_iter()
            .collect(),
        subject: unless_empty(wire.subject),
    })
}

try_from_wire!(ClaimRule => ClaimRule, read_rule, "rule");

impl From<&RefreshGrant> for wire::RefreshGrant {
    fn from(grant: &RefreshGrant) -> Self {
        wire::RefreshGrant {
            issuer: grant.issuer.to_string(),
            issuer_url: grant.issuer_url.clone(),
            client_id: grant.client_id.clone(),
            subject: grant.subject.clone(),
            user_info_claims: grant.user_info_claims.iter().cloned().collect(),
            checked_ms: grant.checked.map(Timestamp::as_millis),
            interval_ms: field::millis(grant.interval),
        }
    }
}

fn read_grant(wire: wire::RefreshGrant) -> Result<RefreshGrant, ConvertError> {
    Ok(RefreshGrant {
        issuer: field::parse("issuer", &wire.issuer)?,
        issuer_url: wire.issuer_url,
        client_id: wire.client_id,
        subject: wire.subject,
        user_info_claims: wire.user_info_claims.into_iter().collect(),
        checked: wire.checked_ms.map(Timestamp::from_millis),
        interval: Duration::from_millis(wire.interval_ms),
    })
}

try_from_wire!(RefreshGrant => RefreshGrant, read_grant, "grant");
