//! Finds the objects of a stack in the cluster, by their labels.

use crate::fetch;
use crate::render::service::Counts;
use anyhow::bail;
use std::collections::BTreeSet;
use weft_client::in_use::InUse;
use weft_client::{Client, Control};
use weft_proto::object::{Network, SecretOrConfig, Service, Volume};
use weft_proto::spec::{Labels, SecretOrConfigKind, stack_of};
use weft_proto::{Name, wire};

/// Checks whether an object belongs to a stack.
pub(super) fn is_member(labels: &Labels, stack: &Name) -> bool {
    stack_of(labels) == Some(stack.as_str())
}

/// Fetches the services of a stack.
///
/// # Errors
/// The stack has no services. The error lists the existing stacks.
pub(super) async fn services(
    client: &Client,
    stack: &Name,
) -> anyhow::Result<Vec<(Service, Counts)>> {
    let members = services_in_use(client, stack).await?;
    Ok(members.into_iter().map(|(service, counts, _)| (service, counts)).collect())
}

/// Like [`services`], with what their tasks use.
pub(super) async fn services_in_use(
    client: &Client,
    stack: &Name,
) -> anyhow::Result<Vec<(Service, Counts, InUse)>> {
    let all = fetch::services_in_use(client, "").await?;
    let stacks: BTreeSet<String> = all
        .iter()
        .filter_map(|(service, ..)| stack_of(&service.spec.labels))
        .map(str::to_owned)
        .collect();
    if !stacks.contains(stack.as_str()) {
        bail!("{}", unknown(stack, &stacks));
    }
    Ok(all.into_iter().filter(|(service, ..)| is_member(&service.spec.labels, stack)).collect())
}

/// Formats the error for an unknown stack, listing the existing ones.
pub(super) fn unknown(stack: &Name, stacks: &BTreeSet<String>) -> String {
    let names: Vec<&str> = stacks.iter().map(String::as_str).collect();
    if names.is_empty() {
        format!("there is no stack {stack}: there are no stacks yet")
    } else {
        format!("there is no stack {stack}: there are {}", names.join(", "))
    }
}

/// Fetches the networks of a stack.
pub(super) async fn networks(client: &Client, stack: &Name) -> anyhow::Result<Vec<Network>> {
    let mut networks = fetch::networks(client, "").await?;
    networks.retain(|network| is_member(&network.spec.labels, stack));
    Ok(networks)
}

/// Fetches the secrets or configs of a stack.
pub(super) async fn files(
    client: &Client,
    kind: SecretOrConfigKind,
    stack: &Name,
) -> anyhow::Result<Vec<SecretOrConfig>> {
    Ok(fetch::secrets_or_configs(client, kind, "")
        .await?
        .into_iter()
        .map(|(file, _)| file)
        .filter(|file| is_member(&file.spec.labels, stack))
        .collect())
}

/// A volume, with its copies and users.
#[derive(Clone, Debug)]
pub(super) struct ListedVolume {
    pub(super) volume: Volume,
    pub(super) listing: wire::VolumeListing,
}

impl ListedVolume {
    /// Checks whether all of its nodes say that no task has written to it.
    pub(super) fn is_blank(&self) -> bool {
        self.listing.copies.iter().all(|copy| {
            !copy.in_use && !copy.node_down && ["empty", "absent"].contains(&copy.state.as_str())
        })
    }
}

/// Fetches all volumes, also those that only nodes know of.
pub(super) async fn volume_listings(client: &Client) -> anyhow::Result<Vec<wire::VolumeListing>> {
    let read = client.read_options();
    let request = wire::ListVolumesRequest { target: String::new(), all: true, read };
    Ok(client.read(&request, Control::list_volumes).await?.volumes)
}

/// Fetches the volumes that the cluster has a record of.
pub(super) async fn all_volumes(client: &Client) -> anyhow::Result<Vec<ListedVolume>> {
    let mut all = Vec::new();
    for mut listing in volume_listings(client).await? {
        if let Some(volume) = listing.volume.take() {
            all.push(ListedVolume { volume: volume.try_into()?, listing });
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_for_an_unknown_stack_lists_the_existing_ones() {
        let shop: Name = "shop".parse().unwrap();
        let none = unknown(&shop, &BTreeSet::new());
        assert_eq!(none, "there is no stack shop: there are no stacks yet");
        let stacks = ["a", "b"].map(str::to_owned).into();
        assert_eq!(unknown(&shop, &stacks), "there is no stack shop: there are a, b");
    }
}
