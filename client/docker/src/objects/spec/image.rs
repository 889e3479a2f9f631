//! Converts what a task runs: an image with its entry point and arguments, or an executable on the
//! node.

use crate::objects::spec::container::ContainerSpec;
use weft_proto::wire;

/// Placeholder for no image: the arguments name an executable on the node. Docker's format has no
/// other way to express that.
pub(crate) const PROCESS: &str = "weft.local/process";

/// Returns the image reference, with its resolved digest.
pub(super) fn show(spec: &wire::TaskSpec) -> String {
    match &spec.image {
        None => PROCESS.to_owned(),
        Some(image) if image.digest.is_empty() || image.reference.contains('@') => {
            image.reference.clone()
        }
        Some(image) => format!("{}@{}", image.reference, image.digest),
    }
}

/// Returns the entry point; empty if the image's own applies.
pub(super) fn show_command(spec: &wire::TaskSpec) -> Vec<String> {
    let entrypoint = spec.image.as_ref().and_then(|i| i.entrypoint.as_ref());
    match entrypoint {
        None => Vec::new(),
        // Docker's way to clear the entry point.
        Some(none) if none.words.is_empty() => vec![String::new()],
        Some(entrypoint) => entrypoint.words.clone(),
    }
}

/// Applies the image, entry point and arguments to a stored spec.
pub(super) fn apply_to(sent: &ContainerSpec, spec: &mut wire::TaskSpec) {
    if is_process(&sent.image) {
        spec.set_runtime(wire::Runtime::Process);
        spec.image = None;
        spec.command = [sent.command.as_slice(), &sent.args].concat();
        return;
    }
    let shown = (show(spec), show_command(spec));
    let mut image = spec.image.take().unwrap_or_default();
    if familiar(&sent.image) != familiar(&shown.0) {
        (image.reference, image.digest) = split(&sent.image);
        image.processors.clear();
    }
    if sent.command != shown.1 {
        image.entrypoint = match sent.command.as_slice() {
            [] => None,
            [none] if none.is_empty() => Some(wire::Words::default()),
            words => Some(wire::Words { words: words.to_vec() }),
        };
    }
    spec.set_runtime(wire::Runtime::Container);
    spec.image = Some(image);
    spec.command.clone_from(&sent.args);
}

/// Returns the short name of an image. Docker's clients omit the default registry, and add the
/// default tag.
fn familiar(image: &str) -> &str {
    let name = image.strip_prefix("docker.io/").unwrap_or(image);
    let name = name.strip_prefix("library/").unwrap_or(name);
    name.strip_suffix(":latest").unwrap_or(name)
}

/// Reports whether an image is the [`PROCESS`] placeholder. Docker's clients add a tag to it.
pub(crate) fn is_process(image: &str) -> bool {
    let rest = image.strip_prefix(PROCESS);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '@']))
}

/// Splits the digest off a reference that also has a tag. Clients add the digest, while users keep
/// referring to the tag.
fn split(image: &str) -> (String, String) {
    match image.split_once('@') {
        Some((name, digest)) if name.rsplit('/').next().is_some_and(|n| n.contains(':')) => {
            (name.to_owned(), digest.to_owned())
        }
        Some(_) | None => (image.to_owned(), String::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(
        image: &str,
        command: &[&str],
        args: &[&str],
        spec: &wire::TaskSpec,
    ) -> wire::TaskSpec {
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        let mut sent = ContainerSpec::default();
        sent.image = image.to_owned();
        sent.command = words(command);
        sent.args = words(args);
        let mut spec = spec.clone();
        apply_to(&sent, &mut spec);
        spec
    }

    #[test]
    fn entry_point_and_arguments_stay_apart() {
        let none = wire::TaskSpec::default();
        let spec = applied("nginx:1.27@sha256:aa", &["/run.sh", "-x"], &["-g"], &none);
        let image = spec.image.clone().unwrap();
        assert_eq!((&*image.reference, &*image.digest), ("nginx:1.27", "sha256:aa"));
        assert_eq!(image.entrypoint.unwrap().words, ["/run.sh", "-x"]);
        assert_eq!(spec.command, ["-g"]);
        assert_eq!(show(&spec), "nginx:1.27@sha256:aa");
        assert_eq!(show_command(&spec), ["/run.sh", "-x"]);
        let own = applied("nginx:1.27", &[], &[], &spec).image.unwrap();
        assert_eq!((own.digest, own.entrypoint), (String::new(), None));
        let exact = applied("reg:5000/app@sha256:aa", &[], &[], &none);
        assert_eq!(show(&exact), "reg:5000/app@sha256:aa");
    }

    #[test]
    fn a_reserved_image_stands_for_an_executable_on_the_node() {
        let none = wire::TaskSpec::default();
        let spec = applied("weft.local/process:latest", &["sleep"], &["9"], &none);
        assert_eq!((spec.image.as_ref(), spec.runtime()), (None, wire::Runtime::Process));
        assert_eq!(spec.command, ["sleep", "9"]);
        assert_eq!(show(&spec), PROCESS);
        assert!(!is_process("weft.local/processes"));
    }

    #[test]
    fn an_image_is_unchanged_when_clients_normalize_its_name() {
        let none = wire::TaskSpec::default();
        let long = applied("docker.io/library/redis", &[], &[], &none);
        assert_eq!(applied("redis:latest", &[], &[], &long), long);
        let team = applied("docker.io/team/web:2", &[], &[], &none);
        assert_eq!(applied("team/web:2", &[], &[], &team), team);
        let stored = applied("reg.test:5000/web", &[], &[], &none);
        assert_eq!(applied("reg.test:5000/web:latest", &[], &[], &stored), stored);
        let other = applied("reg.test:5000/web:2", &[], &[], &stored);
        assert_eq!(other.image.unwrap().reference, "reg.test:5000/web:2");
    }
}
