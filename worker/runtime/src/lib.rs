//! Runs the tasks of a node: as isolated processes, or in containers if they have an image.
//!
//! Both kinds implement [`Runtime`], and [`Runtimes`] dispatches between them. [`TaskAccess`] adds
//! exec and file copies. Tasks outlive the daemon: after a restart it adopts those that are still
//! running, without restarting any.
//!
//! [`ProcessRuntime`] works like a container runtime with shims. A task has its own root file
//! system (an overlay over the host's), PID, mount, UTS and IPC namespaces, a network namespace
//! passed in by the caller, a cgroup with its limits, and log files. Each task is supervised by a
//! small [`shim`] process, which records its state in the task's directory.
//!
//! ```text
//! daemon --spawn--> shim --spawn in new namespaces--> task-init (PID 1) --exec--> the command
//!        <--pidfd--      <--pipes: output--------------------------------------------
//!        <--exit.json, log.N--
//! ```
//!
//! Tasks with an image run in Docker or Podman; see [`engine`].
//!
//! This crate knows about task IDs and Linux, but nothing else about clusters.
#![forbid(unsafe_code)]

pub mod access;
mod async_fd;
mod attached;
mod byte_source;
pub mod cgroup;
pub mod companion;
mod dir_watch;
mod dispatch;
pub mod engine;
mod error;
#[cfg(any(test, feature = "test-util"))]
pub mod fake;
mod fd_socket;
#[cfg(test)]
mod fixture;
mod interface;
mod keeper;
mod launch;
mod launch_options;
pub mod log;
mod loopback_check;
mod observation;
pub mod pidfd;
mod port_forward;
mod process;
mod resolv_conf;
mod session_helper;
pub mod shim;
pub mod socket_remount;
mod task_dir;
mod task_file;
mod task_table;
mod variables_file;

pub use access::{AccessError, FilesRequest, OpenProgram, Program, ProgramEvent, TaskAccess};
pub use dispatch::Runtimes;
pub use error::RuntimeError;
pub use interface::{Port, Runtime, VolumeStorage};
pub use launch::{InvalidLaunch, Limits, NanoCpus, StopPolicy, TaskLaunch};
pub use launch_options::{Bind, LaunchOptions, Origin, Tmpfs, Ulimit};
pub use log::{LogLine, LogLines, LogQuery, LogStream, Tail};
pub use loopback_check::check_loopback;
pub use observation::{Exit, ExitReason, Hold, TaskObservation};
pub use port_forward::connect_to_port;
pub use process::{ProcessRuntime, ProcessRuntimeConfig};
pub use task_file::TaskFile;
