//! Moves, backups and standbys of volumes, while a task writes to them.

mod backups;
mod checkers;
mod commands;
mod compose_judge;
mod containers;
mod engine_upkeep;
mod failover;
mod faults;
mod full_disk;
mod identity;
mod large_sources;
mod ledger;
mod moving_in;
mod nested_volumes;
mod older_state;
mod ownership;
mod refresh;
mod renamed_node;
mod rest_server;
mod rounds;
mod sharing;
mod stack;
mod take_over;
mod targets;
mod uploads;
