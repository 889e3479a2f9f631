//! Selects the problems and the history that a caller may see, and mutes problems. Pure.

use crate::error::ApiError;
use crate::release::listing;
use weft_core::caller::Scope;
use weft_core::problems::{MAX_EFFECTS, Timeline};
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::command::Change;
use weft_proto::convert::ConvertError;
use weft_proto::object::{Cluster, Service};
use weft_proto::problem::{EntryKind, Mute};
use weft_proto::spec::stack_of;
use weft_proto::time::Timestamp;
use weft_proto::{Name, wire};

/// Maximum number of problems or entries in a response.
const MAX_LISTED: usize = 1_000;
/// Maximum number of mutes; they are part of the cluster's record.
const MAX_MUTES: usize = 500;
/// Maximum length of the reason for a mute, in bytes.
const MAX_REASON: usize = 300;

/// Lists the problems of a stack, or of the cluster.
pub fn list(timeline: &Timeline, stack: Option<&Name>) -> Vec<wire::Problem> {
    let mut listed: Vec<_> = timeline.listed().filter(|(it, _)| it.concerns(stack)).collect();
    listed.sort_by_key(|(problem, _)| problem.mute.is_some());
    let listed = listed.into_iter().take(MAX_LISTED).map(|(problem, since)| problem.to_wire(since));
    listed.map(|it| wire::Problem { stacks: only(it.stacks, stack), ..it }).collect()
}

/// Gives the problems that are worded for the users of a stack the advice that administrators get for
/// the node behind them. Their keys are `CAUSE/NODE/STACK`, and those of a node `CAUSE/NODE`.
pub fn advise_administrator(timeline: &Timeline, listed: &mut [wire::Problem]) {
    let node = |key: &str| key.split('/').nth(1).map(str::to_owned);
    for (problem, _) in timeline.listed().filter(|(it, _)| !it.concerns(None)) {
        let own = listed.iter_mut().find(|it| it.key == problem.key);
        let cause = timeline
            .listed()
            .find(|(it, _)| it.concerns(None) && node(&it.key) == node(&problem.key));
        if let Some((own, (cause, since))) = own.zip(cause) {
            let cause = cause.to_wire(since);
            (own.remedy, own.command) = (cause.remedy, cause.command);
        }
    }
}

/// Lists the mutes of problems that have ended.
pub fn idle_mutes(state: &State, timeline: &Timeline, now: Timestamp) -> Vec<wire::ProblemMute> {
    let mutes = state.cluster().into_iter().flat_map(|cluster| &cluster.mutes);
    let idle = mutes
        .filter(|(key, mute)| mute.until > now && timeline.listed().all(|(it, _)| it.key != **key));
    idle.map(|(key, mute)| mute.to_wire(key)).collect()
}

/// Hides the names of other stacks.
fn only(stacks: Vec<String>, stack: Option<&Name>) -> Vec<String> {
    stacks.into_iter().filter(|it| stack.is_none_or(|own| own.as_str() == it)).collect()
}

/// Selects records from the history of problems.
pub fn history(
    state: &State,
    records: Vec<wire::HistoryRecord>,
    stack: Option<&Name>,
    request: &wire::ListHistoryRequest,
) -> wire::ListHistoryResponse {
    let service = request.object_id.parse().ok().and_then(|id| state.service(id));
    let is_selected = |entry: &wire::HistoryEntry| {
        let is_its_release = service.is_some_and(|it| is_release_of(state, entry, it));
        let is_about_it = entry.object.as_ref().is_some_and(|it| it.id == request.object_id);
        (request.object_id.is_empty() || is_about_it || is_its_release)
            && (entry.ended_ms == 0 || entry.ended_ms >= request.since_ms)
            && (request.until_ms == 0 || entry.at_ms <= request.until_ms)
    };
    let visible = records.into_iter().filter_map(|record| {
        let entry = record.entry?;
        let stacks = only(entry.stacks, stack);
        let is_visible = if stack.is_some() { !stacks.is_empty() } else { record.for_cluster };
        is_visible.then_some(wire::HistoryEntry { stacks, ..entry })
    });
    let mut entries: Vec<_> = visible.filter(is_selected).collect();
    entries.sort_by_key(|entry| entry.at_ms);
    let surplus = entries.len().saturating_sub(MAX_LISTED);
    wire::ListHistoryResponse { entries: entries.split_off(surplus), truncated: surplus > 0 }
}

/// Checks whether an entry is a release that has changed a service. Of a release that is no longer
/// kept, only the time is known, so it counts unless it had ended before the service was created.
fn is_release_of(state: &State, entry: &wire::HistoryEntry, service: &Service) -> bool {
    let Some(stack) = stack_of(&service.spec.labels) else { return false };
    if entry.kind.parse() != Ok(EntryKind::Release) || !entry.stacks.iter().any(|it| it == stack) {
        return false;
    }
    // A stack that is deployed again after its removal repeats the numbers.
    let kept = state
        .releases_of(stack)
        .into_iter()
        .find(|it| it.number == entry.number && it.meta.created_at.as_millis() == entry.at_ms);
    let name = service.spec.name.as_str();
    match kept {
        Some(release) => listing::changes(release).iter().any(|it| it.service == name),
        None => entry.ended_ms == 0 || entry.ended_ms >= service.meta.created_at.as_millis(),
    }
}

/// Checks whether the caller may mute a problem. A stack's users may not mute it for others.
pub fn may_mute(timeline: &Timeline, scope: &Scope, key: &str) -> bool {
    timeline.listed().any(|(problem, _)| {
        problem.key == key
            && (scope.only().is_none()
                || problem.concerns(scope.only()) && problem.stacks.len() == 1)
    })
}

/// Mutes a problem as it is now, and drops mutes that have ended, which may include this one.
pub fn mute(
    state: &State,
    timeline: &Timeline,
    key: &str,
    mut mute: Mute,
    now: Timestamp,
) -> Result<Decision<()>, ApiError> {
    if mute.reason.len() > MAX_REASON {
        return Err(ConvertError::at("reason", format!("is longer than {MAX_REASON} bytes")).into());
    }
    if let Some((problem, _)) = timeline.listed().find(|(problem, _)| problem.key == key) {
        mute.object_name.clone_from(&problem.object.name);
        mute.severity = Some(problem.severity);
        mute.effects.clone_from(&problem.effects);
    } else if let Some(known) = state.cluster().and_then(|cluster| cluster.mutes.get(key)) {
        mute = Mute { until: mute.until, by: mute.by, reason: mute.reason, ..known.clone() };
    }
    let mut changes = Vec::new();
    if let Some(cluster) = state.cluster() {
        let mut cluster = Cluster::clone(cluster);
        cluster.mutes.insert(key.to_owned(), mute);
        cluster.mutes.retain(|_, mute| mute.until > now);
        if cluster.mutes.len() > MAX_MUTES {
            let why = format!("{MAX_MUTES} problems are muted already: unmute some");
            return Err(ConvertError::at("key", why).into());
        }
        if cluster.mutes.values().map(|it| it.effects.len()).sum::<usize>() > MAX_EFFECTS {
            return Err(ConvertError::at(
                "key",
                "too many services are muted already: unmute some",
            )
            .into());
        }
        changes.push(Change::update(cluster));
    }
    Ok(Decision { changes, outcome: () })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{name, state};
    use weft_core::problems::Problem;

    /// Problems of no stack, of `shop`, of `bank`, and of both.
    const STACKS: [&[&str]; 4] = [&[], &["shop"], &["bank"], &["bank", "shop"]];

    #[test]
    fn a_user_of_a_stack_sees_its_problems_and_mutes_those_that_are_only_its_own() {
        let problem = |stacks: &[&str]| {
            let mut problem = Problem::new(stacks.concat(), wire::ObjectRef::default(), "");
            problem.stacks = stacks.iter().map(ToString::to_string).collect();
            problem
        };
        let mut timeline = Timeline::new(Timestamp::default());
        timeline.observe(STACKS.map(problem).into(), Timestamp::default());
        assert_eq!(list(&timeline, None).len(), 4);
        let shop = Scope::stack(name("shop"));
        let seen: Vec<_> = list(&timeline, shop.only()).into_iter().map(|it| it.stacks).collect();
        assert_eq!(seen, [["shop"], ["shop"]]);
        let allowed = STACKS.map(|stacks| may_mute(&timeline, &shop, &problem(stacks).key));
        assert_eq!(allowed, [false, true, false, false]);
    }

    #[test]
    fn an_administrator_gets_the_advice_for_the_node_behind_a_problem_of_a_stack() {
        let problem = |key: &str, remedy: &str, for_cluster: bool| {
            let stacks = Vec::from_iter((!for_cluster).then(|| "shop".to_owned()));
            let (key, remedy) = (key.to_owned(), remedy.to_owned());
            let problem = Some(wire::Problem { key, remedy, stacks, ..Default::default() });
            Problem::from(wire::ProblemRecord {
                problem,
                for_cluster,
                listed: true,
                ..Default::default()
            })
        };
        let problems = vec![
            problem("node-down/n1", "Start n1.", true),
            problem("node-down/n2", "Start n2.", true),
            problem("node-down/n2/shop", "Tell an administrator.", false),
        ];
        let mut timeline = Timeline::new(Timestamp::default());
        timeline.observe(problems, Timestamp::default());
        let mut listed = list(&timeline, Some(&name("shop")));
        advise_administrator(&timeline, &mut listed);
        assert_eq!(Vec::from_iter(listed.iter().map(|it| it.remedy.as_str())), ["Start n2."]);
    }

    #[test]
    fn the_history_is_limited_to_a_stack_and_a_time() {
        let record = |(stacks, at_ms): (&[&str], i64)| {
            let stacks = stacks.iter().map(ToString::to_string).collect();
            let entry = wire::HistoryEntry { stacks, at_ms, ended_ms: at_ms, ..Default::default() };
            wire::HistoryRecord { entry: Some(entry), for_cluster: true }
        };
        let times = |stack: Option<&Name>, since_ms, until_ms| {
            let records = STACKS.into_iter().zip(1..).map(record).collect();
            let request = wire::ListHistoryRequest { since_ms, until_ms, ..Default::default() };
            let entries = history(&state(Vec::new()), records, stack, &request).entries;
            entries.iter().map(|entry| entry.at_ms).collect::<Vec<_>>()
        };
        assert_eq!(times(Some(&name("shop")), 0, 0), [2, 4]);
        assert_eq!(times(None, 2, 3), [2, 3]);
    }
}
