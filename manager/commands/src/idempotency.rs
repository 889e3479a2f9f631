//! Derives idempotency keys from request IDs, so that a retried request takes effect once.

use crate::error::ApiError;
use aws_lc_rs::digest::{Context, SHA256};
use weft_proto::CommandId;
use weft_proto::convert::ConvertError;

/// Maximum length of a request ID, in bytes.
const MAX_LEN: usize = 128;

/// Identifies a request that its caller may retry.
#[derive(Clone, Copy, Debug)]
pub struct RequestId<'a>(Option<&'a str>);

impl<'a> RequestId<'a> {
    /// Reads the ID from the request; empty means none.
    pub fn read(text: &'a str) -> Result<Self, ApiError> {
        if text.len() > MAX_LEN {
            let error = ConvertError::new(format!("has {} bytes, at most {MAX_LEN}", text.len()));
            return Err(ApiError::Field(error.within("request_id")));
        }
        Ok(RequestId(Some(text).filter(|text| !text.is_empty())))
    }

    /// Derives the ID of the transaction: the same for every retry of the same `call`.
    pub fn command(self, call: &str) -> Option<CommandId> {
        let id = self.0?;
        Some(CommandId::from_entropy(bits("command", call, id)))
    }

    /// Derives the ID of the object that `call` creates: the same for every retry. Without a
    /// request ID it is taken from `new`.
    pub fn object(self, call: &str, new: impl FnOnce() -> u128) -> u128 {
        self.0.map_or_else(new, |id| bits("object", call, id))
    }
}

/// Derives the bits of an ID from three texts.
pub(crate) fn bits(what: &str, call: &str, id: &str) -> u128 {
    let mut hash = Context::new(&SHA256);
    for part in ["weft request 1", what, call, id] {
        hash.update(part.as_bytes());
        hash.update(&[0]);
    }
    let digest = hash.finish();
    digest.as_ref().iter().take(16).fold(0, |bits, byte| bits << 8 | u128::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_stable_per_request_and_differ_between_requests() {
        let id = |text: &str, call: &str| {
            let request = RequestId::read(text).unwrap();
            (request.command(call).unwrap(), request.object(call, || 0))
        };
        assert_eq!(id("a", "create service"), id("a", "create service"));
        let (command, object) = id("a", "create service");
        for (text, call) in [("b", "create service"), ("a", "create network")] {
            let other = id(text, call);
            assert_ne!(command, other.0);
            assert_ne!(object, other.1);
        }
    }

    #[test]
    fn without_a_request_id_every_call_is_distinct() {
        let none = RequestId::read("").unwrap();
        assert_eq!(none.command("create service"), None);
        assert_eq!(none.object("create service", || 7), 7);
        let long = "x".repeat(MAX_LEN + 1);
        let error = RequestId::read(&long).unwrap_err().to_string();
        assert!(error.contains("request_id"), "{error}");
    }
}
