//! Formats the results as a Markdown table and as JSON. Pure.

use crate::stats::{Spread, ratios};
use serde::{Deserialize, Deserializer, Serialize};
use std::borrow::Cow;

/// Direction in which it is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Better {
    /// Higher is better: rates.
    More,
    /// Lower is better: times and sizes.
    Less,
}

/// The reference of a comparison: another product, or a hardware limit, measured in the same run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Peer {
    /// Its name and version.
    pub(crate) name: String,
    /// One value for each round.
    #[serde(deserialize_with = "numbers")]
    pub(crate) values: Vec<f64>,
}

/// A goal as a ratio to the peer, or as a value where there is no peer.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Goal {
    /// First milestone.
    pub(crate) first: f64,
    /// Final goal.
    pub(crate) moonshot: f64,
}

/// A measured quantity.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Measurement {
    /// Metric, as in `P1`.
    pub(crate) metric: Cow<'static, str>,
    /// Description.
    pub(crate) what: String,
    /// Unit of the values.
    pub(crate) unit: Cow<'static, str>,
    /// Direction in which it is better.
    pub(crate) better: Better,
    /// One value for each round.
    #[serde(deserialize_with = "numbers")]
    pub(crate) values: Vec<f64>,
    /// Reference to compare with.
    pub(crate) peer: Option<Peer>,
    /// Goal.
    pub(crate) goal: Option<Goal>,
}

impl Measurement {
    /// Creates a measurement without a peer or goal.
    pub(crate) fn new(
        metric: &'static str,
        what: impl Into<String>,
        unit: &'static str,
        better: Better,
        values: Vec<f64>,
    ) -> Measurement {
        Measurement {
            metric: metric.into(),
            what: what.into(),
            unit: unit.into(),
            better,
            values,
            peer: None,
            goal: None,
        }
    }

    /// Adds the values of a peer in the same rounds.
    #[must_use]
    pub(crate) fn compared_with(
        mut self,
        name: impl Into<String>,
        values: Vec<f64>,
    ) -> Measurement {
        self.peer = Some(Peer { name: name.into(), values });
        self
    }

    /// Adds a goal.
    #[must_use]
    pub(crate) fn goal(mut self, first: f64, moonshot: f64) -> Measurement {
        self.goal = Some(Goal { first, moonshot });
        self
    }

    /// Ratios to the peer, by round.
    pub(crate) fn ratio(&self) -> Option<Spread> {
        Spread::of(&ratios(&self.values, &self.peer.as_ref()?.values))
    }

    /// The same, turned so that more than 1 favors Weft.
    pub(crate) fn advantage(&self) -> Option<Spread> {
        match self.better {
            Better::More => self.ratio(),
            Better::Less => Spread::of(&ratios(&self.peer.as_ref()?.values, &self.values)),
        }
    }

    /// Result in relation to the goal.
    pub(crate) fn verdict(&self) -> &'static str {
        let reached = match self.peer {
            Some(_) => self.ratio(),
            None => Spread::of(&self.values),
        };
        let (Some(goal), Some(reached)) = (self.goal, reached) else {
            return "";
        };
        let good = |wanted: f64| match self.better {
            Better::More => reached.median >= wanted,
            Better::Less => reached.median <= wanted,
        };
        match (good(goal.moonshot), good(goal.first)) {
            (true, _) => "moonshot",
            (false, true) => "reached",
            (false, false) => "missed",
        }
    }

    fn row(&self) -> String {
        let peer = match &self.peer {
            Some(peer) => format!("{} {}", peer.name, figure(&peer.values, &self.unit)),
            None => "-".to_owned(),
        };
        let ratio = self.ratio().map_or_else(|| "-".to_owned(), |r| format!("{} x", spread(&r)));
        let goal = self.goal.map_or_else(String::new, |goal| {
            let unit = if self.peer.is_some() { "x" } else { &self.unit };
            format!("{} / {} {unit}", number(goal.first), number(goal.moonshot))
        });
        format!(
            "| {} | {} | {} | {peer} | {ratio} | {goal} | {} |",
            self.metric,
            self.what,
            figure(&self.values, &self.unit),
            self.verdict()
        )
    }
}

/// Environment of a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Environment {
    /// Time, in milliseconds since 1970.
    pub(crate) at_ms: i64,
    /// Number of CPUs.
    pub(crate) cpus: usize,
    /// The kernel's release.
    pub(crate) kernel: String,
    /// Release build.
    pub(crate) release: bool,
    /// One-minute load averages, at the start and after each metric.
    pub(crate) load: Vec<f64>,
}

/// Results of a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// Environment.
    pub(crate) surroundings: Environment,
    /// Measurements, in order.
    pub(crate) findings: Vec<Measurement>,
    /// Tables of metrics that have a form of their own, in Markdown.
    pub(crate) tables: Vec<String>,
    /// Notes for the reader: slopes, and what could not be measured and why.
    pub(crate) notes: Vec<String>,
}

impl Report {
    /// Adds a measurement and prints it immediately, since a run takes long.
    pub(crate) fn add(&mut self, measurement: Measurement) {
        eprintln!("{}", measurement.row());
        self.findings.push(measurement);
    }

    /// Adds a note and prints it immediately.
    pub(crate) fn note(&mut self, note: impl Into<String>) {
        let note = note.into();
        eprintln!("note: {note}");
        self.notes.push(note);
    }

    /// Formats the table with its notes.
    pub(crate) fn markdown(&self) -> String {
        let s = &self.surroundings;
        let load = Spread::of(&s.load).map_or_else(|| "unknown".to_owned(), |l| spread(&l));
        let build = if s.release { "release" } else { "DEBUG (results are not meaningful)" };
        let mut lines = vec![
            format!("{} CPUs, Linux {}, load average {load}, {build} build.", s.cpus, s.kernel),
            "Values are medians with quartiles; ratios are Weft to peer, computed per round."
                .to_owned(),
            String::new(),
        ];
        if !self.findings.is_empty() {
            let head = "| metric | what | weft | peer | ratio | goal: first / moonshot | verdict |";
            lines.extend([head, "|---|---|---|---|---|---|---|"].map(str::to_owned));
            lines.extend(self.findings.iter().map(Measurement::row));
            lines.push(String::new());
        }
        lines.extend(self.tables.iter().map(|table| format!("{table}\n")));
        lines.extend(self.notes.iter().map(|note| format!("- {note}")));
        lines.push(String::new());
        lines.join("\n")
    }
}

/// Reads values of which some may have failed: JSON has `null` for what is not finite.
fn numbers<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<f64>, D::Error> {
    let values = Vec::<Option<f64>>::deserialize(deserializer)?;
    Ok(values.into_iter().map(|value| value.unwrap_or(f64::NAN)).collect())
}

fn figure(values: &[f64], unit: &str) -> String {
    Spread::of(values)
        .map_or_else(|| "not measured".to_owned(), |s| format!("{} {unit}", spread(&s)))
}

fn spread(s: &Spread) -> String {
    if s.count == 1 {
        return number(s.median);
    }
    format!("{} ({}-{}, n={})", number(s.median), number(s.q1), number(s.q3), s.count)
}

/// Formats with three significant digits.
pub(crate) fn number(value: f64) -> String {
    let size = value.abs();
    if !value.is_finite() {
        "-".to_owned()
    } else if size >= 100.0 || size == 0.0 {
        format!("{value:.0}")
    } else if size >= 10.0 {
        format!("{value:.1}")
    } else if size >= 0.1 {
        format!("{value:.2}")
    } else {
        format!("{value:.4}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rate(ours: f64, theirs: f64) -> Measurement {
        Measurement::new("P1", "commits", "/s", Better::More, vec![ours])
            .compared_with("etcd", vec![theirs])
            .goal(2.0, 5.0)
    }

    #[test]
    fn a_goal_with_a_peer_is_a_ratio() {
        assert_eq!(rate(100.0, 100.0).verdict(), "missed");
        assert_eq!(rate(200.0, 100.0).verdict(), "reached");
        assert_eq!(rate(500.0, 100.0).verdict(), "moonshot");
    }

    #[test]
    fn a_goal_without_a_peer_is_a_value_and_less_may_be_better() {
        let memory =
            |mb| Measurement::new("P18", "memory", "MB", Better::Less, vec![mb]).goal(40.0, 25.0);
        assert_eq!(memory(50.0).verdict(), "missed");
        assert_eq!(memory(30.0).verdict(), "reached");
        assert_eq!(memory(20.0).verdict(), "moonshot");
    }

    #[test]
    fn what_was_not_measured_has_no_verdict() {
        let nothing = Measurement::new("P1", "x", "/s", Better::More, vec![]).goal(1.0, 2.0);
        assert_eq!(nothing.verdict(), "");
        assert!(nothing.row().contains("not measured"));
    }

    #[test]
    fn the_table_has_a_row_for_each_measurement() {
        let report = Report {
            findings: vec![rate(300.0, 100.0)],
            notes: vec!["slope 0.1".to_owned()],
            ..Report::default()
        };
        let text = report.markdown();
        assert!(
            text.contains(
                "| P1 | commits | 300 /s | etcd 100 /s | 3.00 x | 2.00 / 5.00 x | reached |"
            ),
            "{text}"
        );
        assert!(text.contains("- slope 0.1"), "{text}");
    }
}
