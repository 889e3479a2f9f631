//! Resolves the digest of an image when a service is written, so that all nodes run the same image,
//! and a rollback returns to the old one. An image that was pushed to the managers comes first.

use crate::api::control_service::ControlService;
use crate::registries::RegistryError;
use weft_commands::image::digest::unresolved;
use weft_commands::image::registry_login;
use weft_core::admission;
use weft_core::caller::Scope;
use weft_core::images::lookup_and_expiry::Visible;
use weft_core::images::registry_logins;
use weft_core::store::State;
use weft_proto::login::{Login, LoginOwner, LoginScope};
use weft_proto::object::Data;
use weft_proto::spec::{ImageRef, STACK_LABEL, stack_of};
use weft_proto::wire;

impl ControlService {
    /// Pins the image in a service's spec to its digest, if that can be resolved. Returns a warning
    /// if the registry responded that it will not provide the image. That is no reason to reject
    /// the spec: the image may be pushed later, or exist on the nodes.
    ///
    /// If the service `target` already runs this image without a digest, it stays unpinned unless
    /// the caller asks to resolve it `again`: otherwise any update would restart all tasks. `sent`
    /// is the login that came with the request.
    pub(in crate::api) async fn pin_image(
        &self,
        scope: &Scope,
        spec: &mut wire::ServiceSpec,
        target: Option<&str>,
        again: bool,
        sent: Option<&Data>,
    ) -> Option<String> {
        let (_, reference) = unresolved(spec)?;
        let view = self.view().await.ok()?;
        let old = registry_login::predecessor(&view, scope, target, spec);
        let before = old.as_ref().and_then(|old| old.spec.task.image.as_ref());
        let (image, _) = unresolved(spec)?;
        // The previous image's architectures say nothing about this one. Others were asked for.
        if before.is_some_and(|before| before.processors == image.processors) {
            image.processors.clear();
        }
        let force_update = spec.task.as_ref().map_or(0, |task| task.force_update);
        let keeps_image = old.as_ref().filter(|_| target.is_some() && !again).is_some_and(|old| {
            let (task, image) = (&old.spec.task, old.spec.task.image.as_ref());
            // Tasks that are replaced anyway can use the current digest.
            task.force_update == force_update
                && image.is_some_and(|old| old.digest.is_none() && old.reference == reference)
        });
        if keeps_image {
            return None;
        }
        let may_share = admission::may_use_shared_logins(&view, scope, old.as_deref(), &reference);
        let labels = spec.labels.iter().map(|it| (it.key.clone(), it.value.clone())).collect();
        let stack = scope.only().map_or_else(|| stack_of(&labels), |own| Some(own.as_str()));
        if let Some(pushed) = (Visible { stack, shared: may_share }).current(&view, &reference) {
            let (image, _) = unresolved(spec)?;
            (image.digest, image.processors) =
                (pushed.digest.to_string(), pushed.processors.clone());
            return None;
        }
        let own =
            sent.cloned().or_else(|| registry_login::kept(&view, scope, old.as_ref()?, &reference));
        let own = own.map(|data| Login { owner: LoginOwner::Service, data });
        let mut logins = Vec::from_iter(own);
        if may_share {
            logins.extend(registry_logins::shared(&view, &reference));
        }
        let response = self.images.as_ref()?.find(&reference, &logins);
        match self.registry_timeouts.wait(reference.registry(), response).await {
            Some(Ok(found)) => {
                let (image, _) = unresolved(spec)?;
                image.digest = found.digest.to_string();
                if image.processors.is_empty() {
                    image.processors = found.processors;
                }
                None
            }
            _ if let Some(warning) = pushed_for_others(&view, scope, &reference) => Some(warning),
            Some(Err(RegistryError::Rejected(why))) if !may_share => Some(format!(
                "{why}; an image that the user of a stack chooses is pulled with no login but the \
                 service's own: add --with-registry-auth, or ask an admin for \"weft user update \
                 USER --allow image={}\"",
                LoginScope::of_image(&reference)
            )),
            Some(Err(RegistryError::Rejected(why))) => {
                Some(format!("{why}; until then, tasks start only on nodes that have the image"))
            }
            Some(Err(RegistryError::NoAnswer(_))) | None => None,
        }
    }
}

/// Explains why a service does not get the pushed image of this name, if the caller may know of one.
fn pushed_for_others(state: &State, scope: &Scope, reference: &ImageRef) -> Option<String> {
    let name = reference.short_name();
    let mut named = state.images().filter(|image| image.is_current() && image.name == name);
    let image = named.find(|image| scope.only().is_none() || image.stack.is_none())?;
    Some(match &image.stack {
        Some(stack) => format!(
            "image {reference} was pushed only for the services of stack {stack}: push it without \
             --stack, or give the service the label {STACK_LABEL}={stack}"
        ),
        None => format!(
            "image {reference} was pushed for the whole cluster, which the users of a stack need \
             permission for: \"weft user update USER --allow image={}\"",
            LoginScope::of_image(reference)
        ),
    })
}
