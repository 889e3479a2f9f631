//! Compares specs semantically: which changes have no effect, and which apply to running tasks
//! without a restart.

use crate::id::NetworkId;
use crate::name::DnsName;
use crate::spec::{Constraint, FileRef, NetworkRef, Port, ServiceSpec, SpreadPreference, TaskSpec};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

impl ServiceSpec {
    /// Returns this spec with `old`'s representation wherever the two are equivalent, so that only
    /// real changes compare unequal.
    #[must_use]
    pub fn written_like(mut self, old: &ServiceSpec) -> ServiceSpec {
        keep(&mut self.ports, &old.ports, sorted_ports);
        if self.task != old.task {
            self.task = TaskSpec::clone(&self.task).written_like(&old.task).into();
        }
        if self.task == old.task {
            self.task = old.task.clone();
        }
        // An automatic order alone is no change: the service may be from before that existed.
        let mut as_before = self.clone();
        as_before.update.automatic_order &= old.update.automatic_order;
        as_before.rollback.automatic_order &= old.rollback.automatic_order;
        if as_before == *old { as_before } else { self }
    }

    /// Puts the networks that `old` has too in its order, and the others after them. This is for
    /// requests that list networks in no particular order, which must not change `eth0`.
    pub fn keep_network_order_of(&mut self, old: &ServiceSpec) {
        let place = |net: &NetworkRef| {
            old.task.networks.iter().position(|had| had.id == net.id).unwrap_or(usize::MAX)
        };
        // Writing to the task spec copies it.
        if !self.task.networks.is_sorted_by_key(place) {
            self.task.networks.sort_by_key(place);
        }
    }

    /// Returns this spec with another count of forced updates.
    #[must_use]
    pub fn with_force_update(&self, count: u64) -> ServiceSpec {
        let mut spec = self.clone();
        spec.task.force_update = count;
        spec
    }
}

impl TaskSpec {
    /// See [`ServiceSpec::written_like`].
    fn written_like(mut self, old: &TaskSpec) -> TaskSpec {
        keep(&mut self.env, &old.env, variables);
        keep(&mut self.constraints, &old.constraints, conditions);
        keep(&mut self.preferences, &old.preferences, levels);
        keep(&mut self.networks, &old.networks, attachments);
        keep(&mut self.host_ports, &old.host_ports, |ports| {
            ports.iter().copied().collect::<BTreeSet<_>>()
        });
        keep(&mut self.files, &old.files, by_target);
        // For the same image, keep the architectures that the registry reported earlier.
        if let (Some(image), Some(old)) = (&mut self.image, &old.image)
            && (&image.reference, &image.digest) == (&old.reference, &old.digest)
        {
            image.processors.clone_from(&old.processors);
        }
        // An image has its own working directory, which "/" overrides.
        let dir = |spec: &TaskSpec| match (&spec.image, &spec.working_dir) {
            (None, None) => Some("/".to_owned()),
            (_, dir) => dir.clone(),
        };
        if self.image.is_some() == old.image.is_some() && dir(&self) == dir(old) {
            self.working_dir.clone_from(&old.working_dir);
        }
        self
    }

    /// Checks whether running tasks of the spec `old` can adopt this one without a restart. Their
    /// processes never see the settings that differ: managers and agents read those on demand, to
    /// place, restart or stop a task, and to resolve names.
    pub fn keeps_tasks_of(&self, old: &TaskSpec) -> bool {
        // Fast path: compare what usually differs, without cloning.
        if (&self.command, &self.env, self.force_update)
            != (&old.command, &old.env, old.force_update)
        {
            return false;
        }
        let links = |spec: &TaskSpec| spec.networks.iter().map(|net| net.id).collect::<Vec<_>>();
        let mut taken_over = TaskSpec {
            constraints: self.constraints.clone(),
            preferences: self.preferences.clone(),
            max_per_node: self.max_per_node,
            reservations: self.reservations,
            reserved_generic: self.reserved_generic.clone(),
            restart: self.restart,
            stop_signal: self.stop_signal.clone(),
            stop_grace: self.stop_grace,
            networks: if links(self) == links(old) {
                self.networks.clone()
            } else {
                old.networks.clone()
            },
            ..old.clone()
        };
        taken_over.options.labels = self.relinked(&old.options.labels);
        // It has no effect once a task is healthy.
        if let (Some(check), Some(new)) = (&mut taken_over.health, &self.health) {
            check.start_interval = new.start_interval;
        }
        *self == taken_over
    }
}

fn keep<T: Clone + PartialEq, M: PartialEq>(
    new: &mut Vec<T>,
    old: &Vec<T>,
    meaning: impl Fn(&[T]) -> M,
) {
    if new != old && meaning(new) == meaning(old) {
        new.clone_from(old);
    }
}

/// If a variable is set twice, the last value wins.
fn variables(env: &[String]) -> BTreeMap<String, String> {
    let split = |entry: &String| {
        let (name, value) = entry.split_once('=').unwrap_or((entry, ""));
        (name.to_owned(), value.to_owned())
    };
    env.iter().map(split).collect()
}

/// A node must meet all of them, and case does not matter.
fn conditions(constraints: &[Constraint]) -> BTreeSet<(String, bool, BTreeSet<String>)> {
    let condition = |constraint: &Constraint| {
        let values = constraint.values.iter().map(|v| v.to_ascii_lowercase());
        (constraint.key.clone(), constraint.equal, values.collect())
    };
    constraints.iter().map(condition).collect()
}

/// Preferences are nested, so their order matters, and a repeated key has no effect.
fn levels(preferences: &[SpreadPreference]) -> Vec<String> {
    let mut keys: Vec<String> = Vec::new();
    for preference in preferences {
        if !keys.contains(&preference.key) {
            keys.push(preference.key.clone());
        }
    }
    keys
}

/// The order of aliases does not matter. That of networks does: the first one is `eth0`.
fn attachments(networks: &[NetworkRef]) -> Vec<(NetworkId, BTreeSet<DnsName>, Option<IpAddr>)> {
    let attachment = |net: &NetworkRef| {
        let aliases = net.aliases.iter().cloned().collect();
        (net.id, aliases, net.address)
    };
    networks.iter().map(attachment).collect()
}

/// Variables have no target, and differ by their names.
fn by_target(files: &[FileRef]) -> BTreeMap<(String, String), FileRef> {
    let by_target = |file: &FileRef| ((file.target.clone(), file.name.to_string()), file.clone());
    files.iter().map(by_target).collect()
}

fn sorted_ports(ports: &[Port]) -> Vec<Port> {
    let mut sorted = ports.to_vec();
    sorted.sort_by_key(|port| (port.protocol, port.published, port.target, port.address));
    sorted
}

#[cfg(test)]
#[path = "equivalence_tests.rs"]
mod tests;
