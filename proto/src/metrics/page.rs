//! Writes metrics in Prometheus' text format, version 0.0.4.
//!
//! The format has only a few lines per metric, so this takes less code than using a client library
//! would.

use crate::metrics::Histogram;
use std::fmt;
use std::fmt::Write;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Label names and values. Labels with an empty value are omitted, which Prometheus treats the
/// same.
pub type Labels<'a> = &'a [(&'a str, &'a str)];

/// Type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Only increases, until the process restarts. Its name ends with `_total`.
    Counter,
    /// Goes up and down.
    Gauge,
}

/// Value of a metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value {
    /// An integer.
    Whole(u64),
    /// A floating-point number.
    Real(f64),
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Value::Whole(number)
    }
}

impl From<u32> for Value {
    fn from(number: u32) -> Self {
        Value::Whole(number.into())
    }
}

impl From<usize> for Value {
    fn from(number: usize) -> Self {
        Value::Whole(u64::try_from(number).unwrap_or(u64::MAX))
    }
}

impl From<bool> for Value {
    fn from(yes: bool) -> Self {
        Value::Whole(yes.into())
    }
}

impl From<Duration> for Value {
    /// In seconds.
    fn from(span: Duration) -> Self {
        Value::Real(span.as_secs_f64())
    }
}

impl From<SystemTime> for Value {
    /// In seconds since the Unix epoch.
    fn from(at: SystemTime) -> Self {
        at.duration_since(UNIX_EPOCH).unwrap_or_default().into()
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Whole(number) => number.fmt(f),
            Value::Real(number) => number.fmt(f),
        }
    }
}

/// The metrics of one component, in text format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page(String);

impl Page {
    /// Wraps a page that was rendered elsewhere, such as in another process.
    pub fn written(mut text: String) -> Self {
        if !text.is_empty() && !text.ends_with('\n') {
            text.push('\n');
        }
        Self(text)
    }

    /// Starts a metric family. Each name may be used once per page. Nothing is written without a
    /// sample.
    pub fn family(&mut self, kind: Kind, name: &'static str, help: &'static str) -> Family<'_> {
        let kind = match kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
        };
        self.begin(kind, name, help)
    }

    /// Starts a family of duration histograms. Its name ends with `_seconds`.
    pub fn histograms(&mut self, name: &'static str, help: &'static str) -> Family<'_> {
        self.begin("histogram", name, help)
    }

    /// Writes a metric with one sample and no labels.
    pub fn single(
        &mut self,
        kind: Kind,
        name: &'static str,
        help: &'static str,
        value: impl Into<Value>,
    ) {
        self.family(kind, name, help).sample(&[], value);
    }

    /// Appends another page.
    pub fn append(&mut self, other: &Page) {
        self.0.push_str(&other.0);
    }

    /// Returns the text.
    pub fn into_text(self) -> String {
        self.0
    }

    fn begin(&mut self, kind: &'static str, name: &'static str, help: &'static str) -> Family<'_> {
        Family { page: self, head: Some((kind, help)), name }
    }
}

/// A metric family that is being written.
#[derive(Debug)]
pub struct Family<'p> {
    page: &'p mut Page,
    /// Type and description, until they are written.
    head: Option<(&'static str, &'static str)>,
    name: &'static str,
}

impl Family<'_> {
    /// Writes a sample. No two may have the same labels.
    pub fn sample(&mut self, labels: Labels<'_>, value: impl Into<Value>) {
        self.line("", labels, None, value.into());
    }

    /// Writes the buckets, the sum and the count of a histogram.
    pub fn histogram(&mut self, labels: Labels<'_>, counted: &Histogram) {
        let mut all = 0;
        for (bound, count) in counted.cumulative() {
            let bound = bound.map_or_else(|| "+Inf".to_owned(), |at| Value::from(at).to_string());
            self.line("_bucket", labels, Some(&bound), count.into());
            all = count;
        }
        self.line("_sum", labels, None, counted.sum().into());
        self.line("_count", labels, None, all.into());
    }

    fn line(&mut self, suffix: &str, labels: Labels<'_>, bound: Option<&str>, value: Value) {
        let (name, text) = (self.name, &mut self.page.0);
        if let Some((kind, help)) = self.head.take() {
            text.extend(["# HELP ", name, " ", help, "\n"]);
            text.extend(["# TYPE ", name, " ", kind, "\n"]);
        }
        text.extend([name, suffix]);
        let labels = labels.iter().copied().chain(bound.map(|at| ("le", at)));
        let mut open = '{';
        for (label, value) in labels.filter(|(_, value)| !value.is_empty()) {
            text.push(open);
            text.extend([label, "=\""]);
            escape(text, value);
            text.push('"');
            open = ',';
        }
        if open == ',' {
            text.push('}');
        }
        // Writing to a string cannot fail.
        let _ = writeln!(text, " {value}");
    }
}

fn escape(text: &mut String, value: &str) {
    for character in value.chars() {
        match character {
            '\\' => text.push_str("\\\\"),
            '"' => text.push_str("\\\""),
            '\n' => text.push_str("\\n"),
            other => text.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_metric_has_its_description_once_and_a_line_for_each_sample() {
        let mut page = Page::default();
        let mut tasks = page.family(Kind::Gauge, "weft_tasks", "Tasks by state.");
        tasks.sample(&[("state", "running"), ("stack", "")], 3_u32);
        tasks.sample(&[("state", "a \"b\"\\\n")], Duration::from_millis(1500));
        page.family(Kind::Counter, "weft_none_total", "Never seen.");
        page.single(Kind::Gauge, "weft_up", "Whether it runs.", true);
        let expected = "\
# HELP weft_tasks Tasks by state.
# TYPE weft_tasks gauge
weft_tasks{state=\"running\"} 3
weft_tasks{state=\"a \\\"b\\\"\\\\\\n\"} 1.5
# HELP weft_up Whether it runs.
# TYPE weft_up gauge
weft_up 1
";
        assert_eq!(page.into_text(), expected);
    }

    #[test]
    fn a_histogram_has_buckets_with_a_sum_and_a_count() {
        const BOUNDS: &[Duration] = &[Duration::from_micros(500), Duration::from_secs(1)];
        let counted = Histogram::new(BOUNDS);
        counted.observe(Duration::from_millis(250));
        counted.observe(Duration::from_secs(2));
        let mut page = Page::default();
        let mut family = page.histograms("weft_call_seconds", "Calls.");
        family.histogram(&[("rpc", "A/B")], &counted);
        let expected = "\
# HELP weft_call_seconds Calls.
# TYPE weft_call_seconds histogram
weft_call_seconds_bucket{rpc=\"A/B\",le=\"0.0005\"} 0
weft_call_seconds_bucket{rpc=\"A/B\",le=\"1\"} 1
weft_call_seconds_bucket{rpc=\"A/B\",le=\"+Inf\"} 2
weft_call_seconds_sum{rpc=\"A/B\"} 2.25
weft_call_seconds_count{rpc=\"A/B\"} 2
";
        assert_eq!(page.into_text(), expected);
    }

    #[test]
    fn an_external_page_gets_a_final_newline() {
        let mut page = Page::default();
        page.append(&Page::written("a 1".to_owned()));
        page.append(&Page::written(String::new()));
        page.append(&Page::written("b 2\n".to_owned()));
        assert_eq!(page.into_text(), "a 1\nb 2\n");
    }
}
