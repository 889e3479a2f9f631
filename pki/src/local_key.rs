//! Encrypts a node's local records with AES-256-GCM.

use std::fmt;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::{hmac, rand};
use zeroize::Zeroizing;

use crate::EntropyError;

const KEY_BYTES: usize = 32;

/// A 256-bit key for records that only this node reads. Wiped on drop, never printed.
///
/// Each record gets a random 96-bit nonce. That is safe for a few billion records, more than a node
/// writes in ten years at ten per second.
#[derive(Clone)]
pub struct LocalKey(Zeroizing<[u8; KEY_BYTES]>);

impl LocalKey {
    /// Generates a key.
    pub fn random() -> Result<Self, EntropyError> {
        let mut key = Zeroizing::new([0; KEY_BYTES]);
        rand::fill(key.as_mut()).map_err(|_| EntropyError)?;
        Ok(Self(key))
    }

    /// Takes a key that was derived with HMAC-SHA256.
    pub(crate) fn from_tag(tag: &hmac::Tag) -> Self {
        let mut key = Zeroizing::new([0; KEY_BYTES]);
        key.iter_mut().zip(tag.as_ref()).for_each(|(to, from)| *to = *from);
        Self(key)
    }

    /// Returns the key as hexadecimal digits, for a file.
    pub fn reveal(&self) -> Zeroizing<String> {
        let mut text = Zeroizing::new(String::with_capacity(2 * KEY_BYTES));
        for byte in self.0.iter() {
            for digit in [byte >> 4, byte & 15] {
                text.extend(char::from_digit(u32::from(digit), 16));
            }
        }
        text
    }

    /// Parses the text of [`LocalKey::reveal`]; `None` if it is malformed.
    pub fn parse(text: &str) -> Option<Self> {
        let mut digits = text.trim().chars().map(|digit| digit.to_digit(16));
        let mut key = Zeroizing::new([0; KEY_BYTES]);
        for byte in key.iter_mut() {
            let (high, low) = (digits.next()??, digits.next()??);
            *byte = u8::try_from(high << 4 | low).ok()?;
        }
        digits.next().is_none().then_some(Self(key))
    }

    /// Encrypts a record, authenticated together with its purpose `what`.
    ///
    /// # Errors
    /// The system's random source failed.
    pub fn seal(&self, what: &[u8], plain: &[u8]) -> Result<Vec<u8>, EntropyError> {
        let mut nonce = [0; NONCE_LEN];
        rand::fill(&mut nonce).map_err(|_| EntropyError)?;
        let mut sealed = nonce.to_vec();
        let mut body = plain.to_vec();
        let nonce = Nonce::assume_unique_for_key(nonce);
        self.key()
            .ok_or(EntropyError)?
            .seal_in_place_append_tag(nonce, Aad::from(what), &mut body)
            .map_err(|_| EntropyError)?;
        sealed.extend(body);
        Ok(sealed)
    }

    /// Decrypts a record; `None` if it was modified, or sealed with another key or for another
    /// purpose.
    pub fn open(&self, what: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, body) = sealed.split_first_chunk::<NONCE_LEN>()?;
        let mut body = body.to_vec();
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let plain = self.key()?.open_in_place(nonce, Aad::from(what), &mut body).ok()?.len();
        body.truncate(plain);
        Some(body)
    }

    fn key(&self) -> Option<LessSafeKey> {
        let key = UnboundKey::new(&AES_256_GCM, self.0.as_ref()).ok()?;
        Some(LessSafeKey::new(key))
    }
}

impl fmt::Debug for LocalKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LocalKey(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_opens_only_with_its_key_and_purpose() {
        let key = LocalKey::random().unwrap();
        let sealed = key.seal(b"this", b"canary").unwrap();
        assert!(!sealed.windows(6).any(|bytes| bytes == b"canary"));
        assert_eq!(key.open(b"this", &sealed).as_deref(), Some(&b"canary"[..]));
        assert_eq!(key.open(b"that", &sealed), None);
        let other = LocalKey::random().unwrap();
        assert_eq!(other.open(b"this", &sealed), None);
        for bit in 0..sealed.len() * 8 {
            let mut flipped = sealed.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(key.open(b"this", &flipped), None, "bit {bit}");
        }
        for len in 0..sealed.len() {
            assert_eq!(key.open(b"this", &sealed[..len]), None);
        }
    }

    #[test]
    fn a_key_survives_its_file() {
        let key = LocalKey::random().unwrap();
        let text = format!("{}\n", key.reveal().as_str());
        let read = LocalKey::parse(&text).unwrap();
        assert_eq!(*read.0, *key.0);
        assert!(LocalKey::parse(&text[1..]).is_none());
        assert!(LocalKey::parse(&format!("0{text}")).is_none());
        assert!(LocalKey::parse(&text.replacen(&text[..1], "g", 1)).is_none());
    }
}
