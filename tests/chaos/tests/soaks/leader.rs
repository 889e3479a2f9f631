//! Tests a leader that is partitioned from the others (split brain), or whose disk is full.

mod disk;
mod fixture;
mod minority;
