//! Parses secrets and configs of a service: `NAME`, or
//! `source=NAME,target=FILE,uid=1,gid=1,mode=0400`.

use weft_proto::{defaults, wire};

/// A secret or config mounted as a file in the tasks. Omitted options are `None`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileArg {
    kind: wire::MaterialKind,
    /// Name or ID.
    source: String,
    target: Option<String>,
    uid: Option<u32>,
    gid: Option<u32>,
    mode: Option<u32>,
}

impl From<FileArg> for wire::FileReference {
    fn from(file: FileArg) -> Self {
        wire::FileReference {
            kind: file.kind.into(),
            material_id: file.source,
            target: file.target.unwrap_or_default(),
            uid: file.uid.unwrap_or_default(),
            gid: file.gid.unwrap_or_default(),
            mode: file.mode,
            ..wire::FileReference::default()
        }
    }
}

impl FileArg {
    /// Adds the file to a service. If the service already has it, it keeps its position, any
    /// omitted options and the version of the data.
    ///
    /// # Errors
    /// The path belongs to another secret or config.
    pub(crate) fn add(self, files: &mut Vec<wire::FileReference>) -> Result<(), String> {
        let is = |file: &wire::FileReference| {
            let named = file.name == self.source || file.material_id == self.source;
            file.kind() == self.kind && named
        };
        let target = |name: &str| {
            let message = self.target.as_deref().filter(|target| !target.is_empty());
            absolute(self.kind, message.unwrap_or(name))
        };
        let there = files.iter_mut().find(|file| {
            let name = if is(file) { &file.name } else { &self.source };
            file.target == target(name)
        });
        let Some(there) = there else {
            files.push(self.into());
            return Ok(());
        };
        if !is(there) {
            let noun = noun(there.kind());
            return Err(format!(
                "{path} is already used by {noun} {name}: choose another target, or add \
                 \"--{noun}-rm {name}\"",
                path = there.target,
                name = there.name,
            ));
        }
        there.version = 0;
        there.uid = self.uid.unwrap_or(there.uid);
        there.gid = self.gid.unwrap_or(there.gid);
        there.mode = self.mode.or(there.mode);
        Ok(())
    }
}

/// Returns the absolute path in the tasks, as managers resolve it.
fn absolute(kind: wire::MaterialKind, target: &str) -> String {
    match kind {
        _ if target.starts_with('/') => target.to_owned(),
        wire::MaterialKind::Secret => format!("{}/{target}", defaults::SECRETS_DIR),
        wire::MaterialKind::Config | wire::MaterialKind::Unspecified => format!("/{target}"),
    }
}

/// Name of a kind, as in the options of `weft service update`.
pub(crate) fn noun(kind: wire::MaterialKind) -> &'static str {
    match kind {
        wire::MaterialKind::Secret => "secret",
        wire::MaterialKind::Config | wire::MaterialKind::Unspecified => "config",
    }
}

/// Parses a reference to a secret; a manager checks that it exists.
///
/// # Errors
/// The expected format.
pub(crate) fn secret(text: &str) -> Result<FileArg, String> {
    parse(text, wire::MaterialKind::Secret)
}

/// Parses a reference to a config.
///
/// # Errors
/// The expected format.
pub(crate) fn config(text: &str) -> Result<FileArg, String> {
    parse(text, wire::MaterialKind::Config)
}

fn parse(text: &str, kind: wire::MaterialKind) -> Result<FileArg, String> {
    let mut file =
        FileArg { kind, source: String::new(), target: None, uid: None, gid: None, mode: None };
    if !text.contains('=') {
        text.clone_into(&mut file.source);
    } else {
        for pair in text.split(',') {
            let (key, value) = pair
                .split_once('=')
                .ok_or_else(|| format!("invalid option {pair:?}: expected KEY=VALUE"))?;
            match key {
                "source" | "src" => value.clone_into(&mut file.source),
                "target" => file.target = Some(value.to_owned()),
                "uid" => file.uid = Some(number(key, value)?),
                "gid" => file.gid = Some(number(key, value)?),
                "mode" => file.mode = Some(mode(value)?),
                _ => {
                    return Err(format!(
                        "unknown option {key:?}: expected source, target, uid, gid or mode"
                    ));
                }
            }
        }
    }
    if file.source.is_empty() {
        return Err("missing name: expected NAME or source=NAME,target=FILE,mode=0400".to_owned());
    }
    Ok(file)
}

fn number(key: &str, value: &str) -> Result<u32, String> {
    let error = |_| {
        format!(
            "invalid {key} {value:?}: expected a number, since usernames cannot be resolved \
             outside the task"
        )
    };
    value.parse().map_err(error)
}

fn mode(value: &str) -> Result<u32, String> {
    u32::from_str_radix(value, 8)
        .ok()
        .filter(|mode| *mode <= 0o777)
        .ok_or_else(|| format!("invalid mode {value:?}: expected octal permissions, e.g. 0400"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_may_have_a_target_owner_and_mode() {
        let plain = wire::FileReference::from(secret("pw").unwrap());
        assert_eq!((plain.material_id.as_str(), plain.mode), ("pw", None));
        assert_eq!(plain.kind(), wire::MaterialKind::Secret);
        let long = config("source=site.conf,target=/etc/site.conf,uid=1,gid=2,mode=0440").unwrap();
        let long = wire::FileReference::from(long);
        assert_eq!(long.kind(), wire::MaterialKind::Config);
        assert_eq!((long.uid, long.gid, long.mode), (1, 2, Some(0o440)));
        assert_eq!(
            (long.material_id.as_str(), long.target.as_str()),
            ("site.conf", "/etc/site.conf")
        );
    }

    #[test]
    fn invalid_references_are_rejected() {
        for (text, reason) in [
            ("", "missing name"),
            ("target=x", "missing name"),
            ("source=a,uid=root", "expected a number"),
            ("source=a,mode=999", "octal"),
            ("source=a,mode=7777", "octal"),
            ("source=a,size=1", "unknown option"),
            ("source=a,x", "expected KEY=VALUE"),
        ] {
            let error = secret(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
