//! Says what volumes, their jobs and their backups need.
//!
//! Without [`Feature::DataHistory`], a manager would write to targets that are not its own, and prune
//! the last backups of former data.

use crate::feature::Feature;
use crate::object::{
    BackupRecord, BackupRepository, BackupTarget, TargetAccess, Volume, VolumeJob,
};
use crate::requirement::{Requirements, Requires};

impl Requires for Volume {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            spec: _,
            slot: _,
            copies: _,
            dump_author,
            replaced_at: _,
            defaults,
        } = self;
        found.add(Feature::Volumes);
        found.add_if(dump_author.is_some(), Feature::DumpAuthors);
        found.add_if(!defaults.is_first(), Feature::ComposeDefaults);
    }
}

impl Requires for BackupTarget {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            name: _,
            location: _,
            credentials: _,
            recovery_key: _,
            paused: _,
            access,
            append_only,
            is_default,
            confirmed_at,
        } = self;
        found.add(Feature::VolumeJobs);
        found.add_if(*access != TargetAccess::Writable, Feature::DataHistory);
        found.add_if(*append_only, Feature::DataHistory);
        found.add_if(*is_default, Feature::DataHistory);
        found.add_if(!confirmed_at.is_empty(), Feature::DataHistory);
    }
}

impl Requires for BackupRepository {
    fn requires(&self, found: &mut Requirements) {
        let Self { meta: _, id: _, target: _, volume: _, stack: _, backups, missing, labels } =
            self;
        found.add(Feature::VolumeJobs);
        backups.requires(found);
        found.add_if(!missing.is_empty(), Feature::DataHistory);
        found.add_if(!labels.is_empty(), Feature::DataHistory);
    }
}

impl Requires for BackupRecord {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            snapshot: _,
            at: _,
            bytes: _,
            dump: _,
            data,
            writer: _,
            foreign,
            restored_as: _,
            defaults: _,
        } = self;
        found.add_if(data.is_some(), Feature::DataHistory);
        found.add_if(*foreign, Feature::DataHistory);
    }
}

impl Requires for VolumeJob {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            kind: _,
            volumes: _,
            stack: _,
            from: _,
            to: _,
            via: _,
            target: _,
            phase: _,
            since: _,
            mode: _,
            limit: _,
            dry_run: _,
            force: _,
            required: _,
            newest,
            opened,
            choice: _,
            token: _,
            progress: _,
            error: _,
            cleanup: _,
        } = self;
        found.add(Feature::VolumeJobs);
        found.add_if(*newest, Feature::DataHistory);
        found.add_if(*opened, Feature::DataHistory);
        found.add_if(self.is_listing(), Feature::DataHistory);
    }
}
