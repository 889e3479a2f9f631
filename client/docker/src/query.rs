//! Reads flags in queries: clients write `1`, `true` or `True`.

use serde::{Deserialize, Deserializer};

/// Flag of a query; absent is off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flag(bool);

impl Flag {
    /// Whether it is set.
    pub(crate) fn is_on(self) -> bool {
        self.0
    }
}

impl<'de> Deserialize<'de> for Flag {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Docker takes every other text for true.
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
    fn a_flag_is_on_unless_it_says_no() {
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
