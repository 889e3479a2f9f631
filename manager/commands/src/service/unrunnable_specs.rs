//! Rejects settings with which no task can ever run. Settings that an earlier release accepted are
//! tolerated until they are changed.

use crate::error::ApiError;
use weft_core::allocator::{service_demand, shortage};
use weft_core::shared_network;
use weft_core::store::State;
use weft_proto::convert::ConvertError;
use weft_proto::object::STANDBY_LABEL;
use weft_proto::spec::{Constraint, InfeasibleError, ServiceSpec, SharedNetworkError};

/// Checks the settings in which `spec` differs from the service's previous spec.
pub(crate) fn check(
    state: &State,
    old: Option<&ServiceSpec>,
    spec: &ServiceSpec,
) -> Result<(), ApiError> {
    spec.check_feasible(old)?;
    check_standby(old, spec)?;
    check_joiner(state, old, spec).map_err(InfeasibleError::from)?;
    if spec.task.options.host_network
        && spec.labels.keys().any(|it| weft_routes::is_route_label(it))
    {
        return Err(InfeasibleError::HostAndPorts("the labels with HTTP routes").into());
    }
    let known =
        |constraint: &&Constraint| old.is_some_and(|old| old.task.constraints.contains(constraint));
    let mut new = spec.task.constraints.iter().filter(|c| !known(c));
    if let Some(odd) = new.find(|constraint| is_likely_typo(state, constraint)) {
        return Err(InfeasibleError::Constraint(odd.clone()).into());
    }
    let asks = |spec: &ServiceSpec| (spec.mode, spec.task.networks.clone());
    if old.map(asks) != Some(asks(spec)) {
        let mut networks = spec.task.networks.iter().filter_map(|net| state.network(net.id));
        let short = networks.find_map(|net| shortage(state, net, service_demand(state, spec)));
        if let Some(short) = short {
            return Err(ApiError::Addresses(Box::new(short)));
        }
    }
    Ok(())
}

/// Refuses the interval of a volume's standby on a service, where it would only withhold the ports.
fn check_standby(old: Option<&ServiceSpec>, spec: &ServiceSpec) -> Result<(), ConvertError> {
    let Some(value) = spec.labels.get(STANDBY_LABEL) else { return Ok(()) };
    let is_new = old.is_none_or(|old| old.labels.get(STANDBY_LABEL) != Some(value));
    if is_new && weft_units::duration(value).is_ok() {
        let problem = "a service has no standby: put this label on its volume";
        return Err(ConvertError::at(STANDBY_LABEL, problem));
    }
    Ok(())
}

/// Checks a service that uses the network of another one. If that is removed later, its tasks wait.
fn check_joiner(
    state: &State,
    old: Option<&ServiceSpec>,
    spec: &ServiceSpec,
) -> Result<(), SharedNetworkError> {
    let Some(named) = &spec.task.options.network_owner else { return Ok(()) };
    let owner = named.service.clone();
    if spec.labels.keys().any(|it| weft_routes::is_route_label(it)) {
        return Err(SharedNetworkError::OfOwner { owner, setting: "HTTP routes" });
    }
    let is_new = old.is_none_or(|old| old.task.options.network_owner.as_ref() != Some(named));
    let found = shared_network::owner(state, spec);
    if is_new && !found.is_some_and(|it| it.spec.task.options.shares_network) {
        return Err(SharedNetworkError::NoOwner(owner));
    }
    Ok(())
}

/// Returns true if the constraint requires a label that no node has and that looks like a typo.
fn is_likely_typo(state: &State, constraint: &Constraint) -> bool {
    let label = constraint.key.strip_prefix("node.labels.");
    label.is_some_and(|label| {
        let has = |label: &str| state.nodes().any(|n| n.spec.labels.contains_key(label));
        label.contains(|c: char| c.is_whitespace() || c.is_control()) && !has(label)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::*;
    use weft_proto::spec::{Mode, NetworkRef};

    fn net() -> NetworkRef {
        NetworkRef { id: network_id(1), aliases: Vec::new(), address: None }
    }

    fn refused(old: Option<&ServiceSpec>, change: impl FnOnce(&mut ServiceSpec)) -> String {
        let mut chosen = network(1);
        chosen.spec.subnet = Some(chosen.subnet);
        let state = state(vec![cluster().into(), node(1).into(), chosen.into()]);
        let mut spec = old.cloned().unwrap_or(service(1, 1).spec);
        change(&mut spec);
        check(&state, old, &spec).map_or_else(|error| error.to_string(), |()| String::new())
    }

    #[test]
    fn the_interval_of_a_standby_is_refused_on_a_service() {
        let labeled = |value: &str| {
            refused(None, |spec| {
                spec.labels.insert(STANDBY_LABEL.to_owned(), value.to_owned());
            })
        };
        assert!(labeled("5m").contains("put this label on its volume"));
        assert_eq!(labeled("true"), "");
    }

    #[test]
    fn infeasible_settings_are_rejected() {
        let memory = refused(None, |spec| spec.task.limits.memory_bytes = 512);
        assert!(memory.starts_with("invalid memory limit 512 bytes"), "{memory}");
        let cpu = refused(None, |spec| spec.task.reservations.nano_cpus = 100_000);
        assert!(cpu.starts_with("invalid CPU reservation 0.0001: "), "{cpu}");
        let least = refused(None, |spec| {
            spec.task.limits.memory_bytes = 4 << 20;
            spec.task.limits.nano_cpus = 1_000_000;
        });
        assert_eq!(least, "");
        let job = refused(None, |spec| {
            spec.mode = Mode::GlobalJob;
            spec.task.restart = weft_proto::defaults::JOB_RESTART;
            spec.schedule = Some("30 4 * * * *".parse().unwrap());
        });
        assert!(job.contains("expected five fields"), "{job}");
        let odd = "node.labels.a b==c".parse().unwrap();
        let blank = refused(None, |spec| spec.task.constraints = vec![odd]);
        assert!(blank.contains("invalid constraint node.labels.a b==c"), "{blank}");
    }

    #[test]
    fn a_task_in_its_nodes_network_has_no_other_and_publishes_nothing() {
        let host = |change: fn(&mut ServiceSpec)| {
            refused(None, |spec| {
                spec.task.options.host_network = true;
                change(spec);
            })
        };
        assert_eq!(host(|_| {}), "");
        let both = host(|spec| spec.task.networks = vec![net()]);
        assert!(both.contains("is on no other network"), "{both}");
        let label = |spec: &mut ServiceSpec| {
            let host = ("weft.http.host".to_owned(), "a.example.com".to_owned());
            spec.labels.extend([host]);
        };
        assert!(host(label).contains("remove the labels"));
    }

    #[test]
    fn settings_accepted_by_an_earlier_release_do_not_block_other_changes() {
        let mut old = service(1, 1).spec;
        old.task.limits.memory_bytes = 512;
        old.task.constraints = vec!["node.labels.a b==c".parse().unwrap()];
        assert_eq!(refused(Some(&old), |spec| spec.task.env.push("A=1".to_owned())), "");
        assert_ne!(refused(Some(&old), |spec| spec.task.limits.memory_bytes = 511), "");
    }

    #[test]
    fn more_tasks_than_addresses_are_rejected() {
        let requested = |replicas| {
            refused(None, |spec| {
                spec.mode = Mode::Replicated { replicas };
                spec.task.networks = vec![net()];
            })
        };
        assert_eq!(requested(252), "");
        let many = requested(253);
        assert!(many.contains("net1 has 253 addresses") && many.contains("needs 254"), "{many}");
        assert!(many.contains("weft network update --subnet-add CIDR net1"), "{many}");
    }
}
