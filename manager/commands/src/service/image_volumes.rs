//! Warns that a new image does not replace the files below a `VOLUME` that it declares. Pure.
//!
//! Replicas keep these volumes, which is right for a database. Swarm fills a new one for each task,
//! and images with code below a `VOLUME` rely on that.

use std::collections::{BTreeMap, BTreeSet};
use weft_core::store::State;
use weft_proto::object::{Service, Task};
use weft_proto::spec::IGNORE_DATA_LABEL;

/// Returns the warnings for replacing a service of `state` with `new`.
pub fn warnings(state: &State, new: &Service) -> Vec<String> {
    warnings_of_all(state, &[new])
}

/// Like [`warnings`], with one warning for all services that keep the same path.
pub(super) fn warnings_of_all(state: &State, written: &[&Service]) -> Vec<String> {
    let image = |service: &Service| {
        let image = service.spec.task.image.as_ref()?;
        Some((image.reference.clone(), image.digest.clone()))
    };
    // By the path, and the value of the label that would give it up.
    let mut keepers: BTreeMap<(String, String), Vec<&str>> = BTreeMap::new();
    for new in written {
        if state.service(new.id).is_none_or(|old| image(old) == image(new)) {
            continue;
        }
        for path in kept_paths(state, new) {
            let ignored: Vec<&str> =
                new.spec.task.ignored_targets().chain([path.as_str()]).collect();
            let ignored = ignored.join(",");
            keepers.entry((path, ignored)).or_default().push(new.spec.name.as_str());
        }
    }
    keepers.iter().map(|((path, ignored), names)| warning(names, path, ignored)).collect()
}

fn warning(names: &[&str], path: &str, ignored: &str) -> String {
    let subject = match names {
        [name] => format!("service {name} keeps its"),
        names => format!("services {} keep their", names.join(", ")),
    };
    // A volume's name has a hyphen for every character of the path but letters and digits.
    let spelling = match path.matches('/').count() {
        1 => "",
        _ => ", with the path spelled as in the image",
    };
    format!(
        "{subject} files in {path}, which the image declares as a VOLUME: they are not replaced by \
         those of the new image. That is right for data; to give each task the image's files \
         instead, add the container label {IGNORE_DATA_LABEL}={ignored}{spelling}"
    )
}

/// Returns the paths of the volumes that the image has declared for replicas of a service.
fn kept_paths(state: &State, service: &Service) -> BTreeSet<String> {
    let of_service = format!("{}.", service.spec.name);
    let path = |name: &str| {
        let (slot, _) = name.strip_prefix(&of_service)?.split_once('.')?;
        let task = Task::planned(service.id, &service.spec, slot.parse().ok()?);
        let path = name.strip_prefix(&task.volume_prefix())?;
        task.keeps_image_volume(name).then(|| path.replace('-', "/"))
    };
    state.nodes().flat_map(|node| &node.description.volumes).filter_map(|name| path(name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{node, service, state};
    use weft_proto::spec::{Image, TaskSpec};

    fn site(image: &str, ignored: Option<&str>) -> Service {
        let mut task = TaskSpec::of_image(Image::of(image.parse().unwrap()));
        let label = ignored.map(|paths| (IGNORE_DATA_LABEL.to_owned(), paths.to_owned()));
        task.options.labels.extend(label);
        let mut site = service(1, 2);
        site.spec.task = task.into();
        site
    }

    #[test]
    fn a_new_image_is_warned_of_each_path_that_keeps_its_old_files() {
        let old = site("site:1", None);
        let mut node = node(1);
        for task in Task::all_planned(old.id, &old.spec) {
            node.description.volumes.extend(["/www", "/tmp"].map(|path| task.slot_volume(path)));
        }
        node.description.volumes.insert("svc1.1.of-a-removed-service".to_owned());
        let state = state(vec![node.into(), old.clone().into()]);
        let [warning] = warnings(&state, &site("site:2", Some("/cache"))).try_into().unwrap();
        assert!(warning.contains("keeps its files in /www,"), "{warning}");
        assert!(warning.ends_with("weft.data.ignore=/cache,/www"), "{warning}");
        assert!(warnings(&state, &site("site:2", Some("/www"))).is_empty());
        assert!(warnings(&state, &site("site:1", Some("/cache"))).is_empty(), "the same image");
    }
}
