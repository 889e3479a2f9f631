//! Tests scenarios as golden scripts (`../scripts/*.script`), and in code where that is simpler.

mod calendar;
mod commands;
mod incremental;
mod large_services;
mod scheduled_runs;
mod script;
mod stopped;
mod world;

use crate::orchestrator::tests::script::check;

macro_rules! scripts {
    ($($name:ident),* $(,)?) => {$(
        #[test]
        fn $name() {
            check(stringify!($name));
        }
    )*

    #[test]
    fn every_script_is_played() {
        assert_eq!(script::names(), [$(stringify!($name)),*]);
    }};
}

scripts!(
    a_broken_update_costs_one_slot_and_pauses,
    a_broken_update_rolls_back_automatically,
    a_changed_plan_cancels_the_replacement,
    a_drain_ends_while_another_task_finds_no_better_place,
    a_drain_without_a_target_node_ends_at_its_deadline,
    a_drained_node_moves_its_tasks_one_at_a_time,
    a_drained_single_replica_runs_elsewhere_before_it_stops,
    a_failing_rollback_pauses,
    a_global_job_is_not_run_again_by_a_node_that_joins,
    a_global_service_follows_its_nodes,
    a_global_service_is_prepared_on_each_node,
    a_job_is_done_once,
    a_job_retries_failures_and_gives_up,
    a_moving_task_serves_until_its_replacement_runs,
    a_new_spec_starts_a_new_run_after_the_old_one_stopped,
    a_new_version_of_a_secret_rolls_out_and_back,
    a_node_that_returns_stops_its_replaced_tasks,
    a_paused_node_keeps_its_tasks,
    a_removed_node_label_moves_its_tasks,
    a_scheduled_global_job_waits_for_no_node_that_is_away,
    a_scheduled_job_is_changed_and_waits_for_its_time,
    a_scheduled_job_runs_again_and_skips_what_it_cannot,
    a_tolerated_failure_does_not_stop_an_update,
    a_waiting_replacement_survives_what_happens_meanwhile,
    a_wrong_tag_stops_no_task,
    an_update_during_an_update_starts_over,
    an_update_ends_though_a_task_finds_no_better_place,
    an_update_rolls_with_delay_and_monitor,
    an_update_that_cannot_be_placed_fails_in_the_end,
    attempts_are_counted_from_the_state,
    missed_schedule_times_cause_one_run,
    retried_replacements_keep_to_the_parallelism,
    scaling_during_an_update_uses_the_new_spec,
    start_first_keeps_all_running,
    start_first_stops_first_for_exclusive_data,
    tasks_are_updated_in_place_if_their_node_fits,
);
