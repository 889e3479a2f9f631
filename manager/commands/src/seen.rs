//! Refuses a change if its object no longer has the version that the caller has seen.

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use crate::release::history::History;
use crate::release::requests;
use crate::{lookup, problem, volume};
use std::sync::Arc;
use weft_core::caller::Scope;
use weft_core::problems::{Timeline, mute_in_force};
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::spec::SecretOrConfigKind::{Config, Secret};
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::seen_version::Object;

/// What a caller has seen, and what it takes to look at that again.
#[derive(Clone, Debug)]
pub struct Seen {
    /// The object and its version.
    pub version: wire::SeenVersion,
    /// The caller.
    pub scope: Scope,
    /// The problems, if the manager knows them.
    pub timeline: Option<Arc<Timeline>>,
    /// The time of the request.
    pub now: Timestamp,
}

impl Seen {
    /// Passes on what was `decided` on a state, if the object has that version there. A decision that
    /// changes nothing always passes: it overwrites nothing, and may be the retry of one that did.
    ///
    /// # Errors
    /// The object has another version, or the decision has failed.
    pub fn check<T>(
        &self,
        state: &State,
        decided: Result<Decision<T>, ApiError>,
    ) -> Result<Decision<T>, ApiError> {
        let changes_nothing = decided.as_ref().is_ok_and(|it| it.changes.is_empty());
        if changes_nothing || self.version_in(state).as_ref() == Some(&self.version.version) {
            return decided;
        }
        let message = "the object was changed meanwhile: inspect it again and repeat the change";
        Err(ErrorKind::NotAsSeen.with(message.to_owned()).into())
    }

    /// Returns `None` if the object is gone, or is none of the caller's.
    fn version_in(&self, state: &State) -> Option<String> {
        let scope = &self.scope;
        let newest_data = |kind, target: &str| {
            let found = lookup::secret_or_config(state, scope, kind, target).ok()?;
            Some(found.current().to_string())
        };
        match self.version.object.as_ref()? {
            Object::Service(id) => {
                let service = lookup::service(state, scope, id).ok()?;
                Some(service.spec_version.unwrap_or(service.meta.version).to_string())
            }
            Object::Node(id) => {
                let node = state.node(id.parse().ok()?).filter(|_| scope.only().is_none())?;
                Some(node.spec_version.unwrap_or(node.meta.version).to_string())
            }
            Object::Secret(target) => newest_data(Secret, target),
            Object::Config(target) => newest_data(Config, target),
            Object::Stack(name) => {
                let history = History::of(state, &requests::stack(name, scope).ok()?, self.now);
                Some(history.releases.last().map_or(0, |newest| newest.number).to_string())
            }
            Object::Volume(target) => {
                let listed = volume::list_all(state, scope, "").ok()?;
                Some(weft_proto::seen::volume(listed, target).1)
            }
            Object::MuteOfProblem(key) => {
                Some(self.muted_until(state, key).map_or(0, |until| until.as_millis()).to_string())
            }
        }
    }

    fn muted_until(&self, state: &State, key: &str) -> Option<Timestamp> {
        let timeline =
            self.timeline.as_deref().filter(|it| problem::may_mute(it, &self.scope, key))?;
        let (problem, _) = timeline.listed().find(|(problem, _)| problem.key == key)?;
        mute_in_force(state, problem, timeline, self.now).map(|mute| mute.until)
    }
}
