//! Rolls a service back to its previous spec.

use crate::orchestrator::spec_change::with_stored_spec;
use crate::store::State;
use crate::{admission, volumes};
use weft_proto::NetworkId;
use weft_proto::object::{Service, UpdateState, UpdateStatus};
use weft_proto::spec::{EndpointMode, NetworkRef, Port, ServiceSpec};
use weft_proto::time::Timestamp;

/// Returns false if a network was removed.
pub fn is_there(state: &State, network: NetworkId) -> bool {
    let network = state.network(network);
    network.is_some_and(|network| !network.is_removed())
}

/// Says why only a user may take a service back to `previous`: its tasks have run on other data.
pub fn data_obstacle(state: &State, service: &Service, previous: &ServiceSpec) -> Option<String> {
    let change = volumes::writes_left_behind(state, service, previous)?;
    let mut tasks = state.tasks_of_service(service.id);
    tasks
        .any(|task| task.spec.mounts == service.spec.task.mounts && task.may_have_run())
        .then(|| format!("would leave its newest data behind: {change}"))
}

/// Starts an automatic rollback because of `reason`. The allocator assigns addresses and ports that
/// the service does not have any more.
///
/// # Errors
/// The reason, if the previous spec cannot be restored.
pub(super) fn automatic(
    state: &State,
    service: &Service,
    reason: &str,
    now: Timestamp,
) -> Result<Service, String> {
    let restart_from = service.restart_from();
    let before_restart = restart_from.map(|count| service.spec.with_force_update(count));
    let previous =
        before_restart.as_ref().or(service.fallback_spec()).ok_or("there is no previous spec")?;
    let spec = admission::automatic_rollback(state, service, service.spec.restored(previous))
        .map_err(|refusal| {
            let what = refusal.subject();
            let what = what.trim_end_matches(',');
            format!("the previous spec has {what}, which only an admin can give back to its stack")
        })?
        .into_spec();
    if let Some(gone) = spec.task.networks.iter().find(|attachment| !is_there(state, attachment.id))
    {
        return Err(format!("network {} of the previous spec is gone", gone.id));
    }
    let gone = spec.task.files.iter().find(|file| {
        let secret_or_config = state.secret_or_config(file.secret_or_config);
        secret_or_config
            .is_none_or(|secret_or_config| !secret_or_config.versions.contains_key(&file.version))
    });
    if let Some(gone) = gone {
        return Err(format!("{} {} of the previous spec is gone", gone.kind, gone.name));
    }
    if let Some(obstacle) = data_obstacle(state, service, &spec) {
        return Err(format!("it {obstacle}"));
    }
    let mut vips = service.vips.clone();
    let by_vip = spec.endpoint_mode == EndpointMode::Vip;
    vips.retain(|id, vip| {
        let fits = |net: &NetworkRef| {
            net.id == *id && net.address.is_none_or(|requested| requested == *vip)
        };
        by_vip && spec.task.networks.iter().any(fits)
    });
    let kept = |wanted: &Port| {
        let fits = |has: &&Port| {
            (has.protocol, has.target) == (wanted.protocol, wanted.target)
                && (wanted.published.is_none() || wanted.published == has.published)
        };
        let has = service.ports.iter().find(fits)?;
        Some(Port { address: wanted.address, ..*has })
    };
    Ok(Service {
        ports: spec.ports.iter().filter_map(kept).collect(),
        vips,
        // A failed spec is no target for a rollback.
        previous: restart_from.and(service.previous.clone()),
        update: Some(UpdateStatus {
            state: UpdateState::RollingBack,
            started: now,
            ended: None,
            message: reason.to_owned(),
            restart_from,
            automatic: true,
            forced: false,
            shortage: service.update.as_ref().map_or(0, |failed| failed.shortage),
            superseded: false,
        }),
        ..with_stored_spec(service.clone(), spec)
    })
}
