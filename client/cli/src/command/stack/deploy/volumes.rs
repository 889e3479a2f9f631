//! Gives the volumes of a stack the labels that set up their backups and standbys.

use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::requests::Requests;
use anyhow::anyhow;
use weft_client::{Control, RequestError};
use weft_proto::spec::{Labels, is_protection_label};
use weft_proto::wire;
use weft_stack::Volume;

impl Deployment<'_> {
    pub(super) async fn volumes(&mut self) -> anyhow::Result<()> {
        let stack = self.stack;
        for volume in stack.volumes.iter().filter(|volume| volume.is_labelled_directly()) {
            let name = &volume.spec.name;
            let existing = self.cluster.volumes.iter().find(|other| other.spec.name == *name);
            let exists = existing.is_some();
            let own = existing.map(|existing| existing.spec.labels.clone()).unwrap_or_default();
            let Some(update) = relabel(&volume.spec, &own) else { continue };
            if self.announce("update", "volume", name)? {
                // As text: a backup target that is not found is no conflict, which would be retried.
                apply(self.requests, volume, exists, update).await.map_err(|error| {
                    anyhow!("{}: cannot update volume {name}: {error}", volume.place)
                })?;
            }
        }
        Ok(())
    }
}

/// Returns the update that replaces a volume's settings with those in the file. A file without any
/// leaves those alone that were set with `weft volume update`.
fn relabel(spec: &wire::VolumeSpec, own: &Labels) -> Option<wire::UpdateVolumeRequest> {
    let wanted: Vec<wire::Label> =
        spec.labels.iter().filter(|label| is_protection_label(&label.key)).cloned().collect();
    let is_dropped =
        |key: &&String| is_protection_label(key) && wanted.iter().all(|label| label.key != **key);
    let remove_labels: Vec<String> = own.keys().filter(is_dropped).cloned().collect();
    let has_all = wanted.iter().all(|label| own.get(&label.key) == Some(&label.value));
    if wanted.is_empty() || has_all && remove_labels.is_empty() {
        return None;
    }
    Some(wire::UpdateVolumeRequest {
        target: spec.name.clone(),
        add_labels: wanted,
        remove_labels,
        request_id: String::new(),
    })
}

async fn apply(
    Requests { context, client }: Requests<'_>,
    volume: &Volume,
    exists: bool,
    mut update: wire::UpdateVolumeRequest,
) -> Result<(), RequestError> {
    if !exists {
        // An older manager would store the labels, and never back the volume up.
        let mut spec = volume.spec.clone();
        spec.labels.retain(|label| !is_protection_label(&label.key));
        let request =
            wire::CreateVolumeRequest { spec: Some(spec), request_id: context.request_id() };
        let sent = client.send(&request, Control::create_volume);
        sent.await?;
    }
    update.request_id = context.request_id();
    let sent = client.send(&update, Control::update_volume);
    sent.await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the keys that are removed; `None` if there is no update.
    fn removed(file: &[(&str, &str)], own: &[(&str, &str)]) -> Option<Vec<String>> {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        let labels = file.iter().map(owned).map(|(key, value)| wire::Label { key, value });
        let spec = wire::VolumeSpec { labels: labels.collect(), ..wire::VolumeSpec::default() };
        relabel(&spec, &own.iter().map(owned).collect()).map(|update| update.remove_labels)
    }

    #[test]
    fn the_settings_in_a_file_replace_those_of_the_volume_unless_it_has_none() {
        let (backup, standby, other) =
            (("weft.backup.to", "s3"), ("weft.standby", "5m"), ("a", "b"));
        assert_eq!(removed(&[other], &[backup]), None);
        assert_eq!(removed(&[backup], &[backup, other]), None);
        assert_eq!(removed(&[backup], &[("weft.backup.to", "nas")]), Some(Vec::new()));
        assert_eq!(removed(&[backup], &[backup, standby, other]).unwrap(), ["weft.standby"]);
    }
}
