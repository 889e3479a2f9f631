//! The label of a volume into which `--take-over` copies a directory. Until the move has succeeded, that
//! copy may be incomplete or outdated.

use weft_proto::label::KnownLabel;
use weft_proto::spec::Labels;
use weft_proto::wire;

pub(super) const KEY: &str = KnownLabel::BindTakenOver.key();
pub(super) const UNFINISHED: &str = "unfinished";
pub(super) const FINISHED: &str = "true";

pub(super) fn is_unfinished(labels: &Labels) -> bool {
    labels.get(KEY).is_some_and(|value| value != FINISHED)
}

/// Returns the request that sets the label.
pub(super) fn update(volume: &str, value: &str) -> wire::UpdateVolumeRequest {
    wire::UpdateVolumeRequest {
        target: volume.to_owned(),
        add_labels: vec![wire::Label { key: KEY.to_owned(), value: value.to_owned() }],
        ..wire::UpdateVolumeRequest::default()
    }
}

/// Says how to get rid of a copy. Weft deletes only the files of a volume that it has used.
pub(super) fn removal(volume: &str) -> String {
    format!(
        "run \"weft volume rm {volume}\" and, on its node, \"docker volume rm --force {volume}\""
    )
}
