//! Lists and removes stored images. Pure.

pub mod digest;
pub mod packs;
pub mod push;
pub mod registry_login;

use crate::error::ApiError;
use crate::error_kind::{Classify, ErrorKind};
use crate::image::push::MAX_IMAGES;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_core::caller::Scope;
use weft_core::images::lookup_and_expiry;
use weft_core::store::{State, task_specs};
use weft_core::transaction::Decision;
use weft_proto::command::Change;
use weft_proto::convert::ConvertError;
use weft_proto::object::{ImageOrigin, StoredImage};
use weft_proto::spec::ImageRef;
use weft_proto::time::Timestamp;
use weft_proto::{ImageId, Name, NodeId, wire};

/// Minimum length of the prefix of a digest that selects an image.
const MIN_PREFIX: usize = 4;

/// Describes a rejected request about stored images.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ImageError {
    #[error("cannot push an image as {0}: choose a name like app:1 with --name")]
    Name(ImageRef),
    #[error("the image is built for {0}, and nodes run Linux")]
    NotLinux(String),
    #[error(
        "the cluster stores {MAX_IMAGES} images already: remove some with \"weft image prune\""
    )]
    TooMany,
    #[error("you are limited to stack {0}, and cannot use the images or files of another")]
    OtherStack(Name),
    #[error("the cluster has no image {0:?}: list them with \"weft image ls\"")]
    NotFound(String),
    #[error(
        "this manager lacks the data of image {0}: try again, or push it again if \"weft image ls\" shows it as missing"
    )]
    NoData(ImageRef),
    #[error("{0:?} matches several images: add --stack, or more of the digest")]
    Ambiguous(String),
    #[error(
        "image {image} is used by {users}: remove or update that first, or use --force to free the \
         name now and remove the image when nothing uses it"
    )]
    Used { image: ImageRef, users: String },
}

impl Classify for ImageError {
    fn kind(&self) -> ErrorKind {
        match self {
            ImageError::Name(_) | ImageError::NotLinux(_) | ImageError::Ambiguous(_) => {
                ErrorKind::InvalidArgument
            }
            ImageError::TooMany => ErrorKind::ResourceExhausted,
            ImageError::OtherStack(_) => ErrorKind::PermissionDenied,
            ImageError::NotFound(_) => ErrorKind::NotFound,
            ImageError::Used { .. } | ImageError::NoData(_) => ErrorKind::FailedPrecondition,
        }
    }
}

/// Reads the stack of a request. It defaults to the one that the caller is limited to.
pub(crate) fn stack(scope: &Scope, text: &str) -> Result<Option<Name>, ApiError> {
    let asked = (!text.is_empty()).then(|| text.parse::<Name>()).transpose();
    let asked = asked.map_err(|error| ConvertError::at("stack", error.to_string()))?;
    match scope.only() {
        Some(own) if asked.as_ref().is_some_and(|asked| asked != own) => {
            Err(ImageError::OtherStack(own.clone()).into())
        }
        own => Ok(own.cloned().or(asked)),
    }
}

/// Returns the names of the services that run each image, or would after a rollback.
fn users(state: &State, scope: &Scope) -> BTreeMap<ImageId, BTreeSet<String>> {
    let mut users: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for service in state.services().filter(|service| scope.has(&service.spec.labels)) {
        let images = task_specs(service).filter_map(|spec| spec.image.as_ref());
        for id in images.filter_map(lookup_and_expiry::record_of) {
            users.entry(id).or_default().insert(service.spec.name.to_string());
        }
    }
    let released = state.lasting_releases().flat_map(|release| release.specs());
    for (_, spec) in released.filter(|(_, spec)| scope.has(&spec.labels)) {
        if let Some(id) = spec.task.image.as_ref().and_then(lookup_and_expiry::record_of) {
            users.entry(id).or_default().insert(spec.name.to_string());
        }
    }
    users
}

fn is_visible(scope: &Scope, image: &StoredImage) -> bool {
    scope.only().is_none() || image.stack.as_ref() == scope.only()
}

/// Lists the images in the scope that expire although they have a name.
pub fn surplus_ids(state: &State, scope: &Scope, now: Timestamp) -> Vec<String> {
    let unwanted = lookup_and_expiry::unwanted(state, now).into_iter();
    let named = unwanted.filter(|image| image.is_current() && is_visible(scope, image));
    named.map(|image| image.id.to_string()).collect()
}

/// Lists the images in the scope by name, the newest first. `copies` has their managers.
pub fn listings(
    state: &State,
    scope: &Scope,
    copies: &BTreeMap<String, Vec<NodeId>>,
) -> Vec<wire::ImageListing> {
    let mut images: Vec<_> = state.images().filter(|image| is_visible(scope, image)).collect();
    images.sort_by_key(|image| {
        (&image.name, &image.stack, !image.is_current(), std::cmp::Reverse(image.meta.version))
    });
    let mut users = users(state, scope);
    let listing = |image: &Arc<StoredImage>| wire::ImageListing {
        image: Some((&**image).into()),
        copies: copies.get(image.id.as_str()).map_or(0, Vec::len).try_into().unwrap_or(u32::MAX),
        services: users.remove(&image.id).into_iter().flatten().collect(),
    };
    images.into_iter().map(listing).collect()
}

/// Removes an image. By its name, that includes the earlier ones of that name that are unused.
pub fn remove(
    state: &State,
    scope: &Scope,
    request: &wire::RemoveImageRequest,
    now: Timestamp,
) -> Result<Decision<wire::RemoveImageResponse>, ApiError> {
    let selected = select(state, stack(scope, &request.stack)?.as_ref(), &request.target)?;
    let used = lookup_and_expiry::in_use(state);
    let running = state.images_in_use();
    let (mut changes, mut outcome) = (Vec::new(), wire::RemoveImageResponse::default());
    let has_current = selected.iter().any(|image| image.is_current());
    for image in selected {
        let is_cached = image.origin == ImageOrigin::Cached;
        // Freeing a name is no reason to give up the earlier releases that had it.
        let is_given_up = !running.contains(&image.id) && (image.is_current() || !has_current);
        // Nodes get a cached image from its registry again.
        if !used.contains(&image.id) || request.force && (is_cached || is_given_up) {
            changes.push(Change::remove(image.clone()));
            outcome.removed.push(image.into());
        } else if image.is_current() && request.force {
            changes.push(Change::update(StoredImage { replaced: Some(now), ..image.clone() }));
            outcome.untagged.push(image.into());
        } else if !request.force && (image.is_current() || !has_current) {
            let services = users(state, scope).remove(&image.id).unwrap_or_default();
            let users = match Vec::from_iter(services).as_slice() {
                [] => "tasks that are still stopping".to_owned(),
                services => format!("service {}, or its rollback", services.join(", ")),
            };
            return Err(ImageError::Used { image: image.name.clone(), users }.into());
        }
    }
    Ok(Decision { changes, outcome })
}

/// Finds the images of one name in one stack, or the one with an ID or the prefix of a digest.
fn select<'a>(
    state: &'a State,
    stack: Option<&Name>,
    target: &str,
) -> Result<Vec<&'a StoredImage>, ImageError> {
    let find = |matches: &dyn Fn(&StoredImage) -> bool| -> Vec<&'a StoredImage> {
        let in_stack = |image: &&StoredImage| stack.is_none() || image.stack.as_ref() == stack;
        state.images().map(|image| &**image).filter(in_stack).filter(|it| matches(it)).collect()
    };
    let reference = target.parse::<ImageRef>().ok();
    let name = reference.as_ref().map(ImageRef::short_name);
    let digest = reference.and_then(|reference| reference.digest());
    let mut found = find(&|image| match (&name, &digest) {
        (Some(name), Some(digest)) => {
            image.digest == *digest && image.name.repository() == name.repository()
        }
        (Some(name), None) => image.name.short_name() == *name,
        (None, _) => false,
    });
    // Without a stack, a name means what it does to a service without one.
    if found.iter().any(|image| image.stack.is_none()) {
        found.retain(|image| image.stack.is_none());
    }
    let is_one = if found.is_empty() {
        let prefix = target.trim_start_matches("sha256:");
        let has_prefix = |image: &StoredImage| {
            prefix.len() >= MIN_PREFIX && image.digest.hex().starts_with(prefix)
        };
        found = find(&|image| image.id.as_str() == target || has_prefix(image));
        found.len() == 1
    } else {
        found.array_windows().all(|[a, b]| a.stack == b.stack)
    };
    match found.as_slice() {
        [] => Err(ImageError::NotFound(target.to_owned())),
        _ if is_one => Ok(found),
        _ => Err(ImageError::Ambiguous(target.to_owned())),
    }
}
