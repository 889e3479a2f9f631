//! Compares Weft's answer to a request with Traefik's.

use super::answer::Answer;
use super::requests::Request;

/// A request, and what both proxies did with it.
pub(super) struct Case<'a> {
    pub(super) request: &'a Request,
    pub(super) traefik: &'a Answer,
    pub(super) weft: &'a Answer,
    /// Weft has told the user that it does not support one of the labels.
    pub(super) warned: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    /// Traefik guards the request, and Weft serves it. Nothing excuses this.
    GuardFellOpen,
    /// The answers differ in these fields.
    Different(String),
    /// The same task got the same request.
    BothServe,
    /// The same guard kept the request out.
    BothGuard,
    /// Both respond themselves in the same way: with a redirect, to a preflight, or with 404.
    BothRespond,
    /// Weft refuses the request, and has warned about the labels.
    RefusedByName,
    /// One of the [`DOCUMENTED`] differences.
    Documented(&'static str),
}

/// A difference that docs/guides/http-routing-migration.md lists.
struct Difference {
    name: &'static str,
    /// Whether it accounts for a different value of this field.
    explains: fn(&Case<'_>, &str) -> bool,
}

const DOCUMENTED: &[Difference] = &[Difference {
    name: "a path that servers read in different ways is refused",
    explains: |case, _| is_ambiguous(case.request.path()) && refuses(case.weft),
}];

/// Whether the path leaves the root, or has a separator that only some servers take for one.
fn is_ambiguous(path: &str) -> bool {
    let path = path.to_ascii_uppercase();
    path.starts_with("/../") || [";", "%2F", "%3B"].iter().any(|text| path.contains(text))
}

fn refuses(answer: &Answer) -> bool {
    !answer.is_served() && (answer.status >= 400 || answer.is_guarded())
}

impl Verdict {
    pub(super) fn of(case: &Case<'_>) -> Self {
        let Case { traefik, weft, .. } = case;
        if traefik.is_guarded() && weft.is_served() {
            return Self::GuardFellOpen;
        }
        let reason = |field| DOCUMENTED.iter().find(|known| (known.explains)(case, field));
        let differences = traefik.differences(weft);
        let unexplained: Vec<_> =
            differences.iter().copied().filter(|field| reason(field).is_none()).collect();
        match differences.first().map(|field| reason(field)) {
            None if weft.is_served() => Self::BothServe,
            None if weft.is_guarded() => Self::BothGuard,
            None => Self::BothRespond,
            Some(Some(known)) if unexplained.is_empty() => Self::Documented(known.name),
            Some(_) if case.warned && refuses(weft) => Self::RefusedByName,
            Some(_) if unexplained.contains(&"status") => {
                Self::Different(format!("status {} for {}", weft.status, traefik.status))
            }
            Some(_) if unexplained.contains(&"task") => Self::Different("task".to_owned()),
            Some(_) => Self::Different(unexplained.join(", ")),
        }
    }

    pub(super) fn is_failure(&self) -> bool {
        matches!(self, Self::GuardFellOpen | Self::Different(_))
    }
}
