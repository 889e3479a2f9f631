//! Looks up values by server name, with wildcards.

use std::collections::HashMap;
use weft_routes::HostPattern;

/// The names that a value applies to; `None` is the default for all other names.
pub(crate) type Scope = Option<HostPattern>;

/// Formats a scope for users.
pub(crate) fn format_scope(scope: &Scope) -> String {
    match scope {
        Some(HostPattern::Exact(name)) => name.clone(),
        Some(HostPattern::Suffix(suffix)) => format!("*{suffix}"),
        Some(HostPattern::Prefix(prefix)) => format!("{prefix}*"),
        None => "all other hosts".to_owned(),
    }
}

/// Values by server name.
#[derive(Debug)]
pub(crate) struct SniMap<T> {
    exact: HashMap<String, T>,
    suffixes: HashMap<String, T>,
    prefixes: HashMap<String, T>,
    rest: Option<T>,
}

impl<T> Default for SniMap<T> {
    fn default() -> Self {
        Self {
            exact: HashMap::new(),
            suffixes: HashMap::new(),
            prefixes: HashMap::new(),
            rest: None,
        }
    }
}

impl<T> SniMap<T> {
    /// Inserts a value, unless `keep` returns true for the existing one.
    pub(crate) fn insert(&mut self, scope: Scope, value: T, keep: impl Fn(&T) -> bool) {
        let (names, name) = match scope {
            Some(HostPattern::Exact(name)) => (&mut self.exact, name),
            Some(HostPattern::Suffix(name)) => (&mut self.suffixes, name),
            Some(HostPattern::Prefix(name)) => (&mut self.prefixes, name),
            None => {
                if !self.rest.as_ref().is_some_and(keep) {
                    self.rest = Some(value);
                }
                return;
            }
        };
        if !names.get(&name).is_some_and(keep) {
            names.insert(name, value);
        }
    }

    /// Returns the value of exactly this scope.
    pub(crate) fn get(&self, scope: &Scope) -> Option<&T> {
        match scope {
            Some(HostPattern::Exact(name)) => self.exact.get(name),
            Some(HostPattern::Suffix(name)) => self.suffixes.get(name),
            Some(HostPattern::Prefix(name)) => self.prefixes.get(name),
            None => self.rest.as_ref(),
        }
    }

    /// Returns the value for a typical name in this scope.
    pub(crate) fn find_scope(&self, scope: &Scope) -> Option<&T> {
        let name = scope.is_some().then(|| format_scope(scope));
        self.find(name.as_deref())
    }

    /// Returns the exact match, or else the longest wildcard match, or else the default. `name` is
    /// `None` if the client sent no SNI.
    pub(crate) fn find(&self, name: Option<&str>) -> Option<&T> {
        name.and_then(|name| {
            let dots = || name.match_indices('.').map(|(at, _)| at);
            let suffix = |at| self.suffixes.get(name.get(at..)?);
            let prefix = |at: usize| self.prefixes.get(name.get(..=at)?);
            self.exact
                .get(name)
                .or_else(|| dots().find_map(suffix))
                .or_else(|| dots().rev().find_map(prefix))
        })
        .or(self.rest.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exact_names_win_over_wildcards_and_wildcards_over_the_default() {
        let mut names = SniMap::default();
        let scopes = [
            Some(HostPattern::Exact("a.x.test".to_owned())),
            Some(HostPattern::Suffix(".x.test".to_owned())),
            Some(HostPattern::Suffix(".b.x.test".to_owned())),
            Some(HostPattern::Prefix("shop.".to_owned())),
        ];
        for scope in scopes {
            names.insert(scope.clone(), format_scope(&scope), |_| false);
        }
        assert_eq!(names.find(Some("y.test")), None);
        assert_eq!(names.find(None), None);
        names.insert(None, format_scope(&None), |_| false);
        for (name, expected) in [
            ("a.x.test", "a.x.test"),
            ("c.x.test", "*.x.test"),
            ("c.b.x.test", "*.b.x.test"),
            ("shop.test", "shop.*"),
            ("x.test", "all other hosts"),
        ] {
            assert_eq!(names.find(Some(name)).unwrap(), expected);
        }
        assert_eq!(names.find(None).unwrap(), "all other hosts");
    }

    #[test]
    fn an_existing_value_can_be_kept() {
        let mut names = SniMap::default();
        for value in [2, 1, 3] {
            names.insert(None, value, |old| *old > value);
        }
        assert_eq!(names.find(None), Some(&3));
    }
}
