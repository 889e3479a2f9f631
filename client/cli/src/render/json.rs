//! Formats JSON. Times are milliseconds of Unix time; each is repeated in RFC 3339 under a key that
//! ends with `_utc`.

use crate::render::time::rfc3339;
use serde::Serialize;
use serde_json::Serializer;
use serde_json::ser::{CompactFormatter, Formatter, PrettyFormatter};
use std::io;
use std::io::Write;
use weft_proto::time::Timestamp;

/// Names of the fields that are times.
const TIMES: [&str; 41] = [
    "asked",
    "at",
    "born",
    "certificate_expires_ms",
    "checked",
    "claimed_at",
    "created",
    "created_at",
    "data_at",
    "differs_since",
    "ended",
    "expires",
    "expires_ms",
    "failing_since",
    "former_ttl_ends",
    "healthy_since",
    "held_until",
    "last_skipped",
    "modified",
    "muted_until",
    "next_attempt_ms",
    "next_run",
    "not_after",
    "removed_at",
    "renew_at",
    "replaced",
    "replaced_at",
    "retry_at",
    "scheduled",
    "since",
    "skipped",
    "started",
    "started_ms",
    "tags_kept_until",
    "taken_at_ms",
    "time_ms",
    "told_at",
    "tried_at",
    "updated_at",
    "waits_until",
    "writer",
];

/// Smaller numbers are not treated as times: zero means unset, and a user-named quantity may share
/// a key with a time. This is a day in 1973.
const EARLIEST: i64 = 100_000_000_000;

/// Formats a value on one line.
pub(crate) fn line(value: &(impl Serialize + ?Sized)) -> serde_json::Result<String> {
    format(value, CompactFormatter)
}

/// Formats a value with a line for each field.
pub(crate) fn pretty(value: &(impl Serialize + ?Sized)) -> serde_json::Result<String> {
    format(value, PrettyFormatter::new())
}

fn format(
    value: &(impl Serialize + ?Sized),
    formatter: impl Formatter,
) -> serde_json::Result<String> {
    let mut bytes = Vec::new();
    let formatter = TimeFormatter { inner: formatter, within_key: false, key: String::new() };
    value.serialize(&mut Serializer::with_formatter(&mut bytes, formatter))?;
    // The serializer writes only UTF-8.
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Wraps `inner` and adds a `_utc` field after each time.
struct TimeFormatter<F> {
    inner: F,
    within_key: bool,
    /// Name of the field whose value comes next.
    key: String,
}

impl<F: Formatter> TimeFormatter<F> {
    fn repeat<W: ?Sized + Write>(&mut self, writer: &mut W, value: i64) -> io::Result<()> {
        if self.within_key {
            return Ok(());
        }
        let key = std::mem::take(&mut self.key);
        if value < EARLIEST || !TIMES.contains(&key.as_str()) {
            return Ok(());
        }
        let name = key.strip_suffix("_ms").unwrap_or(&key);
        self.inner.end_object_value(writer)?;
        self.inner.begin_object_key(writer, false)?;
        write!(writer, "\"{name}_utc\"")?;
        self.inner.end_object_key(writer)?;
        self.inner.begin_object_value(writer)?;
        write!(writer, "\"{}\"", rfc3339(Timestamp::from_millis(value)))
    }
}

impl<F: Formatter> Formatter for TimeFormatter<F> {
    fn write_i64<W: ?Sized + Write>(&mut self, writer: &mut W, value: i64) -> io::Result<()> {
        self.inner.write_i64(writer, value)?;
        self.repeat(writer, value)
    }

    fn write_u64<W: ?Sized + Write>(&mut self, writer: &mut W, value: u64) -> io::Result<()> {
        self.inner.write_u64(writer, value)?;
        self.repeat(writer, i64::try_from(value).unwrap_or_default())
    }

    fn write_string_fragment<W: ?Sized + Write>(
        &mut self,
        writer: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        if self.within_key {
            self.key.push_str(fragment);
        }
        self.inner.write_string_fragment(writer, fragment)
    }

    fn begin_array<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.key.clear();
        self.inner.begin_array(writer)
    }

    fn end_array<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.inner.end_array(writer)
    }

    fn begin_array_value<W: ?Sized + Write>(
        &mut self,
        writer: &mut W,
        first: bool,
    ) -> io::Result<()> {
        self.inner.begin_array_value(writer, first)
    }

    fn end_array_value<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.inner.end_array_value(writer)
    }

    fn begin_object<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.inner.begin_object(writer)
    }

    fn end_object<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.inner.end_object(writer)
    }

    fn begin_object_key<W: ?Sized + Write>(
        &mut self,
        writer: &mut W,
        first: bool,
    ) -> io::Result<()> {
        self.key.clear();
        self.within_key = true;
        self.inner.begin_object_key(writer, first)
    }

    fn end_object_key<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.within_key = false;
        self.inner.end_object_key(writer)
    }

    fn begin_object_value<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.inner.begin_object_value(writer)
    }

    fn end_object_value<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.inner.end_object_value(writer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
    use std::fs;
    use std::path::Path;

    #[test]
    fn times_get_a_utc_field_and_other_values_are_unchanged() {
        let value = json!({
            "at": 1_795_187_045_678_i64,
            "expires_ms": 1_795_187_045_678_i64,
            "labels": {"at": "1795187045678"},
            "list": [{"since": 0}, {"memory_bytes": 1_795_187_045_678_i64}],
            "since": null,
        });
        let text = pretty(&value).unwrap();
        let mut read: Value = serde_json::from_str(&text).unwrap();
        let fields = read.as_object_mut().unwrap();
        for name in ["at_utc", "expires_utc"] {
            let time = fields.remove(name);
            assert_eq!(time, Some("2026-11-20T15:04:05.678Z".into()), "{text}");
        }
        assert_eq!(read, value);
        let lines: Vec<&str> = text.lines().take(4).collect();
        assert_eq!(lines[1], "  \"at\": 1795187045678,");
        assert_eq!(lines[2], "  \"at_utc\": \"2026-11-20T15:04:05.678Z\",");
        let plain = json!({"a": [1, {"b": "c\"d"}], "e": {}});
        assert_eq!(line(&plain).unwrap(), plain.to_string());
    }

    /// The fields of objects and rows whose type is a time.
    #[test]
    fn every_time_is_known_by_its_name() {
        let own = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut found = 0;
        for dir in [own.join("src/render"), own.join("../../proto/src/object")] {
            for file in fs::read_dir(dir).unwrap() {
                let text = fs::read_to_string(file.unwrap().path()).unwrap();
                for line in text.lines() {
                    let Some((name, kind)) = line.trim().split_once(": ") else {
                        continue;
                    };
                    let name = ["pub(crate) ", "pub "].iter().find_map(|p| name.strip_prefix(p));
                    let time = ["Timestamp,", "Option<Timestamp>,"].contains(&kind);
                    if let Some(name) = name.filter(|_| time) {
                        assert!(TIMES.contains(&name), "{name} is a time");
                        found += 1;
                    }
                }
            }
        }
        assert!(found > 20, "{found}");
    }
}
