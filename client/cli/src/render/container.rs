//! Formats the image of a service in one line.

use crate::render::time;
use weft_proto::object::{FOLLOW_TAG_LABEL, Service};
use weft_proto::spec::{Image, PullPolicy};

/// Formats how a service follows the tag of its image; empty if it does not.
pub(crate) fn followed_tag(service: &Service) -> String {
    let Some(interval) = service.spec.labels.get(FOLLOW_TAG_LABEL) else {
        return String::new();
    };
    let running = service.spec.task.image.as_ref().and_then(|image| image.digest.as_ref());
    let note = service.followed.as_ref().and_then(|followed| match followed.failing_since {
        Some(since) => {
            Some(format!("; failing since {}: {}", time::rfc3339(since), followed.error))
        }
        None => {
            let skipped = followed.digest.as_ref().filter(|digest| Some(*digest) != running)?;
            Some(format!("; sha256:{} was tried, and is not deployed again", skipped.short()))
        }
    });
    format!("every {interval}{}", note.unwrap_or_default())
}

/// Formats the image with its digest: `nginx:1.27 (sha256:0123456789ab), always pulled`.
pub(crate) fn image(image: Option<&Image>) -> String {
    let Some(image) = image else {
        return String::new();
    };
    let digest = image.digest.as_ref().filter(|_| image.reference.digest().is_none());
    // As many digits as Docker shows.
    let digest =
        digest.map(|digest| format!(" ({})", digest.as_str().get(..19).unwrap_or_default()));
    let pull = match image.pull {
        _ if image.stored.is_some() => ", stored by the managers",
        PullPolicy::Missing => "",
        PullPolicy::Always => ", always pulled",
        PullPolicy::Never => ", never pulled",
    };
    let entrypoint =
        image.entrypoint.as_ref().map(|words| format!(", entrypoint: {}", words.join(" ")));
    format!(
        "{}{}{pull}{}",
        image.reference,
        digest.unwrap_or_default(),
        entrypoint.unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_shows_its_resolved_digest() {
        let mut shown = Image::of("nginx:1.27".parse().unwrap());
        assert_eq!(image(Some(&shown)), "nginx:1.27");
        shown.digest = format!("sha256:{}", "0123456789abcdef".repeat(4)).parse().ok();
        shown.pull = PullPolicy::Always;
        assert_eq!(image(Some(&shown)), "nginx:1.27 (sha256:0123456789ab), always pulled");
    }
}
