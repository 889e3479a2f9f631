//! Runs `sops decrypt`. The decrypted text only passes through a pipe.

use anyhow::{Context as _, bail};
use std::io::Write as _;
use std::process::{Command, Stdio};
use weft_stack::Encryption;
use zeroize::Zeroizing;

/// Exit codes of SOPS, from its package `cmd/sops/codes`.
const MAC_MISMATCH: i32 = 51;
const NO_KEY: i32 = 128;

/// Returns the lines that a file had before it was encrypted.
pub(super) fn decrypt(bytes: &[u8], encryption: Encryption) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    as_it_is_or_normalized(bytes, |bytes| run(bytes, encryption))
}

/// SOPS fails on a CRLF or a byte order mark that was added after the encryption. Those that the file
/// had before are covered by its checksum, so it is tried as it is first.
fn as_it_is_or_normalized<T>(
    bytes: &[u8],
    attempt: impl Fn(&[u8]) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    attempt(bytes).or_else(|error| {
        let text = Encryption::normalized(bytes);
        if text.as_bytes() == bytes { Err(error) } else { attempt(text.as_bytes()) }
    })
}

fn run(bytes: &[u8], encryption: Encryption) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    // Only its own format restores the lines: in any other, quotes become part of the values.
    let format = match encryption {
        Encryption::Values => "dotenv",
        Encryption::Whole => "binary",
        Encryption::Other => bail!(
            "it has values that SOPS has encrypted, but is no env file with its metadata: encrypt \
             a file of NAME=VALUE lines whose name ends in .env"
        ),
    };
    let mut child = Command::new("sops")
        .args(["decrypt", "--input-type", format, "--output-type", format])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context(
            "it is encrypted with SOPS, but sops cannot be run: install it from https://getsops.io",
        )?;
    // SOPS reads all of it before it writes, and the end of this statement closes the pipe.
    let written = child.stdin.take().context("sops has no standard input")?.write_all(bytes);
    let output = child.wait_with_output().context("cannot read the output of sops")?;
    let decrypted = Zeroizing::new(output.stdout);
    if !output.status.success() {
        bail!("{}", failure(output.status.code(), &String::from_utf8_lossy(&output.stderr)));
    }
    written.context("cannot pass the file to sops")?;
    Ok(decrypted)
}

/// SOPS quotes the lines that it cannot read, such as a password that was added by hand. So its own
/// words are passed on only where they are about keys.
fn failure(code: Option<i32>, said: &str) -> String {
    match code {
        Some(NO_KEY) => format!("sops has none of its keys:\n{}", said.trim_end()),
        Some(MAC_MISMATCH) => {
            "sops finds that it was altered after its encryption: restore it, and \
                               change it only with \"sops edit\""
                .to_owned()
        }
        Some(_) | None => "sops has failed, as it does if the file was changed without it: run \
                           \"sops decrypt\" on the file to see why"
            .to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_was_saved_on_windows_before_or_after_its_encryption_is_decrypted() {
        let windows = "\u{feff}A=b\r\n";
        for (encrypted, works) in [("A=b\n", true), (windows, true), ("A=c\n", false)] {
            let result = as_it_is_or_normalized(windows.as_bytes(), |bytes| {
                (bytes == encrypted.as_bytes()).then_some(()).context("altered")
            });
            assert_eq!(result.is_ok(), works, "{encrypted:?}");
        }
    }

    #[test]
    fn what_sops_quotes_of_a_file_is_not_passed_on() {
        let said = "Could not decrypt value: Input string sesame does not match sops' data format";
        for code in [Some(25), Some(1), Some(MAC_MISMATCH), None] {
            assert!(!failure(code, said).contains("sesame"), "{code:?}");
        }
        assert!(failure(Some(NO_KEY), "age1dd: FAILED\n").ends_with("age1dd: FAILED"));
    }
}
