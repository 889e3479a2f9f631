//! Defines who wrote a command that the cluster runs later.

use crate::id::UserId;
use std::fmt;
use std::str::FromStr;

/// How [`Author::Root`] is written. No ID looks like it.
const ROOT: &str = "root";

/// The one whose rights a stored command runs with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Author {
    /// Root on a manager.
    Root,
    /// A user, who may have been removed since.
    User(UserId),
}

impl fmt::Display for Author {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Author::Root => f.write_str(ROOT),
            Author::User(id) => id.fmt(f),
        }
    }
}

impl FromStr for Author {
    type Err = <UserId as FromStr>::Err;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == ROOT { Ok(Author::Root) } else { text.parse().map(Author::User) }
    }
}
