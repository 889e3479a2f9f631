//! Decides the updates of services that follow the tag of their image.

use crate::error::ApiError;
use crate::image::digest::FoundImage;
use std::sync::Arc;
use std::time::Duration;
use weft_core::admission;
use weft_core::caller::Scope;
use weft_core::images::lookup_and_expiry::Visible;
use weft_core::images::registry_logins;
use weft_core::store::State;
use weft_proto::convert::ConvertError;
use weft_proto::login::Login;
use weft_proto::object::{FOLLOW_TAG_LABEL, ReleaseState, Service, StackRelease};
use weft_proto::spec::{Digest, Image, ImageRef, PullPolicy, ServiceSpec, stack_of};

/// Shortest interval between two checks of a tag.
const MIN_INTERVAL: Duration = Duration::from_secs(5);

/// Longest interval.
const MAX_INTERVAL: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Rejects a label that would have no effect.
pub(crate) fn check_label(spec: &ServiceSpec) -> Result<(), ApiError> {
    let Some(text) = spec.labels.get(FOLLOW_TAG_LABEL) else {
        return Ok(());
    };
    let problem = if interval(spec).is_none() {
        format!("invalid interval {text:?}: expected 5s to 365d, e.g. 5m")
    } else if followable(spec).is_none() {
        "there is no tag to follow: it needs an image without a digest in its name, and a pull \
         policy other than never"
            .to_owned()
    } else {
        return Ok(());
    };
    Err(ConvertError::at(FOLLOW_TAG_LABEL, problem).into())
}

fn interval(spec: &ServiceSpec) -> Option<Duration> {
    let interval = weft_units::duration(spec.labels.get(FOLLOW_TAG_LABEL)?).ok()?;
    (MIN_INTERVAL..=MAX_INTERVAL).contains(&interval).then_some(interval)
}

fn followable(spec: &ServiceSpec) -> Option<&Image> {
    let image = spec.task.image.as_ref()?;
    (image.reference.digest().is_none() && image.pull != PullPolicy::Never).then_some(image)
}

/// Returns the image whose tag a service follows now: not while it is stopped or being updated, or
/// a release of its stack is open.
pub fn following<'a>(state: &State, service: &'a Service) -> Option<(&'a Image, Duration)> {
    let is_updating = service.update.as_ref().is_some_and(|update| !update.state.has_ended())
        || releases(state, service).any(|it| !it.state.has_ended());
    let interval = interval(&service.spec).filter(|_| !service.stopped && !is_updating)?;
    Some((followable(&service.spec)?, interval))
}

/// Where the digest of a tag is looked up. Services with the same source share one check.
#[derive(Debug, PartialEq)]
pub enum Source {
    /// The managers' store has this under the name.
    Pushed(FoundImage),
    /// A registry, which is asked with these logins.
    Registry(ImageRef, Vec<Login>),
}

/// A name means the same as in an update by hand, wherever the service got its current image.
pub fn source(state: &State, service: &Service, image: &Image) -> Source {
    let shared =
        admission::may_use_shared_logins(state, &Scope::Root, Some(service), &image.reference);
    let visible = Visible { stack: stack_of(&service.spec.labels), shared };
    match visible.current(state, &image.reference) {
        Some(pushed) => Source::Pushed((&**pushed).into()),
        None => {
            let logins = registry_logins::of_image(state, service.id, image);
            Source::Registry(image.reference.clone(), logins)
        }
    }
}

/// Checks whether a service runs a digest, has tried it, or was rolled back from it.
pub fn has_seen(service: &Service, digest: &Digest) -> bool {
    let is_rolled_back = service.update.as_ref().is_some_and(|update| update.state.is_rollback());
    let specs =
        [&service.spec].into_iter().chain(service.previous.as_deref().filter(|_| is_rolled_back));
    let tried = service.followed.iter().map(|followed| &followed.digest);
    let mut seen = specs.filter_map(|spec| Some(&spec.task.image.as_ref()?.digest)).chain(tried);
    seen.any(|seen| seen.as_ref() == Some(digest))
}

fn releases<'a>(
    state: &'a State,
    service: &Service,
) -> impl Iterator<Item = &'a Arc<StackRelease>> {
    stack_of(&service.spec.labels).map(|stack| state.releases_of(stack)).into_iter().flatten()
}

/// Checks whether a release that has not succeeded was to give a service this digest.
pub(crate) fn has_failed_with(state: &State, service: &Service, digest: &Digest) -> bool {
    releases(state, service)
        .filter(|it| it.state != ReleaseState::Succeeded)
        .flat_map(|it| &it.services)
        .filter(|step| step.id == service.id)
        .any(|step| {
            step.spec.task.image.as_ref().is_some_and(|it| it.digest.as_ref() == Some(digest))
        })
}
