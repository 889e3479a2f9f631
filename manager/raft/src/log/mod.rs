//! Keeps the Raft log on disk.

pub(crate) mod engine;
pub(crate) mod frame;
pub(crate) mod loaded;
pub(crate) mod record_codec;
pub(crate) mod release_mark;
pub(crate) mod replay;
pub(crate) mod reversion;
pub(crate) mod segment;
pub(crate) mod store;
pub(crate) mod wal;
pub(crate) mod writer;
