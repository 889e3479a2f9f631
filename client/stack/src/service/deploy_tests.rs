use crate::fixture::service;
use weft_proto::wire;

fn spec(deploy: &str) -> wire::ServiceSpec {
    service(&format!("deploy: {deploy}")).unwrap().0
}

fn refusal(keys: &str) -> String {
    service(keys).unwrap_err()
}

#[test]
fn all_four_modes_are_known() {
    for text in ["", "{}", "{mode: replicated}", "{labels: [a=b]}"] {
        assert_eq!(spec(text).replicated.unwrap().replicas, 1, "{text}");
    }
    assert_eq!(spec("{replicas: 0}").replicated.unwrap().replicas, 0);
    assert_eq!(service("scale: 3").unwrap().0.replicated.unwrap().replicas, 3);
    assert!(spec("{mode: global}").global.is_some());
    assert!(spec("{mode: global-job}").global_job.is_some());
    let job = spec("{mode: replicated-job, replicas: 4}");
    assert_eq!(job.replicated_job.unwrap().completions, 4);
    let restart = job.task.unwrap().restart.unwrap();
    assert_eq!(restart.condition(), wire::RestartCondition::OnFailure);
    assert!(refusal("deploy: {mode: global, replicas: 2}").contains("one task on every node"));
    assert!(refusal("deploy: {mode: all}").contains("expected replicated, global"));
}

#[test]
fn restart_applies_without_a_restart_policy() {
    let restart = |keys: &str| service(keys).unwrap().0.task.unwrap().restart;
    let condition = |keys: &str| restart(keys).unwrap().condition();
    assert_eq!(restart(""), None);
    assert_eq!(condition("restart: always"), wire::RestartCondition::Any);
    assert_eq!(condition("restart: unless-stopped"), wire::RestartCondition::Any);
    assert_eq!(condition("restart: no"), wire::RestartCondition::None);
    assert_eq!(condition("restart: \"no\""), wire::RestartCondition::None);
    assert_eq!(restart("restart: on-failure:3").unwrap().max_attempts, 3);
    let both = "restart: always\ndeploy: {restart_policy: {condition: on-failure, delay: 5s, max_attempts: 3, window: 120s}}";
    let policy = restart(both).unwrap();
    assert_eq!(policy.condition(), wire::RestartCondition::OnFailure);
    assert_eq!((policy.delay_ms, policy.max_attempts, policy.window_ms), (5_000, 3, 120_000));
}

#[test]
fn update_config_uses_dockers_defaults() {
    let update = spec("{update_config: {delay: 10s}}").update.unwrap();
    assert_eq!((update.parallelism, update.delay_ms), (1, 10_000));
    assert_eq!(update.failure_action(), wire::FailureAction::Pause);
    let rollback = spec(
        "{rollback_config: {parallelism: 3, failure_action: continue, monitor: 60s, \
         max_failure_ratio: 0.3, order: start-first}}",
    )
    .rollback
    .unwrap();
    assert_eq!((rollback.parallelism, rollback.monitor_ms), (3, Some(60_000)));
    assert_eq!(rollback.max_failure_thousandths, 300);
    assert_eq!(rollback.order(), wire::UpdateOrder::StartFirst);
    assert!(refusal("deploy: {update_config: {max_failure_ratio: 3}}").contains("from 0 to 1"));
}

#[test]
fn resources_and_placement_are_kept() {
    let task = spec(
        "{resources: {limits: {cpus: 0.50, memory: 50M, pids: 7}, reservations: {cpus: '0.25', \
         memory: 20M, generic_resources: [{discrete_resource_spec: {kind: gpu, value: 2}}]}}, \
         placement: {constraints: [node.role == manager, 'node.labels.a.b==c'], \
         max_replicas_per_node: 5, preferences: [{spread: node.labels.az}]}}",
    )
    .task
    .unwrap();
    let limits = task.limits.unwrap();
    assert_eq!((limits.nano_cpus, limits.memory_bytes), (500_000_000, 50 << 20));
    assert_eq!(task.options.unwrap().pids_limit, 7);
    assert_eq!(task.reservations.unwrap().nano_cpus, 250_000_000);
    assert_eq!(
        (task.reserved_generic[0].name.as_str(), task.reserved_generic[0].count),
        ("gpu", 2)
    );
    assert_eq!(task.constraints, ["node.role==manager", "node.labels.a.b==c"]);
    assert_eq!((task.max_per_node, task.preferences[0].key.as_str()), (5, "node.labels.az"));
    let old = service("mem_limit: 1g\ncpus: 2").unwrap().0.task.unwrap().limits.unwrap();
    assert_eq!((old.memory_bytes, old.nano_cpus), (1 << 30, 2_000_000_000));
    let unknown = refusal("deploy:\n  placement:\n    constraints: [node=foo]");
    assert!(unknown.starts_with("1.yml:6:23: invalid constraints"), "{unknown}");
}

#[test]
fn a_misspelled_key_is_rejected_with_a_suggestion() {
    let error = refusal("deploy:\n  replcas: 2");
    assert_eq!(error, "1.yml:5:7: unknown key \"replcas\" in deploy: did you mean replicas?");
}

#[test]
fn a_global_service_ignores_what_spreads_replicas_as_in_swarm() {
    let placement = "{preferences: [{spread: node.labels.zone}], max_replicas_per_node: 1}";
    let (spec, hints) =
        crate::fixture::service(&format!("deploy: {{mode: global, placement: {placement}}}"))
            .unwrap();
    let task = spec.task.unwrap();
    assert_eq!((task.preferences.len(), task.max_per_node, hints.len()), (0, 0, 1));
}

#[test]
fn the_order_is_automatic_unless_the_file_states_one() {
    for (deploy, automatic) in [
        ("{}", [true, true]),
        ("{update_config: {delay: 1s}, rollback_config: {order: stop-first}}", [true, false]),
        ("{update_config: {order: start-first}}", [false, true]),
        ("{update_config: {order: stop-first}}", [false, false]),
    ] {
        let spec = spec(deploy);
        assert_eq!([spec.update, spec.rollback].map(|it| it.unwrap().automatic_order), automatic);
    }
}
