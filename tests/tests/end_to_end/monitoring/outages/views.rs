//! Reads every place in which users look for problems.

use crate::monitoring::console::Page;
use serde_json::Value;
use weft_proto::defaults::HEALTH_PORT;
use weft_rig::Host;
use weft_tests::get_from;

pub(super) const VIEWS: [&str; 6] = ["status", "exit-code", "top", "doctor", "metrics", "console"];

/// Returns each problem of `weft status`, and the views that have it.
pub(super) fn read(manager: &Host, page: &Page) -> anyhow::Result<Vec<(Value, Vec<&'static str>)>> {
    let status = manager.weft(&["status", "--format", "json"])?;
    let json: Value = serde_json::from_str(&status.stdout).unwrap_or_default();
    let Some(problems) = json["problems"].as_array().filter(|all| !all.is_empty()) else {
        return Ok(Vec::new());
    };
    let (top, doctor) = (manager.weft(&["top"])?.stdout, manager.weft(&["doctor"])?.stdout);
    let url = format!("http://{}:{HEALTH_PORT}/metrics", manager.addr());
    let metrics = get_from(manager, &url).unwrap_or_default();
    let console = page.first_message().unwrap_or_default();
    let views_of = |problem: &Value| {
        let title = problem["title"].as_str().filter(|title| !title.is_empty());
        let labels = [
            format!("object={}", problem["object"]["name"]),
            format!("cause={}", problem["cause"]),
        ];
        let mut samples = metrics.lines().filter(|line| line.starts_with("weft_problem{"));
        let mut overview = console["problems"].as_array().into_iter().flatten();
        let shown = [
            json["healthy"] == false,
            !status.success(),
            title.is_some_and(|title| top.contains(title)),
            title.is_some_and(|title| doctor.contains(title)),
            samples.any(|line| labels.iter().all(|label| line.contains(label))),
            overview.any(|it| it["title"] == problem["title"]),
        ];
        VIEWS.into_iter().zip(shown).filter_map(|(view, has)| has.then_some(view)).collect()
    };
    Ok(problems.iter().map(|problem| (problem.clone(), views_of(problem))).collect())
}
