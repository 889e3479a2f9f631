//! Changes the lists of a service: its ports, networks, variables, files, labels and placement.

use crate::value::env::Lookup;
use crate::value::env_secret::EnvSecret;
use crate::value::file::FileArg;
use crate::value::generic_resource::GenericResource;
use crate::value::label::Label;
use crate::value::port::PublishedPort;
use crate::value::port_selector::PortSelector;
use crate::value::{env, file, network, port};
use clap::Args;
use std::collections::BTreeMap;
use std::fmt::Display;
use weft_proto::spec::{Constraint, HOST_NETWORK, KeptLabel, SpreadPreference};
use weft_proto::wire;

/// Options that add to or remove from lists. Removals are applied first. An addition never
/// displaces a different entry, and an existing entry keeps its position.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct ListChanges {
    /// Add or update a published port, in the format of "service create --publish" (repeatable)
    #[arg(long, value_name = "PORT", value_parser = port::parse)]
    publish_add: Vec<PublishedPort>,
    /// Remove a published port: TARGET, PUBLISHED or PUBLISHED:TARGET, each with an optional /udp
    /// or /sctp, or the long form, e.g. mode=host,target=80 (repeatable)
    #[arg(long, value_name = "PORT")]
    publish_rm: Vec<PortSelector>,
    /// Add or update an environment variable (repeatable)
    #[arg(long, value_name = "NAME=VALUE")]
    env_add: Vec<String>,
    /// Add or update an environment variable with the value of a secret, which is never shown (repeatable)
    #[arg(long, value_name = "NAME=SECRET")]
    env_secret: Vec<EnvSecret>,
    /// Remove an environment variable (repeatable)
    #[arg(long, value_name = "NAME")]
    env_rm: Vec<String>,
    /// Add a network or a network alias: NETWORK, or name=NETWORK,alias=ALIAS,ip=ADDRESS to set a
    /// DNS alias and the service's virtual IP (repeatable)
    #[arg(long, value_name = "NETWORK", value_parser = network::parse)]
    network_add: Vec<wire::NetworkAttachment>,
    /// Remove a network (repeatable)
    #[arg(long, value_name = "NETWORK")]
    network_rm: Vec<String>,
    /// Add or update a secret: NAME, or source=NAME,target=FILE,uid=0,gid=0,mode=0444 (repeatable)
    #[arg(long, value_name = "SECRET", value_parser = file::secret)]
    secret_add: Vec<FileArg>,
    /// Remove a secret (repeatable)
    #[arg(long, value_name = "SECRET")]
    secret_rm: Vec<String>,
    /// Add or update a config: NAME, or source=NAME,target=/etc/FILE,uid=0,gid=0,mode=0444
    /// (repeatable)
    #[arg(long, value_name = "CONFIG", value_parser = file::config)]
    config_add: Vec<FileArg>,
    /// Remove a config (repeatable)
    #[arg(long, value_name = "CONFIG")]
    config_rm: Vec<String>,
    /// Add a placement constraint (repeatable)
    #[arg(long, value_name = "CONSTRAINT")]
    constraint_add: Vec<Constraint>,
    /// Remove a placement constraint (repeatable)
    #[arg(long, value_name = "CONSTRAINT")]
    constraint_rm: Vec<Constraint>,
    /// Add a placement preference: spread=node.labels.KEY (repeatable)
    #[arg(long, value_name = "PREFERENCE")]
    placement_pref_add: Vec<SpreadPreference>,
    /// Remove a placement preference (repeatable)
    #[arg(long, value_name = "PREFERENCE")]
    placement_pref_rm: Vec<SpreadPreference>,
    /// Add or update a reserved generic resource, e.g. license=1 (repeatable)
    #[arg(long, value_name = "NAME=COUNT")]
    generic_resource_add: Vec<GenericResource>,
    /// Remove a reserved generic resource (repeatable)
    #[arg(long, value_name = "NAME")]
    generic_resource_rm: Vec<String>,
    /// Add or update a service label (repeatable)
    #[arg(long, value_name = "KEY=VALUE")]
    label_add: Vec<Label>,
    /// Remove a service label (repeatable)
    #[arg(long, value_name = "KEY")]
    label_rm: Vec<String>,
}

/// Network names by ID.
pub(super) type Networks = BTreeMap<String, String>;

/// Warnings for the user. Removing a missing entry is not an error, so that scripts are idempotent.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Warnings(pub(super) Vec<String>);

impl Warnings {
    fn missing(&mut self, kind: &str, item: impl Display) {
        self.0.push(format!("the service has no {kind} {item}: nothing to remove"));
    }

    /// Removes the matching entries, or records a warning if there are none.
    pub(super) fn remove<T>(
        &mut self,
        list: &mut Vec<T>,
        kind: &str,
        item: impl Display,
        matches: impl Fn(&T) -> bool,
    ) {
        let before = list.len();
        list.retain(|entry| !matches(entry));
        if list.len() == before {
            self.missing(kind, item);
        }
    }
}

/// Restores the previous order, so that an entry removed and added in the same command keeps its
/// position.
pub(super) fn keep_order<T>(list: &mut [T], old: &[T], same: impl Fn(&T, &T) -> bool) {
    list.sort_by_key(|entry| old.iter().position(|old| same(old, entry)).unwrap_or(old.len()));
}

/// Converts a placement preference to its API message.
pub(super) fn preference(preference: &SpreadPreference) -> wire::SpreadPreference {
    wire::SpreadPreference { key: preference.key.clone() }
}

impl ListChanges {
    /// Applies the changes to `spec`.
    ///
    /// # Errors
    /// A new entry conflicts with an existing one.
    pub(super) fn apply(
        self,
        spec: &mut wire::ServiceSpec,
        networks: &Networks,
        lookup: Lookup<'_>,
    ) -> anyhow::Result<Warnings> {
        let mut warnings = Warnings::default();
        self.change_ports(spec, &mut warnings)?;
        for key in &self.label_rm {
            let matches = |label: &wire::Label| label.key == *key;
            if KeptLabel::with_key(key).is_some() {
                // Managers keep it if it is omitted, and during an upgrade it applies without being listed.
                spec.labels.retain(|label| !matches(label));
                spec.labels.push(wire::Label { key: key.clone(), value: String::new() });
            } else {
                warnings.remove(&mut spec.labels, "label", key, matches);
            }
        }
        for label in &self.label_add {
            let labels = &mut spec.labels;
            match labels.iter_mut().find(|old| old.key == label.key) {
                Some(old) => old.value.clone_from(&label.value),
                None => labels.push(label.clone().into()),
            }
        }
        let task = spec.task.get_or_insert_default();
        let left = self.leave_host_network(task);
        self.change_networks(&mut task.networks, networks, left, &mut warnings);
        self.change_env(&mut task.env, lookup, &mut warnings)?;
        self.change_files(&mut task.files, &mut warnings)?;
        for variable in &self.env_secret {
            variable.put(task);
        }
        self.change_placement(task, &mut warnings);
        Ok(warnings)
    }

    fn change_ports(
        &self,
        spec: &mut wire::ServiceSpec,
        warnings: &mut Warnings,
    ) -> anyhow::Result<()> {
        let old = spec.clone();
        for gone in &self.publish_rm {
            if !gone.remove(spec) {
                warnings.missing("published port", &gone.text);
            }
        }
        for added in &self.publish_add {
            added.clone().add(spec).map_err(anyhow::Error::msg)?;
        }
        let same = |old: &wire::Port, new: &wire::Port| {
            let key = |port: &wire::Port| (port.protocol, port.published, port.target);
            key(old) == key(new)
        };
        keep_order(&mut spec.ports, &old.ports, same);
        let hosts = &old.task.unwrap_or_default().host_ports;
        keep_order(&mut spec.task.get_or_insert_default().host_ports, hosts, same);
        Ok(())
    }

    /// Detaches the tasks from the host network if requested, and returns that network's name.
    fn leave_host_network(&self, task: &mut wire::TaskSpec) -> Option<&'static str> {
        let options = task.options.as_mut()?;
        let leaves =
            options.host_network && self.network_rm.iter().any(|gone| gone == HOST_NETWORK);
        options.host_network &= !leaves;
        leaves.then_some(HOST_NETWORK)
    }

    fn change_networks(
        &self,
        attached: &mut Vec<wire::NetworkAttachment>,
        names: &Networks,
        left: Option<&str>,
        warnings: &mut Warnings,
    ) {
        let is = |attachment: &wire::NetworkAttachment, target: &str| {
            let id = &attachment.network_id;
            id == target || names.get(id).is_some_and(|name| name == target)
        };
        let old = attached.clone();
        for gone in self.network_rm.iter().filter(|gone| left != Some(gone.as_str())) {
            warnings.remove(attached, "network", gone, |network| is(network, gone));
        }
        for added in &self.network_add {
            network::add(attached, added.clone(), is);
        }
        keep_order(attached, &old, |old, new| is(old, &new.network_id));
    }

    fn change_env(
        &self,
        env: &mut Vec<String>,
        lookup: Lookup<'_>,
        warnings: &mut Warnings,
    ) -> anyhow::Result<()> {
        let old = env.clone();
        for name in &self.env_rm {
            let matches = |entry: &String| env::name(entry) == name;
            warnings.remove(env, "environment variable", name, matches);
        }
        warnings.0.extend(env::warning(&self.env_add));
        for entry in &self.env_add {
            if let Some(entry) = env::resolve(entry, lookup).map_err(anyhow::Error::msg)? {
                env::put(env, entry);
            }
        }
        keep_order(env, &old, |old, new| env::name(old) == env::name(new));
        Ok(())
    }

    fn change_files(
        &self,
        files: &mut Vec<wire::FileReference>,
        warnings: &mut Warnings,
    ) -> anyhow::Result<()> {
        let old = files.clone();
        let secrets = (wire::MaterialKind::Secret, &self.secret_rm);
        let configs = (wire::MaterialKind::Config, &self.config_rm);
        for (kind, gone) in [secrets, configs] {
            for gone in gone {
                let matches = |file: &wire::FileReference| {
                    let is_named = file.name == *gone || file.material_id == *gone;
                    // A variable goes with the last text that refers to it.
                    file.kind() == kind && is_named && !file.variable
                };
                warnings.remove(files, file::noun(kind), gone, matches);
            }
        }
        for added in self.secret_add.iter().chain(&self.config_add) {
            added.clone().add(files).map_err(anyhow::Error::msg)?;
        }
        let is_same = |old: &wire::FileReference, new: &wire::FileReference| {
            let named = [&old.name, &old.material_id].contains(&&new.material_id);
            old.kind == new.kind && old.variable == new.variable && named
        };
        // A secret that moves to another target still contains its variables.
        for file in files.iter_mut() {
            let had_variables = old.iter().any(|old| old.has_variables && is_same(old, file));
            file.has_variables |= had_variables;
        }
        keep_order(files, &old, is_same);
        Ok(())
    }

    fn change_placement(&self, task: &mut wire::TaskSpec, warnings: &mut Warnings) {
        let old = task.constraints.clone();
        for gone in self.constraint_rm.iter().map(ToString::to_string) {
            let matches = |constraint: &String| *constraint == gone;
            warnings.remove(&mut task.constraints, "constraint", &gone, matches);
        }
        for added in self.constraint_add.iter().map(ToString::to_string) {
            if !task.constraints.contains(&added) {
                task.constraints.push(added);
            }
        }
        keep_order(&mut task.constraints, &old, |old, new| old == new);
        for gone in &self.placement_pref_rm {
            let matches = |other: &wire::SpreadPreference| other.key == gone.key;
            warnings.remove(&mut task.preferences, "placement preference", gone, matches);
        }
        for added in self.placement_pref_add.iter().map(preference) {
            if !task.preferences.contains(&added) {
                task.preferences.push(added);
            }
        }
        let generic = &mut task.reserved_generic;
        for gone in &self.generic_resource_rm {
            let matches = |other: &wire::GenericResource| other.name == *gone;
            warnings.remove(generic, "reserved generic resource", gone, matches);
        }
        for added in &self.generic_resource_add {
            match generic.iter_mut().find(|old| old.name == added.name.as_str()) {
                Some(old) => old.count = added.count,
                None => generic.push(added.clone().into()),
            }
        }
    }
}
