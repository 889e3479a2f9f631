//! Updates the services that follow the tag of their image, when that tag moves. Runs on the leader.

use crate::api::control_service::ControlService;
use crate::api::error::ApiError;
use crate::api::{FoundImage, RegistryError, feature_gate, service};
use crate::auth::request_context::{Origin, RequestContext, Scope};
use crate::auth::{admission, request_context};
use crate::consensus::propose::retry::Decision;
use crate::images::lookup_and_expiry::Visible;
use crate::images::registry_logins;
use crate::store::{State, status_update};
use futures::{StreamExt, stream};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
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
/// Interval at which the services are searched for checks that are due.
const TICK: Duration = Duration::from_secs(1);
/// Timeout of one check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of concurrent checks.
const CONCURRENT_CHECKS: usize = 8;

/// Rejects a label that would have no effect.
pub(in crate::api) fn check_label(state: &State, spec: &ServiceSpec) -> Result<(), ApiError> {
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

fn interval(spec: &ServiceSpec) -> Option<Duration> {
    let interval = weft_units::duration(spec.labels.get(FOLLOW_TAG_LABEL)?).ok()?;
    (MIN_INTERVAL..=MAX_INTERVAL).contains(&interval).then_some(interval)
}

fn followable(spec: &ServiceSpec) -> Option<&Image> {
    let image = spec.task.image.as_ref()?;
    (image.reference.digest().is_none() && image.pull != PullPolicy::Never).then_some(image)
}

/// Returns the image whose tag a service follows now: not while it is stopped or being updated.
fn following(service: &Service) -> Option<(&Image, Duration)> {
    let is_updating = service.update.as_ref().is_some_and(|update| !update.state.has_ended());
    let interval = interval(&service.spec).filter(|_| !service.stopped && !is_updating)?;
    Some((followable(&service.spec)?, interval))
}

/// A service, and the image whose tag it follows.
type Follower = (Arc<Service>, Image);

/// Where the digest of a tag is looked up. Services with the same source share one check.
#[derive(PartialEq)]
enum Source {
    /// The managers' store has this under the name.
    Pushed(FoundImage),
    Registry(ImageRef, Vec<Login>),
}

/// A name means the same as in an update by hand, wherever the service got its current image.
fn source(state: &State, service: &Service, image: &Image) -> Source {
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
fn has_seen(service: &Service, digest: &Digest) -> bool {
    let is_rolled_back = service.update.as_ref().is_some_and(|update| update.state.is_rollback());
    let specs =
        [&service.spec].into_iter().chain(service.previous.as_deref().filter(|_| is_rolled_back));
    let tried = service.followed.iter().map(|followed| &followed.digest);
    let mut seen = specs.filter_map(|spec| Some(&spec.task.image.as_ref()?.digest)).chain(tried);
    seen.any(|seen| seen.as_ref() == Some(digest))
}

/// Applies the result of a check of `reference` to a service. The outcome is whether it is updated.
fn decide(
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

impl ControlService {
    /// Checks the tags that services follow while this manager is the leader, until `stop`.
    pub async fn follow_tags(self: Arc<Self>, stop: CancellationToken) {
        let mut checked = BTreeMap::new();
        while stop.run_until_cancelled(sleep(TICK)).await.is_some() {
            if self.members.leader() == Some(self.members.this_node()) {
                stop.run_until_cancelled(self.check_tags(&mut checked)).await;
            } else {
                checked.clear();
            }
        }
    }

    /// Checks the tags that are due. `checked` has the time of each service's last check, and a
    /// random part of a tenth of its interval, in thousandths, by which the next one is earlier.
    pub(in crate::api) async fn check_tags(
        &self,
        checked: &mut BTreeMap<ServiceId, (Instant, u32)>,
    ) {
        let view = self.proposer.local_view();
        if view.manager_without(Feature::StoredImages).is_some() {
            return;
        }
        checked.retain(|id, _| view.service(*id).is_some());
        let is_due = |service: &Service, interval: Duration| {
            let last = checked.get(&service.id);
            last.is_none_or(|(at, jitter)| at.elapsed() >= interval - interval / 10_000 * *jitter)
        };
        let followers: Vec<_> =
            view.services().filter_map(|service| Some((service, following(service)?))).collect();
        if !followers.iter().any(|(service, (_, interval))| is_due(service, *interval)) {
            return;
        }
        let mut checks: Vec<(Source, bool, Vec<Follower>)> = Vec::new();
        for (service, (image, interval)) in followers {
            let (source, due) = (source(&view, service, image), is_due(service, interval));
            let follower = (service.clone(), image.clone());
            match checks.iter_mut().find(|(known, ..)| *known == source) {
                Some((_, any_due, all)) => {
                    *any_due |= due;
                    all.push(follower);
                }
                None => checks.push((source, due, vec![follower])),
            }
        }
        checks.retain(|(_, due, _)| *due);
        for (service, _) in checks.iter().flat_map(|(.., followers)| followers) {
            let jitter = u32::try_from(self.bits() % 1000).unwrap_or_default();
            checked.insert(service.id, (Instant::now(), jitter));
        }
        let checks: Vec<_> = checks
            .into_iter()
            .map(|(source, _, followers)| self.check(source, followers))
            .collect();
        stream::iter(checks).buffer_unordered(CONCURRENT_CHECKS).count().await;
    }

    async fn check(&self, source: Source, followers: Vec<Follower>) {
        let found = match source {
            Source::Pushed(found) => Ok(found),
            Source::Registry(reference, logins) => {
                let found = timeout(CHECK_TIMEOUT, self.look_up(&reference, &logins, &followers));
                let silent = || format!("registry {} is not responding", reference.registry());
                found.await.unwrap_or_else(|_| Err(silent()))
            }
        };
        for (service, image) in followers {
            let (reference, name) = (&image.reference, &service.spec.name);
            let decide = |state: &State| decide(state, service.id, reference, &found, self.now());
            let decision = decide(&self.proposer.local_view());
            if decision.changes.is_empty() {
                continue;
            }
            let context = found.as_ref().ok().filter(|_| decision.outcome).map(|found| {
                let summary =
                    format!("updated service {name}: {reference} is now {}", found.digest);
                RequestContext::new(
                    "follow-tag".to_owned(),
                    Origin::Manager,
                    "Control/UpdateService",
                )
                .summarized(summary)
            });
            let commit = self.transact(|state| Ok(decide(state)));
            if let Err(error) = request_context::serve(context, commit).await {
                tracing::warn!(service = %name, %error, "cannot follow the tag");
            }
        }
    }

    /// Asks only for the digest while that is known to all followers: Docker Hub counts each
    /// download of a manifest as a pull.
    async fn look_up(
        &self,
        reference: &ImageRef,
        logins: &[Login],
        followers: &[Follower],
    ) -> Result<FoundImage, String> {
        let why = |(RegistryError::Rejected(why) | RegistryError::NoAnswer(why))| why;
        let registries = self.images.as_ref().ok_or("the leader has no access to registries")?;
        let digest = registries.current_digest(reference, logins).await.map_err(why)?;
        if followers.iter().all(|(service, _)| has_seen(service, &digest)) {
            return Ok(FoundImage { digest, processors: Vec::new() });
        }
        registries.find(reference, logins).await.map_err(why)
    }
}
