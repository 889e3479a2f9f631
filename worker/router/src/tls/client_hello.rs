//! Extracts the server name (SNI) from a TLS ClientHello (RFC 8446, 4.1.2, and RFC 6066, 3).

/// Content type of records with handshake messages.
const HANDSHAKE: u8 = 22;
/// Type of the first handshake message.
const CLIENT_HELLO: u8 = 1;
/// The extension type of `server_name`, and the name type of a host name in it.
const SERVER_NAME: usize = 0;
const HOST_NAME: u8 = 0;

/// The result of parsing the first bytes of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Hello {
    /// More bytes are needed.
    Incomplete,
    /// A complete ClientHello, with its server name if it has one.
    Complete(Option<String>),
    /// This is not TLS.
    NotTls,
}

/// Parses the first bytes of a connection.
pub(crate) fn read_hello(bytes: &[u8]) -> Hello {
    let mut message = Vec::new();
    let mut records = bytes;
    loop {
        if records.first().is_some_and(|kind| *kind != HANDSHAKE)
            || records.get(1).is_some_and(|major| *major != 3)
        {
            return Hello::NotTls;
        }
        let Some(([_, _, _, high, low], body)) = records.split_first_chunk() else {
            return Hello::Incomplete;
        };
        let length = usize::from(u16::from_be_bytes([*high, *low]));
        message.extend_from_slice(body.get(..length).unwrap_or(body));
        match Reader(&message).hello() {
            Some(name) => return name,
            None => match body.get(length..) {
                Some(next) => records = next,
                None => return Hello::Incomplete,
            },
        }
    }
}

/// Consumes fields from the front of a message.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    /// Returns `None` if the message is not complete.
    fn hello(&mut self) -> Option<Hello> {
        if self.byte()? != CLIENT_HELLO {
            return Some(Hello::NotTls);
        }
        let body = self.field(3)?;
        // A malformed message is left for the TLS implementation to reject.
        Some(Hello::Complete(Reader(body).server_name()))
    }

    fn server_name(&mut self) -> Option<String> {
        // Version and random, session ID, cipher suites, compression methods.
        self.take(2 + 32)?;
        self.field(1)?;
        self.field(2)?;
        self.field(1)?;
        let mut extensions = Reader(self.field(2)?);
        loop {
            let kind = extensions.number(2)?;
            let data = extensions.field(2)?;
            if kind == SERVER_NAME {
                let mut names = Reader(Reader(data).field(2)?);
                let kind = names.byte()?;
                let name = names.field(2)?;
                return (kind == HOST_NAME).then(|| host_name(name)).flatten();
            }
        }
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    fn byte(&mut self) -> Option<u8> {
        self.take(1)?.first().copied()
    }

    fn number(&mut self, bytes: usize) -> Option<usize> {
        Some(self.take(bytes)?.iter().fold(0, |number, digit| number << 8 | usize::from(*digit)))
    }

    /// Consumes a field with a length prefix of `bytes` bytes.
    fn field(&mut self, bytes: usize) -> Option<&'a [u8]> {
        let length = self.number(bytes)?;
        self.take(length)
    }
}

/// Normalizes a host name; `None` if it is invalid.
fn host_name(bytes: &[u8]) -> Option<String> {
    let usual = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.".contains(byte);
    let name = std::str::from_utf8(bytes).ok()?;
    let name = name.strip_suffix('.').unwrap_or(name);
    let fits = !name.is_empty() && bytes.iter().all(usual);
    fits.then(|| name.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::crypto::aws_lc_rs::default_provider;
    use rustls::{ClientConfig, ClientConnection, RootCertStore};
    use std::sync::Arc;

    /// The first bytes of a real client.
    fn hello(name: &str) -> Vec<u8> {
        let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(RootCertStore::empty())
            .with_no_client_auth();
        let name = name.to_owned().try_into().unwrap();
        let mut client = ClientConnection::new(Arc::new(config), name).unwrap();
        let mut bytes = Vec::new();
        client.write_tls(&mut bytes).unwrap();
        bytes
    }

    fn whole(name: &str) -> Hello {
        Hello::Complete(Some(name.to_owned()))
    }

    #[test]
    fn the_name_is_found_once_the_message_is_complete() {
        let bytes = hello("Shop.Example.Com");
        for end in 0..bytes.len() {
            assert_eq!(read_hello(&bytes[..end]), Hello::Incomplete, "{end}");
        }
        assert_eq!(read_hello(&bytes), whole("shop.example.com"));
        assert_eq!(read_hello(&hello("127.0.0.1")), Hello::Complete(None));
    }

    #[test]
    fn a_message_may_span_records() {
        let bytes = hello("a.test");
        let (head, body) = bytes.split_at(5);
        let mut cut = Vec::new();
        for part in body.chunks(50) {
            cut.extend_from_slice(&head[..3]);
            cut.extend_from_slice(&u16::try_from(part.len()).unwrap().to_be_bytes());
            cut.extend_from_slice(part);
        }
        assert_eq!(read_hello(&cut), whole("a.test"));
        assert_eq!(read_hello(&cut[..cut.len() - 1]), Hello::Incomplete);
    }

    #[test]
    fn other_protocols_are_detected_by_the_first_byte() {
        assert_eq!(read_hello(b"G"), Hello::NotTls);
        assert_eq!(read_hello(&[HANDSHAKE, 3, 1, 0, 1, 2]), Hello::NotTls);
        let damaged = [HANDSHAKE, 3, 1, 0, 5, CLIENT_HELLO, 0, 0, 1, 9];
        assert_eq!(read_hello(&damaged), Hello::Complete(None));
    }
}
