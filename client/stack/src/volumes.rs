//! Reads the top-level `volumes`. The cluster creates each volume with the first task that mounts
//! it.

use crate::field::Field;
use crate::labels;
use crate::object_name::named;
use crate::report::Place;
use crate::yaml::Node;
use std::collections::BTreeMap;
use weft_proto::object::Volume as Existing;
use weft_proto::spec::is_protection_label;
use weft_proto::wire;

/// The fix for a part of a mount that is empty. Taking it as omitted would mount other data.
pub(crate) const IF_UNSET: &str = "if it comes from a variable, set that variable";

/// Declared volumes, by their name in the file.
pub(crate) type Volumes = BTreeMap<String, Volume>;

/// A volume of a stack.
#[derive(Clone, Debug, PartialEq)]
pub struct Volume {
    /// Spec, with the name in the cluster.
    pub spec: wire::VolumeSpec,
    /// Whether the volume is managed outside the stack.
    pub external: bool,
    /// Where it is declared.
    pub place: Place,
}

impl Volume {
    /// Checks whether a deployment sets the labels for its backups and standby on the volume itself,
    /// and not through mounts. A name with a placeholder refers to many volumes.
    pub fn is_labelled_directly(&self) -> bool {
        !self.external && !self.spec.name.contains("{{")
    }

    /// Lists the settings in which the file differs from the existing volume. Volumes are
    /// immutable.
    pub fn differences(&self, existing: &Existing) -> Vec<&'static str> {
        let old = wire::VolumeSpec::from(&existing.spec);
        let driver = |spec: &wire::VolumeSpec| match spec.driver.as_str() {
            "" => "local".to_owned(),
            other => other.to_owned(),
        };
        let options = |spec: &wire::VolumeSpec| -> BTreeMap<String, String> {
            spec.options.iter().cloned().map(|option| (option.key, option.value)).collect()
        };
        // The volume may have them with their placeholders filled in.
        let is_literal = self.spec.options.iter().all(|option| !option.value.contains("{{"));
        let differs = [
            ("driver", driver(&old) != driver(&self.spec)),
            ("driver_opts", is_literal && options(&old) != options(&self.spec)),
        ];
        differs.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name).collect()
    }
}

/// Reads `volumes` at the top level.
pub(crate) fn read(field: Field<'_>, stack: &str) -> Volumes {
    field
        .named_fields()
        .into_iter()
        .map(|entry| (entry.name.to_owned(), volume(entry, stack)))
        .collect()
}

/// Moves the labels for backups and standbys from mounts to their volumes, so that changing them
/// restarts no task.
pub(crate) fn take_protection_labels<'a>(
    volumes: &mut [Volume],
    tasks: impl Iterator<Item = &'a mut wire::TaskSpec>,
) {
    for mount in tasks.flat_map(|task| &mut task.mounts) {
        let found = volumes.iter_mut().find(|volume| {
            mount.kind() == wire::mount::Kind::Volume
                && volume.spec.name == mount.source
                && volume.is_labelled_directly()
        });
        let Some(volume) = found else { continue };
        for label in mount.labels.iter().filter(|label| is_protection_label(&label.key)) {
            if volume.spec.labels.iter().all(|own| own.key != label.key) {
                volume.spec.labels.push(label.clone());
            }
        }
        mount.labels.retain(|label| !is_protection_label(&label.key));
    }
}

/// Checks whether a key is given, with an empty string as its value.
pub(crate) fn is_empty(map: &Node, key: &str) -> bool {
    map.get(key).and_then(Node::text).is_some_and(str::is_empty)
}

fn volume(entry: Field<'_>, stack: &str) -> Volume {
    let legacy = entry.node.get("external").is_some_and(|external| is_empty(external, "name"));
    if is_empty(entry.node, "name") || legacy {
        entry.reject(format!(
            "the name of volume {} is empty: {IF_UNSET}; for the default name, omit it",
            entry.name
        ));
    }
    let mut fields = entry.fields();
    let name = named(&mut fields, stack, entry.name);
    let driver = fields
        .get("driver")
        .and_then(Field::text)
        .map(|name| if name.eq_ignore_ascii_case("local") { "local" } else { name });
    let options = fields.get("driver_opts").map(labels::read);
    let labels = fields.get("labels").map(labels::read).unwrap_or_default();
    fields.finish();
    let spec = if name.external {
        wire::VolumeSpec { name: name.text, ..wire::VolumeSpec::default() }
    } else {
        wire::VolumeSpec {
            name: name.text,
            driver: driver.unwrap_or_default().to_owned(),
            options: options.unwrap_or_default(),
            labels: labels::of_stack(labels, stack),
        }
    };
    Volume { spec, external: name.external, place: entry.node.place.clone() }
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;
    use weft_proto::object::Volume as Existing;
    use weft_proto::wire;

    #[test]
    fn an_unset_variable_does_not_select_another_volume() {
        for (mount, volume, problem) in [
            ("'${DATA}:/d'", "", "the source is empty"),
            ("data:/d", "{name: '${DATA}'}", "the name of volume data is empty"),
            ("data:/d", "{external: {name: $DATA}}", "the name of volume data is empty"),
        ] {
            let file = format!(
                "services: {{db: {{image: a, volumes: [{mount}]}}}}\nvolumes:\n  data: {volume}"
            );
            let error = stack(&file).unwrap_err();
            assert!(error.contains(problem), "{error}");
        }
    }

    #[test]
    fn the_settings_of_backups_are_not_part_of_a_service() {
        let with = |labels: &str| {
            let services = "services: {db: {image: a, volumes: [data:/a]}}";
            stack(&format!("{services}\nvolumes: {{data: {{labels: [{labels}]}}}}")).unwrap()
        };
        let (plain, protected) = (with("a=b"), with("a=b, weft.backup.to=s3"));
        assert_eq!(plain.services[0].spec, protected.services[0].spec);
        assert!(protected.volumes[0].spec.labels.iter().any(|label| label.key == "weft.backup.to"));
    }

    #[test]
    fn an_existing_volume_matches_unless_its_driver_differs() {
        let stack = stack(
            "services: {db: {image: a, volumes: [data:/a, nfs:/b, out:/c]}}\n\
             volumes: {data: , unused: , out: {external: true}, \
             nfs: {driver_opts: {type: nfs, o: addr=192.0.2.9}}}",
        );
        let volumes = stack.unwrap().volumes;
        let names = volumes.iter().map(|volume| volume.spec.name.as_str());
        assert_eq!(names.collect::<Vec<_>>(), ["shop_data", "shop_nfs", "out"]);
        let exists = |driver: &str| {
            let spec = wire::VolumeSpec { driver: driver.to_owned(), ..volumes[0].spec.clone() };
            let volume = wire::Volume {
                id: weft_proto::VolumeId::from_entropy(1).to_string(),
                spec: Some(spec),
                ..wire::Volume::default()
            };
            Existing::try_from(volume).unwrap()
        };
        assert_eq!(volumes[0].differences(&exists("")), [] as [&str; 0]);
        assert_eq!(volumes[0].differences(&exists("local")), [] as [&str; 0]);
        assert_eq!(volumes[0].differences(&exists("rexray")), ["driver"]);
        assert_eq!(volumes[1].differences(&exists("")), ["driver_opts"]);
    }
}
