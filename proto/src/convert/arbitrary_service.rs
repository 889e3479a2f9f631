//! Generates arbitrary services and task specs for property tests.

use crate::convert::arbitrary::{
    at, dns_name, generic, ip, labels, meta, millis, name, network_id, protocol, resources,
    secret_or_config_id, secret_or_config_kind, secret_or_config_name, service_id, text,
};
use crate::convert::arbitrary_container::{container_options, image, mounts};
use crate::convert::{MAX_REPLICAS, MAX_STOP_GRACE};
use crate::object::{
    JobRun, RoutesChange, RunRecord, RunResult, RunTrigger, Service, UpdateState, UpdateStatus,
};
use crate::spec::{
    Constraint, Delivery, EndpointMode, FailureAction, FileRef, HealthCheck, HostPort, Hostname,
    Image, Mode, NetworkRef, Port, Prefer, Ratio, RestartCondition, RestartPolicy, Runtime,
    SecretOrConfigKind, ServiceSpec, SpreadPreference, TaskSpec, UpdateConfig, UpdateOrder,
    VipScheduler,
};
use ipnet::IpNet;
use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use std::num::NonZeroU32;
use std::time::Duration;

fn hostname() -> impl Strategy<Value = Hostname> {
    let template = Just("{{.Node.Hostname}}-{{.Task.Slot}}".to_owned());
    prop_oneof![name().prop_map(|name| name.to_string()), template]
        .prop_map(|text| text.parse().unwrap())
}

fn files() -> impl Strategy<Value = Vec<FileRef>> {
    let what =
        (secret_or_config_kind(), secret_or_config_id(), secret_or_config_name(), any::<u64>());
    let owner = (any::<u32>(), any::<u32>(), 0..=0o777u32);
    let variable = (secret_or_config_id(), secret_or_config_name(), any::<u64>()).prop_map(
        |(secret_or_config, name, version)| FileRef {
            kind: SecretOrConfigKind::Secret,
            secret_or_config,
            name,
            version,
            target: String::new(),
            uid: 0,
            gid: 0,
            mode: 0,
            delivery: Delivery::Variable,
        },
    );
    let files = btree_map("/[a-z]{1,4}(/[a-z]{1,4})?", (what, owner), 0..3);
    (files, option::of(variable), any::<bool>()).prop_map(|(files, variable, has_variables)| {
        let file = |(target, (what, owner)): (String, ((SecretOrConfigKind, _, _, _), _))| {
            let ((kind, secret_or_config, name, version), (uid, gid, mode)) = (what, owner);
            let delivery = if has_variables && kind == SecretOrConfigKind::Secret {
                Delivery::FileWithVariables
            } else {
                Delivery::File
            };
            FileRef { kind, secret_or_config, name, version, target, uid, gid, mode, delivery }
        };
        let mut files: Vec<FileRef> = files.into_iter().map(file).collect();
        let inside = |inner: &str, outer: &str| inner.starts_with(&format!("{outer}/"));
        let all = files.clone();
        files.retain(|file| !all.iter().any(|other| inside(&file.target, &other.target)));
        files.extend(variable);
        files
    })
}

fn restart() -> impl Strategy<Value = RestartPolicy> {
    let condition =
        select(vec![RestartCondition::None, RestartCondition::OnFailure, RestartCondition::Any]);
    (condition, millis(), any::<u32>(), millis()).prop_map(
        |(condition, delay, max_attempts, window)| RestartPolicy {
            condition,
            delay,
            max_attempts,
            window,
        },
    )
}

fn networks() -> impl Strategy<Value = Vec<NetworkRef>> {
    let more = (vec(dns_name(), 0..3), option::of(ip()));
    btree_map(network_id(), more, 0..3).prop_map(|networks| {
        networks
            .into_iter()
            .map(|(id, (aliases, address))| NetworkRef { id, aliases, address })
            .collect()
    })
}

fn constraint() -> impl Strategy<Value = Constraint> {
    let key = select(vec!["node.id", "node.role", "node.labels.disk"]);
    let values = vec("[a-z0-9]{1,8}", 1..3);
    (key, any::<bool>(), values).prop_map(|(key, equal, values)| Constraint {
        key: key.to_owned(),
        equal,
        values,
    })
}

fn preference() -> impl Strategy<Value = SpreadPreference> {
    select(vec!["node.labels.zone", "node.labels.rack", "node.hostname"])
        .prop_map(|key| SpreadPreference { key: key.to_owned() })
}

// Boxed like the other large strategies, because a test has only 2 MiB of stack.
pub(super) fn task_spec() -> impl Strategy<Value = TaskSpec> {
    let grace = 0..=u64::try_from(MAX_STOP_GRACE.as_millis()).unwrap();
    let run = (
        vec("\\PC{1,8}", 1..4),
        vec("[A-Z]{1,4}=\\PC{0,8}", 0..3),
        option::of("/[a-z/]{0,8}"),
        option::of("[a-z]{1,8}"),
        option::of(hostname()),
        (files(), labels()),
    );
    let place = (
        resources(),
        resources(),
        vec(constraint(), 0..3),
        networks(),
        vec(preference(), 0..3),
        any::<u32>().prop_map(NonZeroU32::new),
        generic(),
    );
    let end = (restart(), select(vec!["SIGTERM", "SIGINT", "SIGUSR2"]), grace, any::<u64>());
    let introduced = btree_set(1..=u16::MAX, 0..3);
    let inside = (mounts(), container_options());
    let here = (host_ports(), option::of(health()), introduced, inside);
    (run, place, end, here)
        .prop_map(|(run, place, end, here)| TaskSpec {
            host_ports: here.0,
            health: here.1,
            proxy_protocol: here.2,
            image: None,
            mounts: here.3.0,
            options: here.3.1,
            runtime: Runtime::Process,
            command: run.0,
            env: run.1,
            working_dir: run.2,
            user: run.3,
            hostname: run.4,
            files: run.5.0,
            template_labels: run.5.1,
            limits: place.0,
            reservations: place.1,
            constraints: place.2,
            networks: place.3,
            preferences: place.4,
            max_per_node: place.5,
            reserved_generic: place.6,
            restart: end.0,
            stop_signal: Some(end.1.to_owned()),
            stop_grace: Duration::from_millis(end.2),
            force_update: end.3,
        })
        .prop_flat_map(|spec| (Just(spec), option::of(image()), 0..3_u8))
        .prop_map(|(spec, image, own)| match image {
            None => spec,
            Some(image) => with_image(spec, image, own),
        })
        .boxed()
}

/// Runs `image`. If `own` is 0, settings that an image can provide are left unset.
fn with_image(mut spec: TaskSpec, image: Image, own: u8) -> TaskSpec {
    spec.runtime = Runtime::Container;
    spec.image = Some(image);
    match own {
        0 => {
            spec.command = Vec::new();
            spec.stop_signal = None;
            if let Some(check) = &mut spec.health {
                check.command = Vec::new();
            }
        }
        1 => spec.health = Some(HealthCheck::off()),
        _ => {}
    }
    spec
}

fn host_ports() -> impl Strategy<Value = Vec<HostPort>> {
    let to = (1..=u16::MAX, answered_at());
    btree_map((protocol(), 1..=u16::MAX), to, 0..3).prop_map(|ports| {
        let port = |((protocol, published), (target, address))| HostPort {
            protocol,
            target,
            published,
            address,
        };
        ports.into_iter().map(port).collect()
    })
}

fn answered_at() -> impl Strategy<Value = Option<IpNet>> {
    let texts = ["127.0.0.1/32", "192.168.56.0/24", "fd00::/64", "::1/128"];
    option::of(select(texts.map(|text| text.parse().unwrap()).to_vec()))
}

fn health() -> impl Strategy<Value = HealthCheck> {
    let time = || (100..=86_400_000_u64).prop_map(Duration::from_millis);
    let command = vec("[a-z]{1,6}", 1..3);
    let start = prop_oneof![Just(Duration::ZERO), time()];
    (command, time(), time(), 1..=u32::MAX, start).prop_map(
        |(command, interval, timeout, retries, start_period)| HealthCheck {
            start_interval: (interval > timeout).then_some(timeout),
            command,
            interval,
            timeout,
            retries: NonZeroU32::new(retries).unwrap(),
            start_period,
        },
    )
}

fn ports() -> impl Strategy<Value = Vec<Port>> {
    let to = (1..=u16::MAX, answered_at());
    let chosen = btree_map((protocol(), 1..=u16::MAX), to, 0..3);
    let free = vec((protocol(), 1..=u16::MAX), 0..2);
    (chosen, free).prop_map(|(chosen, free)| {
        let chosen = chosen.into_iter().map(|((protocol, published), (target, address))| Port {
            protocol,
            target,
            published: Some(published),
            address,
        });
        let free = free.into_iter().map(|(protocol, target)| Port {
            protocol,
            target,
            published: None,
            address: None,
        });
        chosen.chain(free).collect()
    })
}

fn update_config(actions: Vec<FailureAction>) -> impl Strategy<Value = UpdateConfig> {
    let order = select(vec![UpdateOrder::StopFirst, UpdateOrder::StartFirst]);
    let ratio = (0..=1000u32).prop_map(|number| Ratio::from_thousandths(number).unwrap());
    let failure = (millis(), select(actions), ratio);
    (any::<u32>(), millis(), order, failure).prop_map(|(parallelism, delay, order, failure)| {
        UpdateConfig {
            parallelism,
            delay,
            order,
            automatic_order: parallelism % 2 == 1,
            monitor: failure.0,
            failure_action: failure.1,
            max_failure_ratio: failure.2,
        }
    })
}

fn mode() -> impl Strategy<Value = Mode> {
    let slots = 0..=MAX_REPLICAS;
    prop_oneof![
        slots.clone().prop_map(|replicas| Mode::Replicated { replicas }),
        Just(Mode::Global),
        (slots, any::<u32>()).prop_map(|(completions, max_concurrent)| Mode::ReplicatedJob {
            completions,
            max_concurrent,
        }),
        Just(Mode::GlobalJob),
    ]
}

pub(crate) fn service_spec() -> impl Strategy<Value = ServiceSpec> {
    let stopping = vec![FailureAction::Pause, FailureAction::Continue];
    let all = [stopping.clone(), vec![FailureAction::Rollback]].concat();
    let rolls = (update_config(all), update_config(stopping));
    let schedulers = vec![VipScheduler::Rr, VipScheduler::Wrr, VipScheduler::Lc, VipScheduler::Sh];
    let modes = select(vec![EndpointMode::Vip, EndpointMode::Dnsrr]);
    let prefer = select(vec![Prefer::None, Prefer::Node, Prefer::Label("zone".to_owned())]);
    let endpoint_mode = (modes, select(schedulers), prefer);
    let schedule = option::of(select(vec!["* * * * *", "@daily", "30 4 * * MON"]));
    let runs = (mode(), schedule);
    (name(), labels(), task_spec(), runs, rolls, endpoint_mode, ports())
        .prop_map(
            |(
                name,
                labels,
                task,
                (mode, schedule),
                (update, rollback),
                (endpoint_mode, vip_scheduler, prefer),
                ports,
            )| {
                ServiceSpec {
                    name,
                    labels,
                    task: task.into(),
                    mode,
                    update,
                    rollback,
                    schedule: schedule.filter(|_| mode.is_job()).map(|text| text.parse().unwrap()),
                    endpoint_mode,
                    vip_scheduler,
                    prefer,
                    ports,
                }
            },
        )
        .boxed()
}

fn update_status() -> impl Strategy<Value = UpdateStatus> {
    let state = select(vec![
        UpdateState::Updating,
        UpdateState::Paused,
        UpdateState::Completed,
        UpdateState::RollingBack,
        UpdateState::RollbackPaused,
        UpdateState::RollbackCompleted,
    ]);
    (state, at(), option::of(at()), text()).prop_map(|(state, started, ended, message)| {
        UpdateStatus {
            state,
            started,
            ended,
            message,
            restart_from: None,
            automatic: state.is_rollback(),
            forced: !state.is_rollback(),
            shortage: 1,
            superseded: ended.is_some(),
        }
    })
}

fn run_record(run: JobRun) -> RunRecord {
    let record = RunRecord::new(run.iteration, RunTrigger::Schedule, run.started);
    if !run.closed {
        return record;
    }
    RunRecord {
        trigger: RunTrigger::Manual,
        ended: run.scheduled,
        attempts: 3,
        result: RunResult::TimedOut,
        exit_code: Some(-1),
        reason: "too slow".to_owned(),
        tasks: vec![crate::TaskId::from_entropy(run.iteration.into())],
        skipped: 2,
        last_skipped: run.skipped,
        ..record
    }
}

pub(super) fn service() -> impl Strategy<Value = Service> {
    let vips = btree_map(network_id(), ip(), 0..3);
    let times = (at(), option::of(at()), option::of(at()));
    let run = (any::<u64>(), times, any::<bool>()).prop_map(|(iteration, times, closed)| JobRun {
        iteration,
        started: times.0,
        skipped: times.1,
        closed,
        scheduled: times.2,
    });
    let routes = (1..u64::MAX, any::<bool>()).prop_map(|(revision, stored)| {
        if stored { RoutesChange::Stored(revision) } else { RoutesChange::Checked(revision) }
    });
    let history = (
        option::of(service_spec().prop_map(Box::new)),
        option::of(update_status()),
        option::of(run),
        option::of(routes),
    );
    let history = (history, any::<bool>());
    (meta(), service_id(), service_spec(), vips, ports(), history)
        .prop_map(|(meta, id, spec, vips, ports, ((previous, update, run, routes), stopped))| {
            let spec_version = Some(meta.version / 2).filter(|version| version % 2 == 1);
            let docker = spec_version.map(|_| crate::object::DockerRequest {
                json: "{}".to_owned(),
                previous_json: "[]".to_owned(),
                replaced: previous.as_deref().cloned(),
            });
            Service {
                docker: docker.map(Into::into),
                meta,
                id,
                spec,
                vips,
                ports,
                previous,
                update,
                run,
                runs: run.into_iter().map(run_record).collect(),
                routes,
                stopped,
                spec_version,
                generation: Default::default(),
                dump_authors: stopped
                    .then(|| ("key".to_owned(), crate::object::Author::Root))
                    .into_iter()
                    .collect(),
                followed: stopped.then(|| {
                    Box::new(crate::object::FollowedTag {
                        digest: Some(crate::spec::Digest::of(b"tried")),
                        failing_since: Some(meta.updated_at),
                        error: "timeout".to_owned(),
                    })
                }),
            }
        })
        .boxed()
}
