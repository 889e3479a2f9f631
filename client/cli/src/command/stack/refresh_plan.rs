//! Decides which volume of a stack gets the data of which volume of another. Pure.
//!
//! Names do not tell: a file may give a volume any name, and those of relative directories and images
//! are derived. So volumes correspond if services of one name have them at one path.

use crate::command::stack::members::ListedVolume;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::Name;
use weft_proto::object::{Service, Task, Volume};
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

/// Why a volume may have the original data. The strongest sign of swapped names of stacks comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Doubt {
    /// Neither its data nor that of its origin was ever replaced.
    FirstRefresh,
    /// Besides, it was there before its origin, as production usually is.
    Older,
    /// The data of its origin was replaced more recently, as by a refresh in the other direction.
    Reversed,
}

impl Doubt {
    /// `None` if the volume's data was replaced more recently, as by a refresh in this direction.
    fn of(volume: &Volume, origin: Option<&Volume>) -> Option<Doubt> {
        let origin_replaced_at = origin.and_then(|it| it.replaced_at);
        if volume.replaced_at > origin_replaced_at {
            None
        } else if origin_replaced_at.is_some() {
            Some(Doubt::Reversed)
        } else if origin.is_some_and(|it| volume.meta.created_at < it.meta.created_at) {
            Some(Doubt::Older)
        } else {
            Some(Doubt::FirstRefresh)
        }
    }

    /// Explains it for a refresh of `stack` with the data of `from`.
    pub(super) fn describe(self, pair: &Pair, stack: &Name, from: &Name) -> String {
        let Pair { volume, origin } = pair;
        let confirm =
            format!("add --force if stack {stack} is to give up its data for that of stack {from}");
        let sign = match self {
            Doubt::FirstRefresh => {
                return format!("volume {volume} has data, and was never refreshed: {confirm}");
            }
            Doubt::Older => {
                format!("volume {volume} is older than {origin}, whose data it would get")
            }
            Doubt::Reversed => format!(
                "volume {volume} would get the data of {origin}, which a refresh or a restore has put there"
            ),
        };
        format!(
            "the stacks look swapped: {sign}. To give stack {from} the data of stack {stack}, run \
             \"weft stack refresh {from} --from {stack}\"; {confirm}"
        )
    }
}

/// Returns the strongest doubt about the volumes with data that would be replaced.
pub(super) fn doubt<'a>(pairs: &'a [Pair], volumes: &[ListedVolume]) -> Option<(Doubt, &'a Pair)> {
    let listed = |name: &str| volumes.iter().find(|it| it.volume.spec.name == name);
    let doubt_about = |pair: &'a Pair| {
        let own = listed(&pair.volume).filter(|it| !it.is_blank())?;
        let origin = listed(&pair.origin).map(|it| &it.volume);
        Some((Doubt::of(&own.volume, origin)?, pair))
    };
    pairs.iter().filter_map(doubt_about).max_by_key(|(doubt, _)| *doubt)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::VolumeId;
    use weft_proto::fixture::{name, service};
    use weft_proto::object::Meta;
    use weft_proto::spec::{BIND_FILES_LABEL, Mount, MountSource, VolumeSource, VolumeSpec};
    use weft_proto::time::Timestamp;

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

    fn volume(created_at: i64, replaced_at: Option<i64>) -> Volume {
        Volume {
            meta: Meta { created_at: Timestamp::from_millis(created_at), ..Meta::default() },
            id: VolumeId::FIRST,
            spec: VolumeSpec::default(),
            slot: None,
            dump_author: None,
            replaced_at: replaced_at.map(Timestamp::from_millis),
            hostnames: Default::default(),
            copies: BTreeMap::new(),
        }
    }

    #[test]
    fn swapped_stacks_are_told_from_a_first_refresh_and_get_the_other_command_first() {
        let (production, staging) = (volume(1, None), volume(2, None));
        assert_eq!(Doubt::of(&staging, Some(&production)), Some(Doubt::FirstRefresh));
        assert_eq!(Doubt::of(&production, Some(&staging)), Some(Doubt::Older));
        let refreshed = volume(0, Some(3));
        assert_eq!(Doubt::of(&refreshed, Some(&production)), None);
        assert_eq!(Doubt::of(&production, Some(&refreshed)), Some(Doubt::Reversed));

        let pair = Pair { volume: "shop_db".to_owned(), origin: "test_db".to_owned() };
        let text = |doubt: Doubt| doubt.describe(&pair, &name("shop"), &name("test"));
        assert!(!text(Doubt::FirstRefresh).contains("swapped"));
        for text in [Doubt::Older, Doubt::Reversed].map(text) {
            let (first, _) = text.split_once("--force").unwrap();
            assert!(first.contains("weft stack refresh test --from shop"), "{text}");
        }
    }
}
