//! Parses boolean query parameters: clients send `1`, `true` or `True`.

use serde::{Deserialize, Deserializer};

/// A boolean query parameter; false if absent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flag(bool);

impl Flag {
    pub(crate) fn is_on(self) -> bool {
        self.0
    }
}

impl<'de> Deserialize<'de> for Flag {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Docker treats every other value as true.
        let text = String::deserialize(deserializer)?.trim().to_lowercase();
        Ok(Flag(!["", "0", "no", "false", "none"].contains(&text.as_str())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::extract::Query;

    #[derive(Debug, Default, Deserialize)]
    #[serde(default)]
    struct Flags {
        follow: Flag,
    }

    #[test]
    fn a_flag_is_on_unless_it_has_a_false_value() {
        for (query, on) in [
            ("follow=1", true),
            ("follow=true", true),
            ("follow=True", true),
            ("follow=0", false),
            ("follow=false", false),
            ("follow=", false),
            ("", false),
        ] {
            let uri = format!("http://docker/logs?{query}").parse().unwrap();
            let Query(flags) = Query::<Flags>::try_from_uri(&uri).unwrap();
            assert_eq!(flags.follow.is_on(), on, "{query}");
        }
    }
}
