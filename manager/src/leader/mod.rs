//! Runs the control loops while this manager is the Raft leader: the controllers, node liveness,
//! Raft membership, certificates, DNS names, followed tags and the sessions of people.
//!
//! A loop that outlives its leadership for a moment does no harm: proposals are fenced by term, and
//! carry the versions of what they read (optimistic concurrency), so a newer leader's changes make
//! them fail.

mod acme_challenges;
mod acme_orders;
mod acme_renewal_info;
mod batch;
mod clock_skew;
pub(crate) mod control_loops;
mod dns_names;
mod driver;
mod duplicate_identity;
mod failing_starts;
mod finalize;
pub(crate) mod follow_tags;
mod leadership;
mod liveness;
mod loop_counts;
mod machine_probe;
mod membership;
mod node_conditions;
mod out_of_sync;
mod rejected_changes;
mod session_balance;
mod session_checks;
mod submit;

pub(crate) use control_loops::ControlLoops;
pub use liveness::{Liveness, Progress};
pub use loop_counts::LoopCounts;
pub use machine_probe::{MachineProbe, NetworkProbe, NoMachines, TcpProbe};
pub use membership::{
    MembershipStep, REACHABLE_WITHIN, answering, current_leader, plan as plan_membership,
};
pub use session_balance::{AgentBalancer, RebalancePlan};
