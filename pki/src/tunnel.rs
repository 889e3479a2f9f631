//! Derives the keys of WireGuard tunnels between nodes: each node's key pair, and a pre-shared key
//! (PSK) for each pair of nodes.

use crate::EntropyError;
use aws_lc_rs::agreement;
use aws_lc_rs::agreement::X25519;
use aws_lc_rs::encoding::{AsBigEndian, Curve25519SeedBin};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use aws_lc_rs::hmac::{self, HMAC_SHA256};
use std::fmt;
use weft_proto::key::{KEY_LEN, SecretKey, TunnelKey};
use weft_proto::{ClusterId, NodeId};
use zeroize::Zeroizing;

/// Domain separation from all other keys that are derived from an epoch's key.
const PURPOSE: &[u8] = b"weft pair of nodes 1";
const EPOCH_PURPOSE: &[u8] = b"weft secret of an epoch 1";
const DERIVED_PURPOSE: &[u8] = b"weft derived key of a pair 1";

/// Errors of generating or reading a key.
#[derive(Debug, thiserror::Error)]
pub enum TunnelKeyError {
    /// The key could not be generated.
    #[error("cannot generate a key pair for tunnels")]
    Generate(#[source] EntropyError),
    /// The bytes are not a private key.
    #[error("invalid private key for tunnels: expected 32 random bytes")]
    Bytes,
}

/// The private half of a node's X25519 key pair. It never leaves the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TunnelSecret {
    secret: SecretKey,
    public: TunnelKey,
}

impl TunnelSecret {
    /// Generates a new key.
    ///
    /// # Errors
    /// The system's random source failed.
    pub fn generate() -> Result<Self, TunnelKeyError> {
        let failed = |_| TunnelKeyError::Generate(EntropyError);
        let private = agreement::PrivateKey::generate(&X25519).map_err(failed)?;
        let bytes: Curve25519SeedBin<'static> = private.as_be_bytes().map_err(failed)?;
        TunnelSecret::from_bytes(bytes.as_ref())
    }

    /// Restores a key from the bytes of [`TunnelSecret::expose`].
    ///
    /// # Errors
    /// It is not 32 bytes, or not usable for a key agreement.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, TunnelKeyError> {
        let secret = SecretKey::from_slice(bytes).ok_or(TunnelKeyError::Bytes)?;
        let private = agreement::PrivateKey::from_private_key(&X25519, bytes)
            .map_err(|_| TunnelKeyError::Bytes)?;
        let public = private.compute_public_key().map_err(|_| TunnelKeyError::Bytes)?;
        let public = TunnelKey::try_from(public.as_ref()).map_err(|_| TunnelKeyError::Bytes)?;
        Ok(TunnelSecret { secret, public })
    }

    /// Returns the public key, for the other nodes.
    pub fn public(&self) -> TunnelKey {
        self.public
    }

    /// Returns the 32 secret bytes, for the data plane and for the node's disk.
    pub fn expose(&self) -> &SecretKey {
        &self.secret
    }
}

/// Derives the pre-shared keys of pairs of nodes in one epoch, which WireGuard mixes into its key
/// agreement. Without the epoch's key, the keys of other pairs reveal nothing about one.
///
/// This is HKDF (RFC 5869) with its first step done once: a large cluster has millions of pairs.
#[derive(Clone)]
pub struct PairKeys {
    extracted: hmac::Key,
    epoch: u64,
    cluster: ClusterId,
}

impl PairKeys {
    /// Prepares the derivation from the key of an epoch.
    pub fn new(epoch_key: &SecretKey, epoch: u64, cluster: ClusterId) -> Self {
        let extracted = hmac::sign(&hmac::Key::new(HMAC_SHA256, PURPOSE), epoch_key.expose());
        PairKeys { extracted: hmac::Key::new(HMAC_SHA256, extracted.as_ref()), epoch, cluster }
    }

    /// Returns the key of two nodes, in either order. `None` if the derivation fails, which never
    /// happens in practice: any fallback would be a publicly known key.
    pub fn of(&self, one: (NodeId, TunnelKey), other: (NodeId, TunnelKey)) -> Option<SecretKey> {
        const FIRST_BLOCK: [u8; 1] = [1];
        let (first, second) = if one <= other { (one, other) } else { (other, one) };
        // Each part has a fixed length, so different lists of parts never give the same bytes.
        let info = [
            self.cluster.as_str().as_bytes(),
            first.0.as_str().as_bytes(),
            first.1.as_bytes(),
            second.0.as_str().as_bytes(),
            second.1.as_bytes(),
            &self.epoch.to_be_bytes(),
            &FIRST_BLOCK,
        ];
        SecretKey::from_slice(hmac::sign(&self.extracted, &info.concat()).as_ref())
    }
}

impl fmt::Debug for PairKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PairKeys").field("epoch", &self.epoch).finish_non_exhaustive()
    }
}

/// Derives the secret of an epoch that all nodes receive. It reveals nothing about the epoch's key.
pub fn epoch_secret(epoch_key: &SecretKey) -> Option<SecretKey> {
    hkdf(EPOCH_PURPOSE, epoch_key, &[])
}

/// Derives a pair's key of an epoch from that epoch's secret and the pair's key of an earlier one.
/// It takes both: other nodes lack the pair's key, and whoever has only old keys lacks the secret.
pub fn derived_pair_key(pair_key: &SecretKey, epoch_secret: &SecretKey) -> Option<SecretKey> {
    hkdf(epoch_secret.expose(), pair_key, &[DERIVED_PURPOSE])
}

fn hkdf(salt: &[u8], secret: &SecretKey, info: &[&[u8]]) -> Option<SecretKey> {
    let prk = Salt::new(HKDF_SHA256, salt).extract(secret.expose());
    let mut key = Zeroizing::new([0; KEY_LEN]);
    prk.expand(info, HKDF_SHA256).ok()?.fill(&mut *key).ok()?;
    SecretKey::from_slice(&*key)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair_key(
        epoch_key: &SecretKey,
        epoch: u64,
        cluster: ClusterId,
        one: (NodeId, TunnelKey),
        other: (NodeId, TunnelKey),
    ) -> Option<SecretKey> {
        PairKeys::new(epoch_key, epoch, cluster).of(one, other)
    }

    /// The two nodes of a pair may get their key from managers of different releases.
    #[test]
    fn the_key_of_a_pair_is_that_of_the_standard_hkdf() {
        let (epoch, cluster) = (SecretKey::new([7; 32]), ClusterId::from_entropy(1));
        let mut nodes =
            [1, 2].map(|it| (NodeId::from_entropy(it), TunnelSecret::generate().unwrap().public()));
        nodes.sort();
        let [(a, a_key), (b, b_key)] = nodes;
        let ids = [cluster.as_str(), a.as_str(), b.as_str()].map(str::as_bytes);
        let info =
            [ids[0], ids[1], a_key.as_bytes(), ids[2], b_key.as_bytes(), &9_u64.to_be_bytes()];
        let expected = hkdf(PURPOSE, &epoch, &info).unwrap();
        assert_eq!(pair_key(&epoch, 9, cluster, nodes[0], nodes[1]), Some(expected));
    }

    #[test]
    fn the_public_key_is_derived_from_the_private_key() {
        // RFC 7748 s. 6.1: Alice.
        let private = [
            0x77, 0x07, 0x6d, 0x0a, 0x73, 0x18, 0xa5, 0x7d, 0x3c, 0x16, 0xc1, 0x72, 0x51, 0xb2,
            0x66, 0x45, 0xdf, 0x4c, 0x2f, 0x87, 0xeb, 0xc0, 0x99, 0x2a, 0xb1, 0x77, 0xfb, 0xa5,
            0x1d, 0xb9, 0x2c, 0x2a,
        ];
        let alice = TunnelSecret::from_bytes(&private).unwrap();
        assert_eq!(alice.public().to_string(), "hSDwCYkwp1R0i33ctD73Wg2/Og0mOBr066SpjqqbTmo=");
    }

    #[test]
    fn a_key_survives_a_round_trip_and_no_two_are_alike() {
        let one = TunnelSecret::generate().unwrap();
        let again = TunnelSecret::from_bytes(one.expose().expose()).unwrap();
        assert_eq!(one, again);
        assert_ne!(one.public(), TunnelSecret::generate().unwrap().public());
        assert!(TunnelSecret::from_bytes(&[1; 31]).is_err());
        assert!(!format!("{one:?}").contains(&format!("{:?}", one.expose().expose())));
    }

    fn node(n: u8) -> (NodeId, TunnelKey) {
        let key = TunnelKey::try_from([n; 32].as_slice()).unwrap();
        (NodeId::from_entropy(n.into()), key)
    }

    #[test]
    fn a_derived_key_depends_on_the_pair_and_on_the_epoch() {
        let key = |n: u8| SecretKey::new([n; 32]);
        let secret = |n: u8| epoch_secret(&key(n)).unwrap();
        let derived = derived_pair_key(&key(1), &secret(7)).unwrap();
        assert_ne!(Some(&derived), derived_pair_key(&key(2), &secret(7)).as_ref());
        assert_ne!(Some(&derived), derived_pair_key(&key(1), &secret(8)).as_ref());
        assert!(![key(1), key(7), secret(7)].contains(&derived));
        assert_ne!(secret(7), key(7));
    }

    #[test]
    fn a_pairs_key_is_the_same_for_both_and_different_for_anything_else() {
        let cluster = ClusterId::from_entropy(1);
        let epoch = SecretKey::new([7; 32]);
        let key = pair_key(&epoch, 1, cluster, node(1), node(2));
        assert_eq!(key, pair_key(&epoch, 1, cluster, node(2), node(1)));
        assert_ne!(key, Some(SecretKey::new([0; KEY_LEN])));
        let (id, _) = node(2);
        for other in [
            pair_key(&SecretKey::new([8; 32]), 1, cluster, node(1), node(2)),
            pair_key(&epoch, 2, cluster, node(1), node(2)),
            pair_key(&epoch, 1, ClusterId::from_entropy(2), node(1), node(2)),
            pair_key(&epoch, 1, cluster, node(1), node(3)),
            pair_key(&epoch, 1, cluster, node(1), (id, node(3).1)),
        ] {
            assert_ne!(key, other);
        }
    }
}
