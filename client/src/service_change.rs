//! Changes to a service that the command line and the console both make.

use weft_proto::spec::{Image, ImageRef, PullPolicy};
use weft_proto::{defaults, wire};

/// Maximum number of attempts after version conflicts. Each failed attempt means that a concurrent
/// change succeeded.
pub const ATTEMPTS: u32 = 32;

/// Makes an update replace all tasks, or run a job, even if nothing else changes.
pub fn force_update(task: &mut wire::TaskSpec) {
    task.force_update = task.force_update.wrapping_add(1);
}

/// Sets the image. If the service ran a host process, clears the settings that applied only to that
/// process.
pub fn set_image(task: &mut wire::TaskSpec, reference: &ImageRef) {
    if task.image.is_none() {
        task.command.clear();
        if task.stop_signal == defaults::STOP_SIGNAL {
            task.stop_signal.clear();
        }
    }
    task.set_runtime(wire::Runtime::Container);
    let image = task.image.get_or_insert_default();
    image.reference = reference.to_string();
    image.digest.clear();
}

/// Returns a warning if no manager could resolve the image's digest, unless the manager has said
/// why it was `refused`. Also says where the image comes from, if that is no registry. `before` is
/// the image that it replaces.
pub fn image_notes(image: Option<&Image>, before: Option<&Image>, refused: bool) -> Vec<String> {
    let unexplained = image.filter(|_| image != before && !refused);
    let warning = unexplained.and_then(unresolved_warning).map(|text| format!("Warning: {text}"));
    let is_new = |image: &&Image| {
        before.is_none_or(|it| (&it.reference, &it.digest) != (&image.reference, &image.digest))
    };
    warning.into_iter().chain(image.filter(is_new).and_then(source_note)).collect()
}

/// Says that a pushed image hides the registry's, or how to push one that no registry has.
fn source_note(image: &Image) -> Option<String> {
    let reference = &image.reference;
    match (&image.digest, image.stored) {
        (Some(digest), Some(_)) => Some(format!(
            "Using the {reference} that was pushed to the cluster ({}).",
            digest.short()
        )),
        (None, _) if image.pull != PullPolicy::Never => Some(format!(
            "If you built it on this machine, run \"weft image push {reference}\", and then \"weft \
             service update --image {reference}\" for this service."
        )),
        _ => None,
    }
}

fn unresolved_warning(image: &Image) -> Option<String> {
    let reference = &image.reference;
    let known = image.digest.is_some() || reference.digest().is_some();
    (!known && image.pull != PullPolicy::Never).then(|| {
        format!(
            "the registry {} did not return a digest for {reference}: each node resolves this \
             name on its own, so nodes may run different versions; \"weft service update \
             --force\" retries the lookup",
            reference.registry()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_without_a_digest_may_differ_between_nodes() {
        let digest = format!("sha256:{}", "0".repeat(64));
        let mut image = Image::of("r.example/a:1".parse().unwrap());
        assert!(unresolved_warning(&image).unwrap().contains("r.example/a:1"));
        image.pull = PullPolicy::Never;
        assert_eq!(unresolved_warning(&image), None);
        image.pull = PullPolicy::Missing;
        image.digest = digest.parse().ok();
        assert_eq!(unresolved_warning(&image), None);
        let exact = Image::of(format!("a@{digest}").parse().unwrap());
        assert_eq!(unresolved_warning(&exact), None);
    }
}
