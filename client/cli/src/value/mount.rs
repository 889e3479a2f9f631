//! Parses mounts in Docker's syntax: `type=volume,source=data,target=/data,readonly` and
//! `data:/data:ro`.

use weft_proto::wire;
use weft_proto::wire::mount::Kind;

/// Parses `--mount`.
///
/// # Errors
/// The expected format.
pub(crate) fn parse(text: &str) -> Result<wire::Mount, String> {
    let mut mount = wire::Mount { kind: Kind::Volume.into(), ..wire::Mount::default() };
    for field in fields(text)? {
        let (key, value) = match field.split_once('=') {
            Some((key, value)) => (key, Some(value)),
            None => (field.as_str(), None),
        };
        let switch = || switch(key, value);
        let some = || value.ok_or_else(|| format!("option {key:?} has no value"));
        match key {
            "type" => {
                mount.kind = match some()? {
                    "bind" => Kind::Bind,
                    "volume" => Kind::Volume,
                    "tmpfs" => Kind::Tmpfs,
                    other => {
                        return Err(format!(
                            "invalid type {other:?}: expected bind, volume or tmpfs"
                        ));
                    }
                }
                .into();
            }
            // Usually an unset variable of the shell. Taking it as omitted would mount other data.
            "source" | "src" | "volume-subpath" if value == Some("") => {
                return Err(format!("option {key:?} is empty: give it a value, or omit it"));
            }
            "source" | "src" => some()?.clone_into(&mut mount.source),
            "target" | "dst" | "destination" => some()?.clone_into(&mut mount.target),
            "readonly" | "ro" => mount.read_only = switch()?,
            "bind-propagation" => some()?.clone_into(&mut mount.propagation),
            "bind-create-src" => mount.create_source = switch()?,
            "volume-driver" => some()?.clone_into(&mut mount.driver),
            "volume-opt" => mount.driver_options.push(label(some()?)),
            "volume-label" => mount.labels.push(label(some()?)),
            "volume-nocopy" => mount.no_copy = switch()?,
            "volume-subpath" => some()?.clone_into(&mut mount.subpath),
            "tmpfs-size" => mount.size_bytes = weft_units::bytes(some()?)?,
            "tmpfs-mode" => {
                let mode = u32::from_str_radix(some()?, 8);
                mount.mode = Some(mode.map_err(|_| "expected an octal mode, e.g. 1777")?);
            }
            // Only Docker Desktop uses this option.
            "consistency" => {}
            _ => {
                return Err(format!(
                    "unknown option {key:?}: expected type, source, target, readonly, or one that \
                     starts with bind-, volume- or tmpfs-"
                ));
            }
        }
    }
    if mount.target.is_empty() {
        Err("missing target, e.g. type=volume,source=data,target=/data".to_owned())
    } else {
        Ok(mount)
    }
}

/// Parses `--volume`: `[SOURCE:]TARGET[:OPTIONS]`.
///
/// # Errors
/// The expected format.
pub(crate) fn parse_short(text: &str) -> Result<wire::Mount, String> {
    let parts: Vec<&str> = text.split(':').collect();
    let (source, target, options) = match parts.as_slice() {
        [target] => ("", *target, ""),
        ["", _, ..] => {
            return Err(
                "the source is empty: for an anonymous volume, write only the target".to_owned()
            );
        }
        [_, "", ..] => return Err("the target is empty: expected e.g. /srv/data:/data".to_owned()),
        [source, target] if target.starts_with('/') => (*source, *target, ""),
        [target, options] => ("", *target, *options),
        [source, target, options] => (*source, *target, *options),
        _ => return Err("expected e.g. data:/var/lib/data or /srv/data:/data:ro".to_owned()),
    };
    let bind = source.starts_with('/');
    if source.starts_with(['.', '~']) {
        return Err(format!(
            "{source:?} is relative to the current directory, but is mounted from the node: use \
             an absolute path"
        ));
    }
    let mut mount = wire::Mount {
        kind: if bind { Kind::Bind } else { Kind::Volume }.into(),
        source: source.to_owned(),
        target: target.to_owned(),
        create_source: bind,
        ..wire::Mount::default()
    };
    for option in options.split(',').filter(|option| !option.is_empty()) {
        match option {
            "ro" => mount.read_only = true,
            "rw" => mount.read_only = false,
            "nocopy" if !bind => mount.no_copy = true,
            "private" | "rprivate" | "shared" | "rshared" | "slave" | "rslave" if bind => {
                option.clone_into(&mut mount.propagation);
            }
            _ => {
                return Err(format!("unknown option {option:?}: expected ro, rw or nocopy"));
            }
        }
    }
    Ok(mount)
}

/// Splits a line of comma-separated values; a quoted one may contain commas.
fn fields(text: &str) -> Result<Vec<String>, String> {
    let mut fields = vec![String::new()];
    let mut quoted = false;
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        let last = fields.last_mut().ok_or("it is empty")?;
        match c {
            '"' if quoted && chars.peek() == Some(&'"') => {
                chars.next();
                last.push('"');
            }
            '"' if quoted || last.is_empty() => quoted = !quoted,
            ',' if !quoted => fields.push(String::new()),
            c => last.push(c),
        }
    }
    if quoted { Err("a quote is not closed".to_owned()) } else { Ok(fields) }
}

/// Parses a boolean option, which is true without a value.
fn switch(key: &str, value: Option<&str>) -> Result<bool, String> {
    match value {
        None | Some("true" | "1") => Ok(true),
        Some("false" | "0") => Ok(false),
        Some(other) => Err(format!("invalid {key} {other:?}: expected true or false")),
    }
}

fn label(text: &str) -> wire::Label {
    let (key, value) = text.split_once('=').unwrap_or((text, ""));
    wire::Label { key: key.to_owned(), value: value.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mount_is_written_as_in_docker() {
        let volume = parse("source=data,target=/data,readonly,volume-label=a=b").unwrap();
        assert_eq!(volume.kind(), Kind::Volume);
        assert!(volume.read_only);
        assert_eq!(volume.labels, [label("a=b")]);
        let bind = parse("type=bind,src=/srv,dst=/data,ro=false,bind-propagation=rslave").unwrap();
        assert_eq!((bind.kind(), bind.read_only), (Kind::Bind, false));
        assert_eq!(bind.propagation, "rslave");
        let tmpfs = parse("type=tmpfs,destination=/tmp,tmpfs-size=64m,tmpfs-mode=1770").unwrap();
        assert_eq!((tmpfs.size_bytes, tmpfs.mode), (64 << 20, Some(0o1770)));
    }

    #[test]
    fn a_quoted_option_may_contain_commas() {
        let nfs = "type=volume,source=nfs,target=/n,volume-driver=local,volume-opt=type=nfs,\
                   \"volume-opt=o=addr=10.0.0.1,rw\"";
        let options = parse(nfs).unwrap().driver_options;
        assert_eq!(options, [label("type=nfs"), label("o=addr=10.0.0.1,rw")]);
        assert!(parse("target=/a,\"src=b").is_err());
    }

    #[test]
    fn a_volume_is_a_name_or_a_path() {
        let short = |text: &str| {
            let mount = parse_short(text).unwrap();
            (mount.kind(), mount.source, mount.target, mount.read_only)
        };
        let texts = |kind, source: &str, read_only| {
            (kind, source.to_owned(), "/data".to_owned(), read_only)
        };
        assert_eq!(short("/data"), texts(Kind::Volume, "", false));
        assert_eq!(short("/data:ro"), texts(Kind::Volume, "", true));
        assert_eq!(short("db:/data"), texts(Kind::Volume, "db", false));
        assert_eq!(short("/srv:/data:ro"), texts(Kind::Bind, "/srv", true));
        for text in ["./a:/data", "a:/b:c:d", "a:/data:z", ":/data", ":/data:ro", "/srv:"] {
            assert!(parse_short(text).is_err(), "{text}");
        }
    }

    #[test]
    fn errors_show_the_expected_format() {
        assert!(parse("source=a").unwrap_err().contains("missing target"));
        assert!(parse("type=nfs,target=/a").unwrap_err().contains("bind, volume or tmpfs"));
        assert!(parse("source=,target=/a").unwrap_err().contains("is empty"));
        assert!(parse("traget=/a").unwrap_err().contains("unknown option"));
    }
}
