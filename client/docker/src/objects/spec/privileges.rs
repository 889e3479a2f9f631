//! Converts security options, whose format in Docker differs between services and containers.

use crate::error::{ApiError, Result};
use crate::objects::unknown_fields::Unknown;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Privileges {
    #[serde(rename = "SELinuxContext")]
    selinux_context: SeLinuxContext,
    seccomp: Seccomp,
    app_armor: AppArmor,
    no_new_privileges: bool,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
struct SeLinuxContext {
    disable: bool,
    user: String,
    role: String,
    #[serde(rename = "Type")]
    kind: String,
    level: String,
}

/// `mode`: `default`, `unconfined`, or `custom` with a profile in base64.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
struct Seccomp {
    mode: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    profile: String,
}

/// `mode`: `default` or `disabled`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
struct AppArmor {
    mode: String,
}

impl Privileges {
    /// Converts those options of a task that this format can express.
    pub(super) fn of(options: &[String]) -> Privileges {
        let mut shown = Privileges::default();
        for option in options {
            shown.show(option);
        }
        shown
    }

    /// Adds an option; false if this format cannot express it.
    fn show(&mut self, option: &str) -> bool {
        let (key, value) = option.split_once(['=', ':']).unwrap_or((option, ""));
        let selinux = &mut self.selinux_context;
        match (key, value) {
            ("no-new-privileges", "" | "true") => self.no_new_privileges = true,
            ("apparmor", "unconfined") => "disabled".clone_into(&mut self.app_armor.mode),
            ("seccomp", "unconfined") => "unconfined".clone_into(&mut self.seccomp.mode),
            ("seccomp", profile) if profile.starts_with('{') => {
                self.seccomp =
                    Seccomp { mode: "custom".to_owned(), profile: STANDARD.encode(profile) }
            }
            ("label", "disable") => selinux.disable = true,
            ("label", label) => match label.split_once(':') {
                Some(("user", user)) => user.clone_into(&mut selinux.user),
                Some(("role", role)) => role.clone_into(&mut selinux.role),
                Some(("type", kind)) => kind.clone_into(&mut selinux.kind),
                Some(("level", level)) => level.clone_into(&mut selinux.level),
                Some(_) | None => return false,
            },
            _ => return false,
        }
        true
    }

    /// Returns the new options of a task. Those in `stored` that this format cannot express are
    /// preserved.
    pub(super) fn apply_to(&self, stored: &[String]) -> Result<Vec<String>> {
        if *self == Privileges::of(stored) {
            return Ok(stored.to_vec());
        }
        self.unknown.reject("Privileges")?;
        let selinux = &self.selinux_context;
        let labels = [
            ("user", &selinux.user),
            ("role", &selinux.role),
            ("type", &selinux.kind),
            ("level", &selinux.level),
        ];
        let mut options: Vec<String> = labels
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(key, value)| format!("label={key}:{value}"))
            .collect();
        if selinux.disable {
            options.push("label=disable".to_owned());
        }
        options.extend(self.seccomp.option()?);
        match self.app_armor.mode.as_str() {
            "" | "default" => {}
            "disabled" => options.push("apparmor=unconfined".to_owned()),
            other => {
                let problem =
                    format!("invalid AppArmor.Mode {other:?}: expected default or disabled");
                return Err(ApiError::invalid(problem));
            }
        }
        if self.no_new_privileges {
            options.push("no-new-privileges".to_owned());
        }
        let unsaid = stored.iter().filter(|o| !Privileges::default().show(o));
        options.extend(unsaid.cloned());
        Ok(options)
    }
}

impl Seccomp {
    fn option(&self) -> Result<Option<String>> {
        match self.mode.as_str() {
            "" | "default" => Ok(None),
            "unconfined" => Ok(Some("seccomp=unconfined".to_owned())),
            "custom" => {
                let bytes = STANDARD.decode(&self.profile).ok();
                let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
                let text = text.filter(|text| text.starts_with('{')).ok_or_else(|| {
                    ApiError::invalid("invalid Seccomp.Profile: expected a JSON object in base64")
                })?;
                Ok(Some(format!("seccomp={text}")))
            }
            other => Err(ApiError::invalid(format!(
                "invalid Seccomp.Mode {other:?}: expected default, unconfined or custom"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json;

    fn texts(options: &[&str]) -> Vec<String> {
        options.iter().map(|option| (*option).to_owned()).collect()
    }

    #[test]
    fn options_convert_in_both_directions() {
        let options = texts(&[
            "label=user:u",
            "seccomp={\"defaultAction\":\"SCMP_ACT_ALLOW\"}",
            "apparmor=unconfined",
            "no-new-privileges",
        ]);
        let shown = Privileges::of(&options);
        assert!(shown.no_new_privileges && shown.seccomp.mode == "custom");
        assert_eq!(shown.apply_to(&[]).unwrap(), options);
    }

    #[test]
    fn options_that_docker_cannot_express_are_preserved() {
        let stored = texts(&["apparmor=strict", "no-new-privileges:true"]);
        assert_eq!(Privileges::of(&stored).apply_to(&stored).unwrap(), stored);
        let without = Privileges::default().apply_to(&stored).unwrap();
        assert_eq!(without, ["apparmor=strict"]);
    }

    #[test]
    fn unsupported_options_are_rejected() {
        let json = r#"{"CredentialSpec":{"Config":"x"}}"#;
        let sent: Privileges = loose_json::from_str(json).unwrap();
        let error = sent.apply_to(&[]).unwrap_err();
        assert!(error.message.contains("Privileges.CredentialSpec"));
        let json = r#"{"CredentialSpec":{"Config":""},"Seccomp":{"Mode":"strict"}}"#;
        let sent: Privileges = loose_json::from_str(json).unwrap();
        assert!(sent.apply_to(&[]).unwrap_err().message.contains("Seccomp.Mode"));
    }
}
