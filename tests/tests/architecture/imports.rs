//! Finds the paths that a source file names. Relies on the formatter: imports are merged by module,
//! so their braces never nest.

/// The code of a file without comments and without its test module.
pub(crate) fn product_code(text: &str) -> String {
    let end = text.find("#[cfg(test)]\nmod tests {").unwrap_or(text.len());
    let lines = text[..end].lines().map(|line| line.split("//").next().unwrap_or_default());
    lines.filter(|line| !line.contains("pub(in ")).collect::<Vec<_>>().join("\n")
}

/// Paths that start with `root::`, without it. `a::{b, c}` yields `a::b` and `a::c`.
pub(crate) fn paths_from(code: &str, root: &str) -> Vec<String> {
    let is_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    let prefix = format!("{root}::");
    let mut found = Vec::new();
    for (at, _) in code.match_indices(&prefix) {
        if code[..at].ends_with(|c| is_path(c) || c == '$') {
            continue;
        }
        let rest = &code[at + prefix.len()..];
        let (path, rest) = rest.split_at(rest.find(|c| !is_path(c)).unwrap_or(rest.len()));
        match rest.strip_prefix('{').and_then(|group| group.split_once('}')) {
            Some((group, _)) => {
                let names = group.split(',').filter_map(|item| item.split_whitespace().next());
                found.extend(names.map(|name| format!("{path}{name}")));
            }
            None => found.push(path.to_owned()),
        }
    }
    found
}

/// Paths within its own crate that `module` names, by `crate::` or `super::`, from the crate's root.
pub(crate) fn own_paths(module: &str, code: &str) -> Vec<String> {
    let relative = paths_from(code, "super").into_iter().map(|path| {
        let ups = 1 + path.matches("super::").count();
        let parents: Vec<&str> = module.split("::").collect();
        let base = &parents[..parents.len().saturating_sub(ups)];
        [base, &[path.trim_start_matches("super::")]].concat().join("::")
    });
    paths_from(code, "crate").into_iter().chain(relative).collect()
}

/// The innermost of `modules` that contains `path`.
pub(crate) fn owner<'a>(modules: impl IntoIterator<Item = &'a str>, path: &str) -> Option<&'a str> {
    let contains = |module: &&str| {
        path.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
    };
    modules.into_iter().filter(contains).max_by_key(|module| module.len())
}

#[test]
fn paths_are_found_by_crate_by_super_and_in_groups() {
    let code = "use crate::a::{b, c as d};\nuse super::e;\nfn f() { super::super::g::h() }";
    assert_eq!(own_paths("x::y", code), ["a::b", "a::c", "x::e", "g::h"]);
    assert!(paths_from("use not_nix::a;", "nix").is_empty());
}

#[test]
fn comments_and_tests_are_not_product_code() {
    let text = "/// See [`crate::a`].\nuse crate::b;\n#[cfg(test)]\nmod tests {\n use crate::c;\n}";
    assert_eq!(own_paths("x", &product_code(text)), ["b"]);
}
