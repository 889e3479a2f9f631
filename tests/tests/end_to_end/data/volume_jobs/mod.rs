//! Moves, backups and standbys of volumes, while a task writes to them.

mod backups;
mod checkers;
mod commands;
mod containers;
mod failover;
mod faults;
mod identity;
mod ledger;
mod rest_server;
mod rounds;
mod sharing;
mod stack;
mod targets;
