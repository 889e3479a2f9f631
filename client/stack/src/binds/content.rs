//! Judges what this machine has at the source of a bind mount.

use crate::binds::ignored::Ignored;
use std::io;
use std::path::{Path, PathBuf};
use weft_archive::{DataPaths, Found, Item, LargeTree, Local, Outline, is_placeholder};
use weft_proto::convert::MAX_SECRET_OR_CONFIG_BYTES;
use weft_proto::object::Data;
use weft_proto::packs::PackList;
use weft_proto::spec::SecretOrConfigKind;

/// Parts of names, and of contents, that suggest credentials; in lower case.
const SECRET_NAMES: [&str; 12] = [
    ".env",
    "key",
    ".pem",
    ".p12",
    ".pfx",
    ".jks",
    "id_",
    "pass",
    "secret",
    "token",
    "credential",
    "auth",
];
const SECRET_WORDS: [&str; 9] = [
    "private key",
    "privatekey",
    "pass",
    "secret",
    "token",
    "credential",
    "api_key",
    "apikey",
    "access_key",
];
/// Directives of web servers, which only look like one of those words.
const HARMLESS_WORDS: [&str; 6] =
    ["proxy_pass ", "fastcgi_pass ", "uwsgi_pass ", "grpc_pass ", "proxypass", "server_tokens"];

/// Files by which PostgreSQL, MySQL, MongoDB and Redis are recognized, and how those of SQLite begin.
const DATABASE_FILES: [&str; 5] =
    ["PG_VERSION", "ibdata1", "WiredTiger", "dump.rdb", "appendonlydir"];
const SQLITE: &[u8] = b"SQLite format 3\0";

/// What is at a source.
pub(super) enum Content {
    Missing,
    Files(Files),
    /// It cannot be sent, and why.
    Unfit(String),
}

/// A tree that can be sent.
pub(super) struct Files {
    pub(super) local: Local,
    pub(super) outline: Outline,
    /// The data of its secret or config.
    pub(super) archive: Data,
    /// Present if that cannot hold the files.
    pub(super) large: Option<LargeTree>,
}

impl Files {
    fn pack(local: Local, outline: Outline) -> io::Result<Self> {
        let (archive, large) = match local.tree.pack_if_small(&outline.data)? {
            Some(archive) => (archive, None),
            None => (PackList::default().encode(), Some(LargeTree::new(&local.tree, &outline)?)),
        };
        Ok(Files { local, outline, archive: Data::new(archive), large })
    }

    /// Returns a file that shows it to be a database, whose files only make sense together.
    fn database(&self) -> Option<&Path> {
        let tree = &self.local.tree;
        let named = tree.0.keys().find(|path| DATABASE_FILES.iter().any(|it| path.ends_with(it)));
        let sqlite = || tree.files().find(|(_, bytes)| bytes.starts_with(SQLITE));
        named.map(PathBuf::as_path).or_else(|| sqlite().map(|(path, _)| path))
    }

    /// Tells why it must not go into a volume, if it is large and has a database. That is what a local run of
    /// the stack leaves, unlike a small one that a project ships.
    pub(super) fn unfit_for_volume(&self) -> Option<String> {
        let file = self.large.as_ref().and_then(|_| self.database())?;
        Some(match &*file.to_string_lossy() {
            "" => "is a large database".to_owned(),
            file => format!("is large and has a database ({file})"),
        })
    }

    /// Checks whether its files would not fit into a secret even without those that are data.
    pub(super) fn ships_much(&self) -> bool {
        let shipped = self.local.tree.files().filter(|(path, _)| !self.outline.data.cover(path));
        self.large.is_some()
            && shipped.map(|(_, bytes)| bytes.len()).sum::<usize>() > MAX_SECRET_OR_CONFIG_BYTES
    }

    /// Checks whether it is a directory that has only data and placeholders.
    pub(super) fn ships_no_file(&self) -> bool {
        !self.local.tree.is_file() && self.outline.shipped_files().all(is_placeholder)
    }

    /// Checks whether a file that is not data has content.
    pub(super) fn ships_content(&self) -> bool {
        let has_content =
            |(path, bytes): (&Path, &[u8])| !bytes.is_empty() && !self.outline.data.cover(path);
        !self.ships_no_file() && self.local.tree.files().any(has_content)
    }
}

impl Content {
    /// `ignored` is given for a source that a service can write to.
    pub(super) fn of(found: Found, ignored: Option<&Ignored<'_>>) -> Self {
        let local = match found {
            Found::Missing => return Content::Missing,
            Found::Unfit(why) => return Content::Unfit(why),
            Found::Tree(local) => local,
        };
        let mut outline = Outline::of(&local.tree, DataPaths::default());
        if let Some(ignored) = ignored.filter(|_| !local.tree.is_file() && !local.tree.is_blank()) {
            outline.data = ignored.data_paths(&outline);
        }
        match Files::pack(local, outline) {
            Ok(files) => Content::Files(files),
            Err(error) => Content::Unfit(format!("cannot be packed ({error})")),
        }
    }

    pub(super) fn files(&self) -> Option<&Files> {
        match self {
            Content::Files(files) => Some(files),
            Content::Missing | Content::Unfit(_) => None,
        }
    }

    pub(super) fn is_database(&self) -> bool {
        self.files().and_then(Files::database).is_some()
    }
}

/// Chooses a secret for whatever may be one, since every user of the cluster can read a config. A
/// mistake in that direction only keeps a dry run from comparing it, so a large tree is not searched.
pub(super) fn kind(name: &str, files: &Files) -> SecretOrConfigKind {
    let tree = &files.local.tree;
    let has = |text: &str, words: &[&str]| words.iter().any(|word| text.contains(word));
    let is_secret = |(path, bytes): (&Path, &[u8])| {
        let mut text = String::from_utf8_lossy(bytes).to_lowercase();
        for word in HARMLESS_WORDS {
            text = text.replace(word, "");
        }
        has(&Path::new(name).join(path).to_string_lossy().to_lowercase(), &SECRET_NAMES)
            || has(&text, &SECRET_WORDS)
            || text.split_whitespace().any(has_login)
    };
    if files.large.is_some()
        || tree.0.values().any(Item::is_private)
        || files.database().is_some()
        || tree.files().any(is_secret)
    {
        SecretOrConfigKind::Secret
    } else {
        SecretOrConfigKind::Config
    }
}

/// Checks for a URL like `postgres://user:pw@db`.
fn has_login(word: &str) -> bool {
    let login = word.split_once("://").and_then(|(_, rest)| rest.split_once('@'));
    login.is_some_and(|(login, _)| login.contains(':'))
}
