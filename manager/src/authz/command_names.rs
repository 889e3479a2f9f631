//! Names the command behind an RPC, for messages to users.

/// Commands by RPC. Where several use one, the most common is named.
const COMMANDS: &[(&str, &str)] = &[
    ("/weft.v1.Control/Access", "exec"),
    ("/weft.v1.Control/Backup", "cluster backup"),
    ("/weft.v1.Control/CreateConfig", "config create"),
    ("/weft.v1.Control/CreateJoinToken", "cluster join-token create"),
    ("/weft.v1.Control/CreateNetwork", "network create"),
    ("/weft.v1.Control/CreateSecret", "secret create"),
    ("/weft.v1.Control/CreateService", "service create"),
    ("/weft.v1.Control/CreateStoppedService", "cluster import"),
    ("/weft.v1.Control/CreateUser", "user create"),
    ("/weft.v1.Control/CreateVolume", "volume create"),
    ("/weft.v1.Control/DecideNode", "node accept"),
    ("/weft.v1.Control/Explain", "explain"),
    ("/weft.v1.Control/ExplainPort", "explain"),
    ("/weft.v1.Control/GetCa", "cluster ca"),
    ("/weft.v1.Control/GetCluster", "cluster info"),
    ("/weft.v1.Control/GetJoinToken", "cluster join-token"),
    ("/weft.v1.Control/GetKeys", "cluster keys"),
    ("/weft.v1.Control/GetUnlockKey", "cluster unlock-key"),
    ("/weft.v1.Control/ListAudit", "audit"),
    ("/weft.v1.Control/ListConfigs", "config ls"),
    ("/weft.v1.Control/ListJoinTokens", "cluster join-token ls"),
    ("/weft.v1.Control/ListNetworks", "network ls"),
    ("/weft.v1.Control/ListNodes", "node ls"),
    ("/weft.v1.Control/ListSecrets", "secret ls"),
    ("/weft.v1.Control/ListServices", "service ls"),
    ("/weft.v1.Control/ListTasks", "service ps"),
    ("/weft.v1.Control/ListUsers", "user ls"),
    ("/weft.v1.Control/ListVolumes", "volume ls"),
    ("/weft.v1.Control/RemoveConfig", "config rm"),
    ("/weft.v1.Control/RemoveJoinToken", "cluster join-token rm"),
    ("/weft.v1.Control/RemoveNetwork", "network rm"),
    ("/weft.v1.Control/RemoveNode", "node rm"),
    ("/weft.v1.Control/RemoveSecret", "secret rm"),
    ("/weft.v1.Control/RemoveService", "service rm"),
    ("/weft.v1.Control/RemoveUser", "user rm"),
    ("/weft.v1.Control/RemoveVolume", "volume rm"),
    ("/weft.v1.Control/RenewUser", "user renew"),
    ("/weft.v1.Control/RollbackService", "service rollback"),
    ("/weft.v1.Control/RotateCa", "cluster ca --rotate"),
    ("/weft.v1.Control/ServiceLogs", "service logs"),
    ("/weft.v1.Control/SetAutolock", "cluster update --autolock"),
    ("/weft.v1.Control/StartService", "service start"),
    ("/weft.v1.Control/StopService", "service stop"),
    ("/weft.v1.Control/UpdateCluster", "cluster update"),
    ("/weft.v1.Control/UpdateConfig", "config update"),
    ("/weft.v1.Control/UpdateKeys", "cluster keys"),
    ("/weft.v1.Control/UpdateNode", "node update"),
    ("/weft.v1.Control/UpdateSecret", "secret update"),
    ("/weft.v1.Control/UpdateService", "service update"),
    ("/weft.v1.Control/UpdateUser", "user update"),
    ("/weft.v1.Control/Watch", "events"),
    ("/weft.v1.Local/Info", "cluster info"),
    ("/weft.v1.Local/Init", "cluster init"),
    ("/weft.v1.Local/Join", "cluster join"),
    ("/weft.v1.Local/Leave", "cluster leave"),
    ("/weft.v1.Local/Restore", "cluster restore"),
    ("/weft.v1.Local/Unlock", "cluster unlock"),
    ("/weft.v1.Local/UpdateAddress", "cluster update-addr"),
];

/// Longest part of an unknown path that a message repeats.
const MAX_PATH: usize = 100;

/// Describes the RPC at `path` by its command, or by the path itself if no command is behind it.
pub(super) fn describe(path: &str) -> String {
    match COMMANDS.iter().find(|(rpc, _)| *rpc == path) {
        Some((_, command)) => format!("\"weft {command}\""),
        None => path.chars().take(MAX_PATH).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::authz::table::TABLE;

    #[test]
    fn every_rpc_that_people_call_has_the_name_of_its_command() {
        // Other commands use these, to wait and to compare managers.
        let inner = ["GetProgrammed", "StateHash"];
        for (path, _) in TABLE {
            let of_people = ["/weft.v1.Control/", "/weft.v1.Local/"];
            let called = of_people.iter().any(|service| path.starts_with(service));
            let inner = inner.iter().any(|method| path.ends_with(method));
            let named = describe(path).starts_with("\"weft ");
            assert_eq!(named, called && !inner, "{path}");
        }
        let gone = COMMANDS.iter().filter(|(rpc, _)| !TABLE.iter().any(|(path, _)| path == rpc));
        assert_eq!(gone.count(), 0);
    }
}
