//! Decides which volume of a stack gets the data of which volume of another. Pure.
//!
//! Names do not tell: a file may give a volume any name, and those of relative directories and images
//! are derived. So volumes correspond if services of one name have them at one path.

use crate::command::stack::members::ListedVolume;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::Name;
use weft_proto::object::{Service, Task};
use weft_proto::spec::DataSource;

/// One of the two stacks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Side<'a> {
    pub(super) stack: &'a Name,
    pub(super) services: &'a [Service],
}

/// A volume, and the one whose data it gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pair {
    pub(super) volume: String,
    pub(super) origin: String,
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) pairs: Vec<Pair>,
    /// Says why the stack's other data stays as it is.
    pub(super) skipped: Vec<String>,
}

/// Where a stack has data: the service's name in the file, the slot, and the path in the task.
type Place = (String, u32, String);

impl Side<'_> {
    fn tasks(self) -> Vec<Task> {
        self.services.iter().flat_map(|it| Task::all_planned(it.id, &it.spec)).collect()
    }

    /// Lists what its tasks write to.
    fn data(self, volumes: &[ListedVolume]) -> BTreeMap<Place, DataSource> {
        let of_stack = format!("{}_", self.stack);
        let mut all = BTreeMap::new();
        for task in self.tasks() {
            let name = task.service_name.as_str();
            let service = name.strip_prefix(of_stack.as_str()).unwrap_or(name);
            let place = |path: &str| (service.to_owned(), task.slot, path.to_owned());
            for mount in task.data_mounts(None).into_iter().filter(|mount| mount.writable) {
                all.insert(place(mount.target), mount.source);
            }
            let prefix = task.volume_prefix();
            for name in volumes.iter().map(|it| &it.volume.spec.name) {
                if let Some(path) = name.strip_prefix(prefix.as_str())
                    && task.keeps_image_volume(name)
                {
                    all.insert(place(path), DataSource::Volume(name.clone()));
                }
            }
        }
        all
    }

    /// Lists the volumes that its tasks mount in any way.
    fn mounted(self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for task in self.tasks() {
            names.extend(task.volumes(None).into_iter().map(|(name, _)| name));
        }
        names
    }

    fn deploys_files_to(self, source: &DataSource) -> bool {
        self.services.iter().any(|service| service.spec.task.deploys_files_to(source))
    }
}

/// Pairs the volumes that the first stack has `owned` with those of the second.
pub(super) fn plan(
    (own, other): (Side<'_>, Side<'_>),
    volumes: &[ListedVolume],
    owned: &BTreeSet<&str>,
    with_deployed_files: bool,
) -> Plan {
    let (theirs, used_by_other) = (other.data(volumes), other.mounted());
    let mut origins: BTreeMap<DataSource, BTreeSet<&DataSource>> = BTreeMap::new();
    for (place, source) in own.data(volumes) {
        origins.entry(source).or_default().extend(theirs.get(&place));
    }
    let from = other.stack;
    let origin_of = |source: &DataSource, found: &[&DataSource]| -> Result<String, String> {
        let DataSource::Volume(name) = source else {
            return Err("only volumes have backups".to_owned());
        };
        if used_by_other.contains(name) {
            return Err(format!("stack {from} uses it too"));
        }
        let (origin, theirs) = match found {
            [theirs @ DataSource::Volume(origin)] => (origin, *theirs),
            [] | [DataSource::Bind(_)] => {
                return Err(format!("stack {from} has no volume in its place"));
            }
            _ => return Err(format!("stack {from} has several volumes in its places")),
        };
        if !owned.contains(name.as_str()) {
            return Err(format!(
                "stack {} does not own it; \"weft volume restore {origin} --into {name}\" replaces it",
                own.stack
            ));
        }
        // Those may be the other stack's settings, with the address and password of its database.
        if !with_deployed_files && (own.deploys_files_to(source) || other.deploys_files_to(theirs))
        {
            return Err(
                "deployments put files into it; with --with-deployed-files, it gets the other \
                        stack's too"
                    .to_owned(),
            );
        }
        if volumes.iter().any(|it| it.volume.spec.name == *origin && it.is_blank()) {
            return Err(format!("volume {origin} has no data"));
        }
        Ok(origin.clone())
    };
    let mut plan = Plan::default();
    for (source, found) in origins {
        match origin_of(&source, &Vec::from_iter(found)) {
            Ok(origin) => plan.pairs.push(Pair { volume: source.into(), origin }),
            Err(why) => plan.skipped.push(format!("{} stays as it is: {why}", source.describe())),
        }
    }
    plan
}

/// Returns a volume that suggests swapped names of stacks: it has data, which was not replaced more recently
/// than that of its origin. After a refresh, that holds only for the opposite direction.
pub(super) fn may_be_original<'a>(pairs: &'a [Pair], volumes: &[ListedVolume]) -> Option<&'a str> {
    let listed = |name: &str| volumes.iter().find(|it| it.volume.spec.name == name);
    let replaced_at = |name: &str| listed(name).and_then(|it| it.volume.replaced_at);
    let is_doubtful = |pair: &&Pair| {
        listed(&pair.volume).is_some_and(|it| !it.is_blank())
            && replaced_at(&pair.volume) <= replaced_at(&pair.origin)
    };
    pairs.iter().find(is_doubtful).map(|pair| pair.volume.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture::{name, service};
    use weft_proto::spec::{BIND_FILES_LABEL, Mount, MountSource, VolumeSource};

    /// A service with these volumes by their paths. Deployments put files into the one at `/app`.
    fn with_volumes(called: &str, mounts: &[(&str, &str)]) -> Service {
        let mut service = service(1, 1);
        service.spec.name = name(called);
        for (target, volume) in mounts {
            let mut source =
                VolumeSource { name: Some((*volume).to_owned()), ..Default::default() };
            if *target == "/app" {
                source.labels.insert(BIND_FILES_LABEL.to_owned(), "true".to_owned());
            }
            let (target, source) = ((*target).to_owned(), MountSource::Volume(source));
            service.spec.task.mounts.push(Mount { target, read_only: false, source });
        }
        service
    }

    #[test]
    fn volumes_pair_by_service_and_path_and_none_of_the_other_stack_is_replaced() {
        let ours = [("/up", "up-1a"), ("/app", "app-1"), ("/all", "all"), ("/x", "x"), ("/y", "y")];
        let theirs = [("/up", "up-2b"), ("/app", "app-2"), ("/z", "all"), ("/y", "y2")];
        let (ours, theirs) =
            ([with_volumes("test_web", &ours)], [with_volumes("shop_web", &theirs)]);
        let (test, shop) = (name("test"), name("shop"));
        let sides =
            (Side { stack: &test, services: &ours }, Side { stack: &shop, services: &theirs });
        let owned = BTreeSet::from(["up-1a", "app-1", "all", "x"]);

        let Plan { pairs, skipped } = plan(sides, &[], &owned, false);
        assert_eq!(pairs, [Pair { volume: "up-1a".to_owned(), origin: "up-2b".to_owned() }]);
        let reasons =
            ["uses it too", "--with-deployed-files", "has no volume", "restore y2 --into y"];
        assert_eq!(skipped.len(), reasons.len());
        assert!(skipped.iter().zip(reasons).all(|(line, why)| line.contains(why)), "{skipped:?}");
        assert_eq!(plan(sides, &[], &owned, true).pairs.len(), 2);
    }
}
