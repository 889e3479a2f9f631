//! Converts and validates operations on running tasks: exec, port forwarding and file copies.

use crate::access::{
    AccessOperation, AttachedStreams, CopySource, ExecSpec, SourceKind, TerminalSize,
};
use crate::convert::{ConvertError, field, try_from_wire};
use crate::wire;
use crate::wire::access_start::Kind;
use crate::wire::copy_source::Kind as WireSourceKind;

/// Maximum size of a command with its variables: half of what Linux accepts by default.
const MAX_COMMAND_BYTES: usize = 1 << 20;
/// Maximum length of a path in bytes (`PATH_MAX`).
const MAX_PATH_BYTES: usize = 4096;
/// Maximum number of forwarded ports.
const MAX_PORTS: usize = 128;

/// Rejects strings that the kernel does not accept.
fn text(field: &str, text: String) -> Result<String, ConvertError> {
    if text.contains('\0') { Err(ConvertError::at(field, "contains a NUL byte")) } else { Ok(text) }
}

fn path(field: &str, path: String) -> Result<String, ConvertError> {
    if path.len() > MAX_PATH_BYTES {
        let problem = format!("is longer than {MAX_PATH_BYTES} bytes");
        return Err(ConvertError::at(field, problem));
    }
    text(field, path)
}

fn size(wire: wire::TerminalSize) -> TerminalSize {
    // Some programs divide by it.
    let dimension = |number: u32| u16::try_from(number).unwrap_or(u16::MAX).max(1);
    TerminalSize { rows: dimension(wire.rows), columns: dimension(wire.columns) }
}

fn exec(wire: wire::ExecStart) -> Result<ExecSpec, ConvertError> {
    let all = wire.command.iter().chain(&wire.environment);
    if all.map(String::len).sum::<usize>() > MAX_COMMAND_BYTES {
        let problem = "is larger than 1 MiB with its variables: send large data on standard input";
        return Err(ConvertError::at("command", problem));
    }
    if wire.command.first().is_none_or(String::is_empty) {
        return Err(ConvertError::at("command", "is empty"));
    }
    let variable = |one: String| match one.split_once('=') {
        Some((name, _)) if !name.is_empty() => text("", one),
        Some(_) | None => Err(ConvertError::new("expected NAME=VALUE")),
    };
    let given =
        |field, word: String| if word.is_empty() { Ok(None) } else { text(field, word).map(Some) };
    Ok(ExecSpec {
        command: field::list("command", wire.command, |word| text("", word))?,
        environment: field::list("environment", wire.environment, variable)?,
        user: given("user", wire.user)?,
        working_dir: given("working_dir", wire.working_dir)?,
        input: wire.input,
        terminal: wire.terminal.map(size),
    })
}

fn source(wire: wire::CopySource) -> Result<CopySource, ConvertError> {
    let kind = match wire.kind() {
        WireSourceKind::File => SourceKind::File,
        WireSourceKind::Directory => SourceKind::Directory,
        WireSourceKind::Contents => SourceKind::Contents,
        WireSourceKind::Unspecified => {
            return Err(ConvertError::at("kind", "is missing"));
        }
    };
    let name = path("name", wire.name)?;
    let plain = !["", ".", ".."].contains(&&*name) && !name.contains('/');
    if !plain && kind != SourceKind::Contents {
        return Err(ConvertError::at("name", "expected the name of a file, without a path"));
    }
    Ok(CopySource { kind, name })
}

fn order(wire: wire::AccessStart) -> Result<AccessOperation, ConvertError> {
    Ok(match field::required("kind", wire.kind)? {
        Kind::Exec(wire) => AccessOperation::Exec(exec(wire)?),
        Kind::Attach(wire::AttachStart {}) => AccessOperation::Attach,
        Kind::Forward(wire) => {
            if wire.ports.is_empty() || wire.ports.len() > MAX_PORTS {
                let problem = format!("expected 1 to {MAX_PORTS} ports");
                return Err(ConvertError::at("ports", problem));
            }
            let port = |port| field::port("", port);
            AccessOperation::Forward(field::list("ports", wire.ports, port)?)
        }
        Kind::Connect(wire) => {
            AccessOperation::Connect { port: field::port("port", wire.port)?, ticket: wire.ticket }
        }
        Kind::ReadFiles(wire) => AccessOperation::ReadFiles {
            path: path("path", wire.path)?,
            prefix: path("prefix", wire.prefix)?,
        },
        Kind::WriteFiles(wire) => AccessOperation::WriteFiles {
            path: path("path", wire.path)?,
            source: source(field::required("source", wire.source)?)
                .map_err(|error| error.within("source"))?,
            owners: wire.owners,
        },
    })
}

try_from_wire!(AccessStart => AccessOperation, order, "access");
try_from_wire!(CopySource => CopySource, source, "source");

impl From<wire::TerminalSize> for TerminalSize {
    fn from(wire: wire::TerminalSize) -> Self {
        size(wire)
    }
}

impl From<TerminalSize> for wire::TerminalSize {
    fn from(size: TerminalSize) -> Self {
        wire::TerminalSize { rows: size.rows.into(), columns: size.columns.into() }
    }
}

impl From<wire::AttachedStreams> for AttachedStreams {
    fn from(wire: wire::AttachedStreams) -> Self {
        AttachedStreams {
            input: wire.input,
            terminal: wire.terminal.map(size),
            resumable: wire.resumable && wire.terminal.is_none(),
        }
    }
}

impl From<AttachedStreams> for wire::AttachedStreams {
    fn from(streams: AttachedStreams) -> Self {
        wire::AttachedStreams {
            input: streams.input,
            terminal: streams.terminal.map(Into::into),
            resumable: streams.resumable,
        }
    }
}

impl From<&CopySource> for wire::CopySource {
    fn from(source: &CopySource) -> Self {
        let kind = match source.kind {
            SourceKind::File => WireSourceKind::File,
            SourceKind::Directory => WireSourceKind::Directory,
            SourceKind::Contents => WireSourceKind::Contents,
        };
        wire::CopySource { kind: kind.into(), name: source.name.clone() }
    }
}

impl From<&AccessOperation> for Kind {
    fn from(order: &AccessOperation) -> Self {
        match order {
            AccessOperation::Exec(exec) => Kind::Exec(wire::ExecStart {
                command: exec.command.clone(),
                environment: exec.environment.clone(),
                user: exec.user.clone().unwrap_or_default(),
                working_dir: exec.working_dir.clone().unwrap_or_default(),
                input: exec.input,
                terminal: exec.terminal.map(Into::into),
            }),
            AccessOperation::Attach => Kind::Attach(wire::AttachStart {}),
            AccessOperation::Forward(ports) => Kind::Forward(wire::ForwardStart {
                ports: ports.iter().copied().map(u32::from).collect(),
            }),
            AccessOperation::Connect { port, ticket } => {
                Kind::Connect(wire::ConnectStart { port: u32::from(*port), ticket: ticket.clone() })
            }
            AccessOperation::ReadFiles { path, prefix } => {
                Kind::ReadFiles(wire::ReadFilesStart { path: path.clone(), prefix: prefix.clone() })
            }
            AccessOperation::WriteFiles { path, source, owners } => {
                Kind::WriteFiles(wire::WriteFilesStart {
                    path: path.clone(),
                    source: Some(source.into()),
                    owners: *owners,
                })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(order: &AccessOperation) -> wire::AccessStart {
        wire::AccessStart { target: "web".to_owned(), kind: Some(order.into()) }
    }

    fn problem(order: &AccessOperation) -> String {
        AccessOperation::try_from(sent(order)).unwrap_err().to_string()
    }

    fn words(words: &[&str]) -> Vec<String> {
        words.iter().map(|&word| word.to_owned()).collect()
    }

    fn write(kind: SourceKind, name: &str) -> AccessOperation {
        AccessOperation::WriteFiles {
            path: "/srv".to_owned(),
            source: CopySource { kind, name: name.to_owned() },
            owners: true,
        }
    }

    #[test]
    fn operations_survive_a_round_trip() {
        let exec = ExecSpec {
            command: words(&["pg_dump", "shop"]),
            environment: words(&["PGPASSWORD=a=b"]),
            user: Some("postgres".to_owned()),
            working_dir: Some("/tmp".to_owned()),
            input: true,
            terminal: Some(TerminalSize { rows: 24, columns: 80 }),
        };
        let orders = [
            AccessOperation::Exec(exec),
            AccessOperation::Forward(vec![80, 443]),
            AccessOperation::Connect { port: 80, ticket: "x".to_owned() },
            AccessOperation::ReadFiles { path: "/etc".to_owned(), prefix: String::new() },
            write(SourceKind::File, "a b"),
            write(SourceKind::Contents, ""),
        ];
        for order in orders {
            assert_eq!(AccessOperation::try_from(sent(&order)), Ok(order));
        }
    }

    #[test]
    fn invalid_operations_are_rejected_with_a_reason() {
        let exec = |command: &[&str], environment: &[&str]| {
            AccessOperation::Exec(ExecSpec {
                command: words(command),
                environment: words(environment),
                ..ExecSpec::default()
            })
        };
        assert_eq!(problem(&exec(&[], &[])), "access.command: is empty");
        let nul = problem(&exec(&["a", "b\0"], &[]));
        assert_eq!(nul, "access.command[1]: contains a NUL byte");
        let nameless = problem(&exec(&["a"], &["=b"]));
        assert_eq!(nameless, "access.environment[0]: expected NAME=VALUE");
        let large = "x".repeat(MAX_COMMAND_BYTES);
        assert!(problem(&exec(&["a", &large], &[])).contains("standard input"));
        assert!(problem(&AccessOperation::Forward(Vec::new())).contains("1 to 128 ports"));
        assert!(problem(&AccessOperation::Forward(vec![0])).starts_with("access.ports[0]"));
        for name in ["..", "a/b", ""] {
            let result = problem(&write(SourceKind::Directory, name));
            assert!(result.starts_with("access.source.name"), "{result}");
        }
    }
}
