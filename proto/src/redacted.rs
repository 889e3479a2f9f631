//! Redacts the data of secrets and configs in `Debug` output of messages.

use crate::wire;
use std::fmt;

macro_rules! redacted {
    ($($name:ident { $($field:ident),* })*) => {$(
        impl fmt::Debug for wire::$name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($name))
                    $(.field(stringify!($field), &self.$field))*
                    .field("data", &format_args!("({} bytes)", self.data.len()))
                    .finish()
            }
        }
    )*};
}
redacted! {
    CommandPart { upload_id, command_id, at_ms, number, count }
    DnsCredentials {}
    MaterialVersion { number, at_ms }
    MaterialRecord { kind, id, version, name, template }
    CreateMaterialRequest { spec, request_id }
    UpdateMaterialRequest { target, labels, request_id, deferred_services, version }
}

macro_rules! opaque {
    ($($name:ident)*) => {$(
        impl fmt::Debug for wire::$name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    )*};
}
// They have the keys of backups, or the credentials of their targets.
opaque! {
    BackupTarget JobOrder RepositoryOrder StatePart AddBackupTargetRequest
    AddBackupTargetResponse UpdateBackupTargetRequest GetRecoveryKeyResponse RestoreSource
}
// The keys of packs are derived from it.
opaque! { GetPackSaltResponse }
// It has the URL of a receiver.
opaque! { AddReceiverRequest }
// They have what signs a user in.
opaque! { Password SignInRequest AddIssuerRequest Login FinishLoginRequest }

impl fmt::Debug for wire::ExecStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Values of variables may be passwords.
        f.debug_struct("ExecStart").field("command", &self.command).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_message_shows_data() {
        let data = || b"hunter2".to_vec();
        let shown = [
            format!("{:?}", wire::MaterialVersion { data: data(), ..Default::default() }),
            format!("{:?}", wire::MaterialRecord { data: data(), ..Default::default() }),
            format!("{:?}", wire::CreateMaterialRequest { data: data(), ..Default::default() }),
            format!("{:?}", wire::UpdateMaterialRequest { data: data(), ..Default::default() }),
        ];
        for text in shown {
            assert!(text.contains("(7 bytes)"), "{text}");
            assert!(!text.contains("104") && !text.contains("hunter"), "{text}");
        }
    }
}
