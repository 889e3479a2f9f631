//! Updates the services that follow the tag of their image, when that tag moves. Runs on the leader.

use crate::api::control_service::ControlService;
use crate::registries::RegistryError;
use crate::request_context;
use crate::request_context::{Origin, RequestContext};
use futures::{StreamExt, stream};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use weft_commands::error::ApiError;
use weft_commands::image::digest::FoundImage;
use weft_commands::service::follow_tag::{Source, decide, following, has_seen, interval, source};
use weft_commands::{feature_gate, service};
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

/// Interval at which the services are searched for checks that are due.
const TICK: Duration = Duration::from_secs(1);
/// Timeout of one check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of concurrent checks.
const CONCURRENT_CHECKS: usize = 8;

/// A service, and the image whose tag it follows.
type Follower = (Arc<Service>, Image);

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
