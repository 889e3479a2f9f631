//! Recognizes the files that SOPS has encrypted.

use crate::encoding;
use crate::variables::env_syntax::Value;

/// How every encrypted value begins.
const CIPHERTEXT: &str = "ENC[AES256_GCM,";

/// How the names of SOPS's own lines in an env file begin.
pub(super) const METADATA: &str = "sops_";

/// How SOPS has encrypted a file. It chooses that by the file's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// An env file, value by value.
    Values,
    /// The file as a whole, as for a name such as `.env.production`.
    Whole,
    /// As YAML, JSON or INI, or its metadata is missing.
    Other,
}

impl Encryption {
    /// Returns `None` for a plain file.
    pub fn of(bytes: &[u8]) -> Option<Encryption> {
        let text = Encryption::normalized(bytes);
        if !text.contains(CIPHERTEXT) {
            return None;
        }
        if text.lines().any(|line| line.starts_with("sops_mac=")) {
            return Some(Encryption::Values);
        }
        let json = serde_json::from_str::<serde_json::Value>(&text).unwrap_or_default();
        let is_whole = json["data"].is_string() && json["sops"].is_object();
        Some(if is_whole { Encryption::Whole } else { Encryption::Other })
    }

    /// Returns the text of a file without what Git or an editor may have added on Windows.
    pub fn normalized(bytes: &[u8]) -> String {
        encoding::decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into_owned())
    }
}

pub(super) fn is_ciphertext(value: &Value) -> bool {
    matches!(value, Value::Template(text) if text.starts_with(CIPHERTEXT))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_ciphertext_never_counts_as_plain() {
        let value = "ENC[AES256_GCM,data:WA==,iv:qX,tag:vM,type:str]";
        for (text, encryption) in [
            ("A=b\nsops_version=3".to_owned(), None),
            (format!("A={value}\nsops_mac={value}"), Some(Encryption::Values)),
            (format!(r#"{{"data": "{value}", "sops": {{}}}}"#), Some(Encryption::Whole)),
            (format!("A: {value}\nsops:\n  mac: {value}"), Some(Encryption::Other)),
            (format!("A={value}"), Some(Encryption::Other)),
        ] {
            assert_eq!(Encryption::of(text.as_bytes()), encryption, "{text}");
            let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            assert_eq!(Encryption::of(windows.as_bytes()), encryption, "{text}");
        }
    }
}
