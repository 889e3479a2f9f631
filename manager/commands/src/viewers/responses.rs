//! Finds the specs in each response that viewers may get.

use crate::viewers::HideValues;
use crate::viewers::spec::hide_in_labels;
use weft_proto::wire;
use weft_proto::wire::{object, watch_event, watch_step};

/// Each row is a message, and those of its fields that have specs.
macro_rules! specs_in {
    ($($message:ident { $($field:ident),* })*) => {$(
        impl HideValues for wire::$message {
            fn hide_values(&mut self) {
                $(self.$field.hide_values();)*
            }
        }
    )*};
}

specs_in! {
    ListServicesResponse { services }
    ServiceListing { service, in_use }
    ServiceInUse { earlier_programs }
    EarlierProgram { spec }
    ListTasksResponse { tasks, specs }
    Task { spec }
    ListVolumesResponse { volumes }
    VolumeListing { volume }
    Volume { spec }
    WatchSnapshot { objects }
    WatchChange { steps }
    StackRelease { services, undo }
    ReleaseStep { spec, before }

    // These name the keys that differ, with values only for numbers and images.
    ListReleasesResponse {}
    DiffReleasesResponse {}
    // It covers the cluster's keys too, so it confirms no guess.
    StateHashResponse {}

    GetCaResponse {}
    GetClusterResponse {}
    GetKeysResponse {}
    GetProgrammedResponse {}
    GetStatsResponse {}
    GetVolumeSizesResponse {}
    ListBackupTargetsResponse {}
    ListBackupsResponse {}
    ListCertificatesResponse {}
    ListDnsNamesResponse {}
    ListHistoryResponse {}
    ListImagesResponse {}
    ListIssuersResponse {}
    ListNetworksResponse {}
    ListNodesResponse {}
    ListProblemsResponse {}
    ListUsersResponse {}
    ListVolumeJobsResponse {}
}

impl HideValues for wire::Service {
    fn hide_values(&mut self) {
        self.spec.hide_values();
        self.previous.hide_values();
        // Managers do not read that JSON. Without it, Docker's API converts the spec.
        self.docker = None;
        // Their keys quote the commands.
        self.dump_authors.clear();
    }
}

impl HideValues for wire::WatchEvent {
    fn hide_values(&mut self) {
        match &mut self.kind {
            Some(watch_event::Kind::Snapshot(snapshot)) => snapshot.hide_values(),
            Some(watch_event::Kind::Change(change)) => change.hide_values(),
            Some(watch_event::Kind::Resync(_) | watch_event::Kind::Progress(_)) | None => {}
        }
    }
}

impl HideValues for wire::WatchStep {
    fn hide_values(&mut self) {
        match &mut self.kind {
            Some(watch_step::Kind::Put(put)) => put.hide_values(),
            Some(watch_step::Kind::Deleted(_)) | None => {}
        }
        self.before.hide_values();
    }
}

impl HideValues for wire::Object {
    fn hide_values(&mut self) {
        let Some(kind) = &mut self.kind else { return };
        match kind {
            object::Kind::Service(service) => service.hide_values(),
            object::Kind::Task(task) => task.hide_values(),
            object::Kind::Volume(volume) => volume.hide_values(),
            object::Kind::Release(release) => release.hide_values(),
            object::Kind::BackupRepository(repository) => hide_in_labels(&mut repository.labels),
            object::Kind::Cluster(_)
            | object::Kind::Node(_)
            | object::Kind::Network(_)
            | object::Kind::Secret(_)
            | object::Kind::Config(_)
            | object::Kind::KeyRing(_)
            | object::Kind::User(_)
            | object::Kind::JoinToken(_)
            | object::Kind::Image(_)
            | object::Kind::BackupTarget(_)
            | object::Kind::VolumeJob(_) => {}
        }
    }
}
