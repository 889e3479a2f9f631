//! Reports what is happening on each machine: as a line that is redrawn on a terminal, otherwise as
//! a line per step.

use indicatif::{MultiProgress, ProgressBar, ProgressFinish, ProgressStyle};
use std::cell::RefCell;
use std::time::Duration;
use weft_client::ssh::Destination;
use weft_client::terminal_text::one_line;

const TICK: Duration = Duration::from_millis(120);

/// Progress output for one machine.
#[derive(Debug)]
pub(crate) struct Progress {
    name: String,
    spinner: Option<ProgressBar>,
    last: RefCell<String>,
}

impl Progress {
    /// `screen` is present on a terminal.
    pub(crate) fn new(destination: &Destination, screen: Option<&MultiProgress>) -> Self {
        let name = destination.to_string();
        let spinner = screen.map(|screen| {
            let spinner = screen.add(ProgressBar::new_spinner());
            if let Ok(style) = ProgressStyle::with_template("{spinner} {prefix}: {wide_msg}") {
                spinner.set_style(style);
            }
            spinner.enable_steady_tick(TICK);
            spinner.with_prefix(name.clone()).with_finish(ProgressFinish::AndClear)
        });
        Progress { name, spinner, last: RefCell::default() }
    }

    /// Shows the current step.
    pub(crate) fn step(&self, text: &str) {
        let text = one_line(text);
        match &self.spinner {
            Some(spinner) => spinner.set_message(text),
            None if self.last.replace(text.clone()) == text => {}
            None => eprintln!("{}: {text}", self.name),
        }
    }

    /// Shows a detail that changes too often for a log.
    pub(crate) fn detail(&self, text: &str) {
        if let Some(spinner) = &self.spinner {
            spinner.set_message(one_line(text));
        }
    }

    /// Prints a line that stays on the screen.
    pub(crate) fn note(&self, text: &str) {
        let print = || eprintln!("{}: {text}", self.name);
        match &self.spinner {
            Some(spinner) => spinner.suspend(print),
            None => print(),
        }
    }
}
