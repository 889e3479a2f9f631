//! Records which volumes a stack owns, and gives them the labels that set up backups and standbys.

use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::diff::Cluster;
use crate::command::stack::members;
use crate::command::stack::requests::Requests;
use crate::command::stack::unused_volumes::Before;
use crate::command::volume::owner_update;
use anyhow::anyhow;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_client::{Client, Control, RequestError};
use weft_deploy::ownership::recorded_owner;
use weft_proto::spec::{DUMP_LABEL, Labels, is_protection_label};
use weft_proto::wire;
use weft_stack::{Stack, Volume};

/// Nodes report their volumes every five seconds, and a busy one later.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Gives nodes the time to report an external volume that has just been created.
pub(super) async fn await_external(
    client: &Client,
    cluster: &mut Cluster,
    stack: &Stack,
) -> anyhow::Result<()> {
    let deadline = Instant::now() + REPORT_TIMEOUT;
    while !cluster.missing_volumes(stack).is_empty() && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        cluster.listings = members::volume_listings(client).await?;
    }
    Ok(())
}

impl Deployment<'_> {
    pub(super) async fn volumes(&mut self) -> anyhow::Result<()> {
        for volume in &self.stack.volumes {
            self.record_owner(volume).await?;
            if volume.is_labelled_directly() {
                self.set_protection(volume).await?;
            }
        }
        Ok(())
    }

    /// Adopts a volume without an owner that the file declares, and releases one that it calls external.
    async fn record_owner(&mut self, volume: &Volume) -> anyhow::Result<()> {
        let name = &volume.spec.name;
        let stack = self.stack.name.as_str();
        let Some(existing) = self.cluster.volume(name) else {
            // Only a node has it. Its first task creates the record, with the labels of the mount.
            if !volume.external && self.cluster.listing(name).is_some() {
                self.announce("adopt", "volume", name)?;
            }
            return Ok(());
        };
        let recorded = recorded_owner(existing);
        if volume.external {
            // That of an anonymous volume follows from its slot.
            let is_own = recorded == Some(stack) && existing.slot.is_none();
            if is_own && self.announce("release", "external volume", name)? {
                self.requests.update_volume(owner_update(name, stack, false)).await?;
            }
        } else if recorded != Some(stack)
            && self.cluster.declarations().owner(existing).is_none_or(|owner| owner == stack)
            && self.announce("adopt", "volume", name)?
            && let Err(error) = self.requests.update_volume(owner_update(name, stack, true)).await
        {
            // The services work as well on a volume that stays when the stack is removed.
            eprintln!("weft: {}: volume {name} is used, but not adopted: {error}", volume.place);
        }
        Ok(())
    }

    async fn set_protection(&mut self, volume: &Volume) -> anyhow::Result<()> {
        let name = &volume.spec.name;
        let existing = self.cluster.volume(name);
        let exists = existing.is_some();
        let mut own = existing.map(|existing| existing.spec.labels.clone()).unwrap_or_default();
        if self.cluster.listing(name).is_some_and(|listing| listing.dump_refused) {
            // Whoever writes the command again becomes its author.
            own.entry(DUMP_LABEL.to_owned()).and_modify(String::clear);
        }
        let Some(update) = relabel(&volume.spec, &own) else { return Ok(()) };
        if self.announce("update", "volume", name)? {
            // As text: a backup target that is not found is no conflict, which would be retried.
            apply(self.requests, volume, exists, update).await.map_err(|error| {
                anyhow!("{}: cannot update volume {name}: {error}", volume.place)
            })?;
        }
        Ok(())
    }

    pub(super) async fn leave_unused_volumes(&self) {
        let services = self.cluster.services.iter().map(|(service, _)| service);
        let before = Before::of(&self.args.stack, services, &self.cluster.listings);
        before.leave_unused(self.requests, |name| self.stack.declares(name)).await;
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

/// Changes the labels of a volume, after creating its record unless that `exists`.
pub(super) async fn apply(
    Requests { context, client }: Requests<'_>,
    volume: &Volume,
    exists: bool,
    mut update: wire::UpdateVolumeRequest,
) -> Result<(), RequestError> {
    if !exists {
        let spec = Some(volume.spec.clone());
        let request = wire::CreateVolumeRequest { spec, request_id: context.request_id() };
        client.send(&request, Control::create_volume).await?;
    }
    // Also for a new one: a concurrent deployment may have created it with other labels.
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
