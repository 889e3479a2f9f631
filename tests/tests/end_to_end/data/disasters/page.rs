//! Takes the commands out of a section of a guide.

use anyhow::{Context, anyhow, ensure};
use std::fs;
use std::path::Path;

const GUIDES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/guides");

/// The text below a heading of the second level.
pub(crate) struct Section(String);

impl Section {
    pub(crate) fn read(guide: &str, heading: &str) -> anyhow::Result<Self> {
        let page = fs::read_to_string(Path::new(GUIDES).join(guide))?;
        let mut sections = page.split("\n## ");
        let text = sections.find(|text| text.lines().next() == Some(heading));
        Ok(Section(text.with_context(|| format!("{guide} has no section {heading:?}"))?.to_owned()))
    }

    /// Returns all code blocks. Their number is fixed, so that a new one is not left untyped.
    pub(crate) fn blocks<const N: usize>(&self) -> anyhow::Result<[&str; N]> {
        let blocks: Vec<&str> = self.0.split("```").skip(1).step_by(2).collect();
        blocks.try_into().map_err(|blocks| anyhow!("expected {N} blocks, but found {blocks:#?}"))
    }

    /// Returns a command, after checking that a sentence of the section has it.
    pub(super) fn inline<'a>(&self, command: &'a str) -> anyhow::Result<&'a str> {
        ensure!(self.0.contains(&format!("`{command}`")), "{command:?} is not in:\n{}", self.0);
        Ok(command)
    }
}
