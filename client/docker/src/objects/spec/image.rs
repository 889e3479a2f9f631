//! Converts what a task runs: an image with its entry point and arguments, or a program of the node.

use crate::objects::spec::container::ContainerSpec;
use weft_proto::wire;

/// Stands for no image: the arguments are a program of the node. Docker's form has no other way to say
/// it.
pub(crate) const PROCESS: &str = "weft.local/process";

/// Shows the image, with the digest that was found for it.
pub(super) fn show(spec: &wire::TaskSpec) -> String {
    match &spec.image {
        None => PROCESS.to_owned(),
        Some(image) if image.digest.is_empty() || image.reference.contains('@') => {
            image.reference.clone()
        }
        Some(image) => format!("{}@{}", image.reference, image.digest),
    }
}

/// Shows the entry point; empty: the image's own.
pub(super) fn show_command(spec: &wire::TaskSpec) -> Vec<String> {
    let entrypoint = spec.image.as_ref().and_then(|i| i.entrypoint.as_ref());
    match entrypoint {
        None => Vec::new(),
        // As Docker says that there is to be none.
        Some(none) if none.words.is_empty() => vec![String::new()],
        Some(entrypoint) => entrypoint.words.clone(),
    }
}

/// Writes image, entry point and arguments into a spec, in place of the stored ones.
pub(super) fn lay(sent: &ContainerSpec, spec: &mut wire::TaskSpec) {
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

/// Returns the short name of an image. Docker's clients leave out its usual registry, and add the tag that is meant
/// without one.
fn familiar(image: &str) -> &str {
    let name = image.strip_prefix("docker.io/").unwrap_or(image);
    let name = name.strip_prefix("library/").unwrap_or(name);
    name.strip_suffix(":latest").unwrap_or(name)
}

/// Whether an image stands for none. Docker's clients add a tag.
pub(crate) fn is_process(image: &str) -> bool {
    let rest = image.strip_prefix(PROCESS);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '@']))
}

/// Takes the digest from a reference that has a tag as well: clients add it, and people go on to speak
/// of the tag.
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

    fn laid(image: &str, command: &[&str], args: &[&str], spec: &wire::TaskSpec) -> wire::TaskSpec {
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        let mut sent = ContainerSpec::default();
        sent.image = image.to_owned();
        sent.command = words(command);
        sent.args = words(args);
        let mut spec = spec.clone();
        lay(&sent, &mut spec);
        spec
    }

    #[test]
    fn entry_point_and_arguments_stay_apart() {
        let none = wire::TaskSpec::default();
        let spec = laid("nginx:1.27@sha256:aa", &["/run.sh", "-x"], &["-g"], &none);
        let image = spec.image.clone().unwrap();
        assert_eq!((&*image.reference, &*image.digest), ("nginx:1.27", "sha256:aa"));
        assert_eq!(image.entrypoint.unwrap().words, ["/run.sh", "-x"]);
        assert_eq!(spec.command, ["-g"]);
        assert_eq!(show(&spec), "nginx:1.27@sha256:aa");
        assert_eq!(show_command(&spec), ["/run.sh", "-x"]);
        let own = laid("nginx:1.27", &[], &[], &spec).image.unwrap();
        assert_eq!((own.digest, own.entrypoint), (String::new(), None));
        let exact = laid("reg:5000/app@sha256:aa", &[], &[], &none);
        assert_eq!(show(&exact), "reg:5000/app@sha256:aa");
    }

    #[test]
    fn one_reserved_image_stands_for_a_program_of_the_node() {
        let none = wire::TaskSpec::default();
        let spec = laid("weft.local/process:latest", &["sleep"], &["9"], &none);
        assert_eq!((spec.image.as_ref(), spec.runtime()), (None, wire::Runtime::Process));
        assert_eq!(spec.command, ["sleep", "9"]);
        assert_eq!(show(&spec), PROCESS);
        assert!(!is_process("weft.local/processes"));
    }

    #[test]
    fn an_image_stays_when_dockers_clients_spell_it_in_their_way() {
        let none = wire::TaskSpec::default();
        let long = laid("docker.io/library/redis", &[], &[], &none);
        assert_eq!(laid("redis:latest", &[], &[], &long), long);
        let team = laid("docker.io/team/web:2", &[], &[], &none);
        assert_eq!(laid("team/web:2", &[], &[], &team), team);
        let stored = laid("reg.test:5000/web", &[], &[], &none);
        assert_eq!(laid("reg.test:5000/web:latest", &[], &[], &stored), stored);
        let other = laid("reg.test:5000/web:2", &[], &[], &stored);
        assert_eq!(other.image.unwrap().reference, "reg.test:5000/web:2");
    }
}
