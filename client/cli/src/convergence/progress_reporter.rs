//! Reports progress on standard error: as a bar on a terminal, otherwise as a few lines.

use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use std::io::Write;
use std::time::{Duration, Instant};
use weft_client::convergence::Observer;
use weft_client::terminal_text::one_line;
use weft_deploy::progress::Progress;
use weft_units::format::rounded_bytes;

/// Minimum time between two lines on the progress of a service. The logs of pipelines would otherwise
/// list every step of every task.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// Holds back the lines that follow another too soon. Pure.
#[derive(Debug, Default)]
struct Throttle {
    passed: Option<(String, Instant)>,
    /// The current line, unless it has passed.
    held: Option<String>,
}

impl Throttle {
    fn offer(&mut self, line: String, now: Instant) -> Option<String> {
        self.held = None;
        match &self.passed {
            Some((last, _)) if *last == line => {}
            Some((_, at)) if now < *at + LINE_INTERVAL => self.held = Some(line),
            Some(_) | None => {
                self.passed = Some((line.clone(), now));
                return Some(line);
            }
        }
        None
    }
}

/// The terminal area that shows one progress bar per service.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProgressScreen(MultiProgress);

impl ProgressScreen {
    /// Prints above the bars.
    pub(crate) fn above<T>(&self, print: impl FnOnce() -> T) -> T {
        self.0.suspend(print)
    }
}

/// Progress output for one service.
#[derive(Debug)]
pub(crate) struct ProgressReporter {
    name: String,
    output: Output,
    /// The last message that was printed above the bar.
    printed: String,
    throttle: Throttle,
}

#[derive(Debug)]
enum Output {
    Silent,
    Bar(ProgressBar),
    /// The last line written.
    Lines(String),
}

impl ProgressReporter {
    pub(crate) fn new(name: &str, wanted: bool, terminal: Option<&ProgressScreen>) -> Self {
        let output = match (wanted, terminal) {
            (false, _) => Output::Silent,
            (true, Some(ProgressScreen(screen))) => Output::Bar(screen.add(bar(name))),
            (true, None) => Output::Lines(String::new()),
        };
        ProgressReporter {
            name: name.to_owned(),
            output,
            printed: String::new(),
            throttle: Throttle::default(),
        }
    }

    pub(crate) fn show_line(&mut self, done: u64, total: u64, line: String) {
        if let Output::Bar(bar) = &self.output {
            bar.set_length(total);
            bar.set_position(done);
            self.say(&line);
        } else if let Some(line) = self.throttle.offer(line, Instant::now()) {
            self.say(&line);
        }
    }

    fn say(&mut self, text: &str) {
        let text = one_line(text);
        match &mut self.output {
            Output::Silent => {}
            Output::Bar(bar) => {
                // The bar would cut off a quoted command.
                if text.contains('`') && text != self.printed {
                    bar.println(format!("{}: {text}", self.name));
                    self.printed.clone_from(&text);
                }
                bar.set_message(text);
                bar.tick();
            }
            Output::Lines(last) if *last == text => {}
            Output::Lines(last) => {
                last.clone_from(&text);
                // Progress output is optional: write errors are ignored.
                let _ = writeln!(std::io::stderr().lock(), "{}: {text}", self.name);
            }
        }
    }

    /// Clears the screen for other output.
    pub(crate) fn clear(&mut self) {
        if let Output::Bar(bar) = &self.output {
            bar.finish_and_clear();
        }
    }

    /// Leaves the last state on the screen.
    pub(crate) fn finish(&mut self) {
        if let Some(line) = self.throttle.held.take() {
            self.say(&line);
        }
        if let Output::Bar(bar) = &self.output {
            bar.abandon();
        }
    }
}

impl Observer for ProgressReporter {
    fn show(&mut self, progress: &Progress) {
        self.show_line(progress.done.len() as u64, progress.total as u64, progress.line());
    }

    fn show_error(&mut self, reason: &str) {
        // The next state is news again, even if it has not changed.
        self.throttle = Throttle::default();
        self.say(reason);
    }
}

/// Progress output for the upload of an image, or a volume job. The bar disappears when it is dropped.
#[derive(Debug)]
pub(crate) struct TransferReporter(ProgressReporter);

impl TransferReporter {
    pub(crate) fn new(name: &str, terminal: Option<&ProgressScreen>) -> Self {
        TransferReporter(ProgressReporter::new(name, true, terminal))
    }

    /// Shows a step whose length is unknown.
    pub(crate) fn say(&mut self, text: &str) {
        self.restyle("{prefix}: {wide_msg}");
        self.0.say(text);
    }

    /// Shows a step that is only worth seeing while it lasts.
    pub(crate) fn wait(&mut self, text: &str) {
        if let Output::Bar(_) = self.0.output {
            self.say(text);
        }
    }

    /// Begins to send something, of which `done` bytes have arrived before.
    pub(crate) fn begin(&mut self, what: &str, done: u64, size: u64) {
        let Output::Bar(bar) = &self.0.output else {
            let resumed = (done > 0).then(|| format!(", resuming after {}", rounded_bytes(done)));
            let size = rounded_bytes(size);
            return self.0.say(&format!("sending {what} ({size}{})", resumed.unwrap_or_default()));
        };
        bar.set_length(size);
        bar.set_position(done);
        bar.reset_eta();
        self.restyle(
            "{prefix}: {msg} [{bar:20}] {bytes}/{total_bytes}, {bytes_per_sec}, {eta} left",
        );
        self.0.say(what);
    }

    pub(crate) fn advance(&self, done: u64) {
        if let Output::Bar(bar) = &self.0.output {
            bar.set_position(done);
        }
    }

    /// Shows a step that has read `done` of `size` bytes; 0 if its length is unknown.
    pub(crate) fn show(&mut self, step: &str, done: u64, size: u64) {
        match &self.0.output {
            Output::Bar(bar) if size > 0 => {
                bar.set_length(size);
                bar.set_position(done);
                self.restyle("{prefix}: {msg} [{bar:20}] {bytes}/{total_bytes}");
                self.0.say(step);
            }
            Output::Bar(_) | Output::Lines(_) | Output::Silent => self.say(step),
        }
    }

    /// Hides the bar while `print` writes to the terminal.
    pub(crate) fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        match &self.0.output {
            Output::Bar(bar) => bar.suspend(print),
            Output::Lines(_) | Output::Silent => print(),
        }
    }

    /// Replaces the bar with a line.
    pub(crate) fn finish(&mut self, text: &str) {
        self.0.clear();
        eprintln!("{}: {text}", self.0.name);
    }

    fn restyle(&self, template: &str) {
        if let (Output::Bar(bar), Ok(style)) =
            (&self.0.output, ProgressStyle::with_template(template))
        {
            bar.set_style(style.progress_chars("=> "));
            bar.set_prefix(self.0.name.clone());
        }
    }
}

impl Drop for TransferReporter {
    fn drop(&mut self) {
        self.0.clear();
    }
}

fn bar(name: &str) -> ProgressBar {
    let bar = ProgressBar::new(0);
    // The template is constant; the default style is good enough should it ever fail to parse.
    if let Ok(style) = ProgressStyle::with_template("{prefix} [{bar:24}] {wide_msg}") {
        bar.set_style(style.progress_chars("=> "));
    }
    bar.with_prefix(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipeline_gets_the_first_state_and_then_one_every_few_seconds() {
        let (mut throttle, start) = (Throttle::default(), Instant::now());
        let offered = [(0, "a"), (1, "b"), (2, "c"), (5, "c"), (20, "c"), (21, "d"), (22, "e")];
        let passed = offered.into_iter().filter_map(|(seconds, line)| {
            throttle.offer(line.to_owned(), start + Duration::from_secs(seconds))
        });
        assert_eq!(passed.collect::<String>(), "acd");
        assert_eq!(throttle.held.unwrap(), "e");
    }
}
