//! Reads the credentials of a backup target: `KEY=VALUE` lines, as in a file for a shell.

use anyhow::{Context, ensure};
use std::io::{self, IsTerminal};
use std::path::Path;
use weft_client::text_file;
use weft_proto::convert::read_credentials;
use weft_proto::object::Credentials;
use weft_proto::{SecretText, wire};

/// Reads credentials from standard input; none unless they are `wanted`.
pub(crate) fn from_stdin(wanted: bool) -> anyhow::Result<Credentials> {
    if !wanted {
        return Ok(Credentials::new());
    }
    if io::stdin().is_terminal() {
        eprintln!("Enter the credentials as KEY=VALUE lines, then press Ctrl-D:");
    }
    let failed = "cannot read the credentials from standard input";
    let bytes = text_file::read_bytes(io::stdin()).context(failed)?;
    parse(&bytes).context(failed)
}

/// Reads the recovery key of a backup target from a file.
pub(crate) fn recovery_key(path: &Path) -> anyhow::Result<SecretText> {
    let text = text_file::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    ensure!(
        !text.trim().is_empty(),
        "{} is empty: expected the key that \"weft backup target add\" printed",
        path.display()
    );
    Ok(text.trim().into())
}

/// Errors name a line by its number only, since it may be a secret.
fn parse(bytes: &[u8]) -> anyhow::Result<Credentials> {
    let text = text_file::decode(bytes)?;
    let mut credentials = Credentials::new();
    for (index, line) in text.lines().map(str::trim).enumerate() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let number = index + 1;
        let variable = variable(line).with_context(|| format!("line {number} is not KEY=VALUE"))?;
        let read = read_credentials(vec![variable]).with_context(|| format!("line {number}"))?;
        credentials.extend(read);
    }
    ensure!(!credentials.is_empty(), "there are none: expected lines such as AWS_ACCESS_KEY_ID=ID");
    Ok(credentials)
}

fn variable(line: &str) -> Option<wire::Label> {
    let (key, value) = line.strip_prefix("export ").unwrap_or(line).split_once('=')?;
    let value = value.trim();
    let value = match value.chars().next() {
        Some(quote @ ('"' | '\'')) => {
            let (quoted, rest) = value.strip_prefix(quote)?.split_once(quote)?;
            (rest.is_empty() || rest.trim_start().starts_with('#')).then_some(quoted)?
        }
        Some(_) | None => value.split_once(" #").map_or(value, |(value, _)| value.trim_end()),
    };
    Some(wire::Label { key: key.trim().to_owned(), value: value.to_owned() })
}

/// Reads one secret value from standard input.
pub(crate) fn text_from_stdin(what: &str) -> anyhow::Result<String> {
    if io::stdin().is_terminal() {
        eprintln!("Enter the {what}, then press Enter and Ctrl-D:");
    }
    let failed = format!("cannot read the {what} from standard input");
    let bytes = text_file::read_bytes(io::stdin()).with_context(|| failed.clone())?;
    let text = text_file::decode(&bytes).with_context(|| failed.clone())?;
    ensure!(!text.trim().is_empty(), "{failed}: it is empty");
    Ok(text.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_for_a_shell_is_read_as_any_editor_saves_it() {
        let file =
            "\u{feff}# keys\r\nexport AWS_A=a#b= # id\r\n\r\nAWS_B=\"c # d\" # it's\r\nAWS_C='\"'";
        let read = parse(file.as_bytes()).unwrap();
        let pairs: Vec<_> =
            read.iter().map(|(key, value)| (key.as_str(), value.expose())).collect();
        assert_eq!(pairs, [("AWS_A", "a#b="), ("AWS_B", "c # d"), ("AWS_C", "\"")]);
    }

    #[test]
    fn an_error_names_the_line_but_not_its_text() {
        for line in ["hunter2", "hunter2==", "AWS_B=\"hunter2"] {
            let error = parse(format!("AWS_A=a\n{line}").as_bytes()).unwrap_err();
            let error = format!("{error:#}");
            assert!(error.contains("line 2") && !error.contains("hunter2"), "{error}");
        }
        assert!(parse(b"# nothing\n").is_err());
    }
}
