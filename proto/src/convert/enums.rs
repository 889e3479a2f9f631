//! Converts enums. The zero value on the wire means unspecified and is rejected here; specs
//! substitute their default first.

use crate::command::ConflictKind;
use crate::convert::ConvertError;
use crate::finding::Grade;
use crate::object::{KeyPhase, NodeState, RunResult, RunTrigger, UpdateState, UserRole};
use crate::reason::TaskReason;
use crate::role::Role;
use crate::spec::{
    Availability, EndpointMode, FailureAction, Protocol, PullPolicy, RestartCondition, Runtime,
    SecretOrConfigKind, UpdateOrder, VipScheduler,
};
use crate::trace::{PathElement, ProbeResult};
use crate::wire;

macro_rules! same_variants {
    ($wire:path, $domain:ident { $($variant:ident),* }, $remedy:literal) => {
        impl From<$domain> for $wire {
            fn from(value: $domain) -> Self {
                match value {
                    $($domain::$variant => Self::$variant,)*
                }
            }
        }

        impl TryFrom<$wire> for $domain {
            type Error = ConvertError;

            fn try_from(value: $wire) -> Result<Self, ConvertError> {
                type Wire = $wire;
                match value {
                    Wire::Unspecified => Err(ConvertError::new(concat!("is missing: ", $remedy))),
                    $(Wire::$variant => Ok($domain::$variant),)*
                }
            }
        }
    };
}

same_variants!(wire::NodeRole, Role { Worker, Manager }, "expected worker or manager");
same_variants!(wire::RunTrigger, RunTrigger { Schedule, Manual }, "expected schedule or manual");
same_variants!(
    wire::RunResult,
    RunResult { Running, Succeeded, Failed, TimedOut, Stopped, Incomplete },
    "expected the result of a run"
);
same_variants!(
    wire::Availability,
    Availability { Active, Pause, Drain },
    "expected active, pause or drain"
);
same_variants!(
    wire::NodeState,
    NodeState { Unknown, Ready, Down },
    "expected unknown, ready or down"
);
same_variants!(
    wire::key_epoch::Phase,
    KeyPhase { Distributing, Active, Retired },
    "expected distributing, active or retired"
);
same_variants!(
    wire::TaskReason,
    TaskReason {
        Queued,
        WaitingForData,
        NotStarted,
        WrongArchitecture,
        NotListening,
        NodeDown,
        ExitUnreported,
        Overdue,
        Stopped
    },
    "expected a reason"
);
same_variants!(wire::Protocol, Protocol { Tcp, Udp, Sctp }, "expected tcp, udp or sctp");
same_variants!(wire::EndpointMode, EndpointMode { Vip, Dnsrr }, "expected vip or dnsrr");
same_variants!(wire::VipScheduler, VipScheduler { Rr, Wrr, Lc, Sh }, "expected rr, wrr, lc or sh");
same_variants!(
    wire::RestartCondition,
    RestartCondition { None, OnFailure, Any },
    "expected none, on-failure or any"
);
same_variants!(
    wire::UpdateOrder,
    UpdateOrder { StopFirst, StartFirst },
    "expected stop-first or start-first"
);
same_variants!(
    wire::FailureAction,
    FailureAction { Pause, Continue, Rollback },
    "expected pause, continue or rollback"
);
same_variants!(
    wire::update_status::State,
    UpdateState { Updating, Paused, Completed, RollingBack, RollbackPaused, RollbackCompleted },
    "expected an update state"
);
same_variants!(
    wire::UserRole,
    UserRole { Viewer, Operator, Admin },
    "expected viewer, operator or admin"
);
same_variants!(
    wire::MaterialKind,
    SecretOrConfigKind { Secret, Config },
    "expected secret or config"
);
same_variants!(wire::Runtime, Runtime { Process, Container }, "expected process or container");
same_variants!(
    wire::PullPolicy,
    PullPolicy { Missing, Always, Never },
    "expected missing, always or never"
);
same_variants!(
    wire::conflict::Kind,
    ConflictKind { Version, Exists, Missing, Taken, Invalid },
    "expected version, exists, missing, taken or invalid"
);
same_variants!(
    wire::finding::Grade,
    Grade { Ok, Warning, Problem },
    "expected ok, warning or problem"
);
same_variants!(
    wire::trace::Piece,
    PathElement {
        TaskLink,
        Network,
        BridgePort,
        Vxlan,
        Neighbour,
        Forwarding,
        TunnelPeer,
        MeshLink,
        MeshRules,
        MeshPort,
        Route
    },
    "expected an element of a network path"
);
same_variants!(
    wire::trace::Reached,
    ProbeResult { Answers, Refuses, Silent, Unsent },
    "expected answers, refuses, silent or unsent"
);
