//! Defines how a secret names a file tree that is too large for it.
//!
//! The tree is cut into *packs*, which the managers store like the layers of images. Each is encrypted
//! with a key of its own, and the secret has the list of packs and keys. So the files are as well
//! protected as that secret, and the digest of a pack gives nobody its content.

use crate::convert::MAX_SECRET_OR_CONFIG_BYTES;
use crate::object::Blob;
use crate::spec::Digest;
use crate::{Name, SecretText};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac;
use std::{fmt, io};

/// Maximum bytes of content in a pack.
pub const MAX_PACK_CONTENT: usize = 1 << 20;
/// Begins a pack, and no layer, config or manifest of an image, whose digests can be guessed.
pub const PACK_MAGIC: &[u8] = b"weft-pack\0";
/// Maximum size of a pack in bytes: AES-GCM adds a tag of 16.
pub const MAX_PACK_BYTES: u64 = (PACK_MAGIC.len() + MAX_PACK_CONTENT) as u64 + 16;
/// Maximum number of packs of a tree: more do not fit into a secret.
pub const MAX_PACKS: usize = MAX_SECRET_OR_CONFIG_BYTES / ENTRY_BYTES;

/// Begins a list. A tar archive of a tree begins with the name of its root, or with the mark of gzip.
const MAGIC: &[u8] = b"weft-packs\0";
/// Bytes that a list has for each pack: its digest, its key and its size.
const ENTRY_BYTES: usize = 32 + 32 + 4;

/// The secret from which the keys of a stack's packs are derived, together with their content. Equal
/// content thus gives an equal pack, but nobody without the salt can test a guess against one.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Salt(pub [u8; 32]);

impl Salt {
    /// Derives that of a stack from a secret of its cluster.
    pub fn of_stack(secret: &SecretText, stack: &Name) -> Self {
        let purpose = format!("weft packs of stack {stack}");
        Salt(keyed_hash(secret.expose().as_bytes(), purpose.as_bytes()))
    }
}

impl fmt::Debug for Salt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Salt").finish_non_exhaustive()
    }
}

/// Names a pack, and has its key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Pack {
    digest: [u8; 32],
    key: [u8; 32],
    size: u32,
}

impl Pack {
    /// Describes the pack that has this content.
    ///
    /// # Errors
    /// The content cannot be encrypted.
    pub fn of(salt: &Salt, content: &[u8]) -> io::Result<Self> {
        let mut pack = Pack { digest: [0; 32], key: keyed_hash(&salt.0, content), size: 0 };
        let sealed = pack.seal(content)?;
        pack.digest.copy_from_slice(digest(&SHA256, &sealed).as_ref());
        pack.size = u32::try_from(sealed.len()).map_err(io::Error::other)?;
        Ok(pack)
    }

    /// Returns what the managers know it as.
    pub fn blob(&self) -> Blob {
        Blob { digest: Digest::from_bytes(&self.digest), size: self.size.into(), diff_id: None }
    }

    /// Encrypts its content, which must be the one that [`Self::of`] got.
    ///
    /// # Errors
    /// The content cannot be encrypted.
    pub fn seal(&self, content: &[u8]) -> io::Result<Vec<u8>> {
        let (key, nonce) = self.cipher()?;
        let mut bytes = Vec::with_capacity(PACK_MAGIC.len() + content.len() + MAX_TAG_LEN);
        bytes.extend(PACK_MAGIC);
        bytes.extend(content);
        let tag = key
            .seal_in_place_separate_tag(nonce, Aad::empty(), &mut bytes[PACK_MAGIC.len()..])
            .map_err(|_| io::Error::other("a pack cannot be encrypted"))?;
        bytes.extend(tag.as_ref());
        Ok(bytes)
    }

    /// Decrypts it.
    ///
    /// # Errors
    /// These are other bytes.
    pub fn open(&self, mut bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        let magic = PACK_MAGIC.len().min(bytes.len());
        bytes.drain(..magic);
        let (key, nonce) = self.cipher()?;
        let damaged = |_| io::Error::other(format!("pack {} is damaged", self.blob().digest));
        let length = key.open_in_place(nonce, Aad::empty(), &mut bytes).map_err(damaged)?.len();
        bytes.truncate(length);
        Ok(bytes)
    }

    /// A key encrypts only one content, so the nonce need not vary.
    fn cipher(&self) -> io::Result<(LessSafeKey, Nonce)> {
        let key = UnboundKey::new(&AES_256_GCM, &self.key)
            .map_err(|_| io::Error::other("the key of a pack is invalid"))?;
        Ok((LessSafeKey::new(key), Nonce::assume_unique_for_key([0; NONCE_LEN])))
    }

    fn decode(entry: &[u8]) -> Option<Self> {
        let (digest, rest) = entry.split_first_chunk::<32>()?;
        let (key, size) = rest.split_first_chunk::<32>()?;
        let size = u32::from_be_bytes(size.try_into().ok()?);
        (u64::from(size) <= MAX_PACK_BYTES).then_some(Pack { digest: *digest, key: *key, size })
    }
}

impl fmt::Debug for Pack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pack").field("blob", &self.blob()).finish_non_exhaustive()
    }
}

/// The data of a secret that stands for a large tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PackList {
    /// The root of the tree is a file.
    pub is_file: bool,
    /// What its packs were cut with. The next deployment needs the same to get the same packs.
    pub salt: Salt,
    /// The packs with the names of its files, which a manager lists without reading the others.
    pub outline: Vec<Pack>,
    /// The packs with its tar archive.
    pub archive: Vec<Pack>,
}

impl PackList {
    /// Checks whether the data of a secret is meant as such a list.
    pub fn is_in(data: &[u8]) -> bool {
        data.starts_with(MAGIC)
    }

    /// Returns it as the data of a secret.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.push(self.is_file.into());
        bytes.extend(self.salt.0);
        bytes.extend((self.outline.len() as u64).to_be_bytes());
        for pack in self.packs() {
            bytes.extend(pack.digest);
            bytes.extend(pack.key);
            bytes.extend(pack.size.to_be_bytes());
        }
        bytes
    }

    /// Reads the data of a secret, which any user may have written. `None` if it is something else.
    pub fn decode(data: &[u8]) -> Option<Self> {
        let (is_file, rest) = data.strip_prefix(MAGIC)?.split_first()?;
        let (salt, rest) = rest.split_first_chunk::<32>()?;
        let (count, entries) = rest.split_first_chunk::<8>()?;
        let packs = entries.chunks(ENTRY_BYTES).map(Pack::decode).collect::<Option<Vec<_>>>()?;
        let count = usize::try_from(u64::from_be_bytes(*count)).ok()?;
        let (outline, archive) = packs.split_at_checked(count)?;
        Some(PackList {
            is_file: *is_file != 0,
            salt: Salt(*salt),
            outline: outline.to_vec(),
            archive: archive.to_vec(),
        })
    }

    /// Lists all of its packs. One may occur several times.
    pub fn packs(&self) -> impl Iterator<Item = &Pack> {
        self.outline.iter().chain(&self.archive)
    }

    /// Checks whether it names a pack.
    pub fn has(&self, digest: &Digest) -> bool {
        let wanted = digest.to_bytes();
        self.packs().any(|pack| pack.digest == wanted)
    }
}

fn keyed_hash(key: &[u8], data: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), data).as_ref());
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pack(content: &str) -> Pack {
        Pack::of(&Salt([1; 32]), content.as_bytes()).unwrap()
    }

    #[test]
    fn a_pack_hides_its_content_and_opens_only_with_its_key() {
        let sealed = pack("hunter2").seal(b"hunter2").unwrap();
        assert_eq!(Blob::of(&sealed), pack("hunter2").blob());
        assert!(!sealed.strip_prefix(PACK_MAGIC).unwrap().starts_with(b"hunter2"));
        assert_eq!(pack("hunter2").open(sealed.clone()).unwrap(), b"hunter2");
        assert!(pack("hunter3").open(sealed).is_err());
    }

    #[test]
    fn the_same_content_is_another_pack_in_another_stack_or_cluster() {
        let blob = |secret: &str, stack: &str| {
            let salt = Salt::of_stack(&secret.into(), &stack.parse().unwrap());
            Pack::of(&salt, b"content").unwrap().blob()
        };
        assert_eq!(blob("a", "shop"), blob("a", "shop"));
        assert_ne!(blob("a", "shop"), blob("a", "blog"));
        assert_ne!(blob("a", "shop"), blob("b", "shop"));
    }

    #[test]
    fn a_list_survives_encoding_and_one_that_is_cut_off_is_none() {
        let archive = vec![pack("b"), pack("c")];
        let list =
            PackList { is_file: true, salt: Salt([1; 32]), outline: vec![pack("a")], archive };
        let bytes = list.encode();
        assert_eq!(PackList::decode(&bytes).as_ref(), Some(&list));
        assert!(list.has(&pack("c").blob().digest) && !list.has(&pack("d").blob().digest));
        for length in [0, MAGIC.len() + 41, bytes.len() - 1] {
            assert_eq!(PackList::decode(&bytes[..length]), None, "{length}");
        }
    }
}
