//! Parses the middlewares that change the path.

use crate::labels::keys::Keys;
use crate::labels::traefik::redirects::substitution;
use crate::labels::values;
use crate::step::{PathChange, Step};
use crate::substitution::Expressions;

pub(super) fn read(keys: &Keys<'_>, patterns: &Expressions) -> impl Iterator<Item = Step> {
    let strip =
        keys.read("stripprefix.prefixes", |text| values::list(text).map(values::path).collect());
    let strip_patterns = keys.read("stripprefixregex.regex", |text| {
        values::list(text).map(|text| patterns.parse(text)).collect()
    });
    let changes = [
        strip.map(PathChange::StripPrefix),
        strip_patterns.map(PathChange::StripPattern),
        keys.read("addprefix.prefix", values::path).map(PathChange::AddPrefix),
        keys.read("replacepath.path", values::path).map(PathChange::Replace),
        substitution(keys, "replacepathregex", patterns).map(PathChange::Substitute),
    ];
    changes.into_iter().flatten().map(Step::Path)
}
