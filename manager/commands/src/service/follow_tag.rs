//! Decides the updates of services that follow the tag of their image.

use crate::error::ApiError;
use crate::image::digest::FoundImage;
use crate::{feature_gate, service};
use std::sync::Arc;
use std::time::Duration;
use weft_core::admission;
use weft_core::caller::Scope;
use weft_core::images::lookup_and_expiry::Visible;
use weft_core::images::registry_logins;
use weft_core::store::{State, status_update};
use weft_core::transaction::Decision;
use weft_proto::command::Change;
use weft_proto::convert::ConvertError;
use weft_proto::login::Login;
use weft_proto::object::{FOLLOW_TAG_LABEL, Feature, FollowedTag, Object, Service};
use weft_proto::spec::{Digest, Image, ImageRef, PullPolicy, ServiceSpec, stack_of};
use weft_proto::time::Timestamp;
use weft_proto::{ServiceId, wire};

/// Shortest interval between two checks of a tag.
const MIN_INTERVAL: Duration = Duration::from_secs(5);

/// Longest interval.
const MAX_INTERVAL: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Rejects a label that would have no effect.
pub(crate) fn check_label(state: &State, spec: &ServiceSpec) -> Result<(), ApiError> {
    let Some(text) = spec.labels.get(FOLLOW_TAG_LABEL) else {
        return Ok(());
    };
    feature_gate::check(state, Feature::StoredImages)?;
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

pub fn interval(spec: &ServiceSpec) -> Option<Duration> {
    let interval = weft_units::duration(spec.labels.get(FOLLOW_TAG_LABEL)?).ok()?;
    (MIN_INTERVAL..=MAX_INTERVAL).contains(&interval).then_some(interval)
}

fn followable(spec: &ServiceSpec) -> Option<&Image> {
    let image = spec.task.image.as_ref()?;
    (image.reference.digest().is_none() && image.pull != PullPolicy::Never).then_some(image)
}

/// Returns the image whose tag a service follows now: not while it is stopped or being updated.
pub fn following(service: &Service) -> Option<(&Image, Duration)> {
    let is_updating = service.update.as_ref().is_some_and(|update| !update.state.has_ended());
    let interval = interval(&service.spec).filter(|_| !service.stopped && !is_updating)?;
    Some((followable(&service.spec)?, interval))
}

/// Where the digest of a tag is looked up. Services with the same source share one check.
#[derive(PartialEq)]
pub enum Source {
    /// The managers' store has this under the name.
    Pushed(FoundImage),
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

/// Applies the result of a check of `reference` to a service. The outcome is whether it is updated.
pub fn decide(
    state: &State,
    id: ServiceId,
    reference: &ImageRef,
    found: &Result<FoundImage, String>,
    now: Timestamp,
) -> Decision<bool> {
    let still_follows = |service: &&Arc<Service>| {
        following(service).is_some_and(|(image, _)| image.reference == *reference)
    };
    let Some(old) = state.service(id).filter(still_follows) else {
        return Decision { changes: Vec::new(), outcome: false };
    };
    let before = old.followed.as_deref().cloned().unwrap_or_default();
    let followed = match found.clone().and_then(|found| Ok((update(state, old, &found)?, found))) {
        Ok((Some(changes), _)) => return Decision { changes, outcome: true },
        Ok((None, found)) => FollowedTag { digest: Some(found.digest), ..FollowedTag::default() },
        // Later errors are not written, since their text may differ each time.
        Err(_) if before.failing_since.is_some() => before.clone(),
        Err(error) => FollowedTag { failing_since: Some(now), error, ..before.clone() },
    };
    let changed = (followed != before).then(|| {
        status_update(state, Service { followed: Some(Box::new(followed)), ..Service::clone(old) })
    });
    Decision { changes: Vec::from_iter(changed), outcome: false }
}

/// Returns the changes of an ordinary update to an image; `None` if the service has seen it.
fn update(state: &State, old: &Service, found: &FoundImage) -> Result<Option<Vec<Change>>, String> {
    if has_seen(old, &found.digest) {
        return Ok(None);
    }
    let mut spec = wire::ServiceSpec::from(&old.spec);
    if let Some(image) = spec.task.as_mut().and_then(|task| task.image.as_mut()) {
        (image.digest, image.processors) = (found.digest.to_string(), found.processors.clone());
    }
    let updated = service::update(state, &Scope::Root, old.id.as_str(), 0, &spec);
    let mut changes = updated.map_err(|error| error.to_string())?.changes;
    for change in &mut changes {
        if let Change::Put { object: Object::Service(service), .. } = change {
            let digest = Some(found.digest.clone());
            service.followed = Some(Box::new(FollowedTag { digest, ..FollowedTag::default() }));
        }
    }
    Ok(Some(changes))
}
