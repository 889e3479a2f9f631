//! Prints results as tables, as JSON or with templates. On a terminal, control characters in them
//! are made harmless; see [`terminal_text`].

pub(crate) mod filter;
mod read_args;
pub(crate) mod row_format;
mod template;

pub(crate) use read_args::ReadArgs;
pub(crate) use template::Values;

use crate::output::filter::{Attribute, Filter, FilterKey};
use crate::output::row_format::{DisplayFields, ListFormat};
use crate::output::template::{MissingField, Problem, Template};
use crate::render::json as render;
use anyhow::bail;
use clap::{Arg, Args, ValueEnum};
use serde::Serialize;
use std::fmt::Display;
use std::io;
use std::io::{IsTerminal, Write};
use weft_client::terminal_text;

/// Output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text
    Table,
    /// JSON with stable keys
    Json,
}

/// Output options of lists.
#[derive(Clone, Debug, Args)]
pub(crate) struct FormatArgs {
    /// Format output: table, json, a Go template for each row (e.g. '{{.Name}} {{.ID}}'), or a
    /// table with custom columns (e.g. 'table {{.ID}}\t{{.Name}}'); templates work as in Docker
    #[arg(long, value_name = "FORMAT", default_value = "table")]
    format: ListFormat,
    /// Do not truncate IDs and commands
    #[arg(long)]
    no_trunc: bool,
}

/// Options of lists of objects.
#[derive(Clone, Debug, Args)]
pub(crate) struct ListArgs {
    /// Filter output, as in Docker; several filters with the same key match any of their values,
    /// except that all labels must match (repeatable)
    #[arg(short, long, value_name = "KEY=VALUE")]
    filter: Vec<Filter>,
    #[command(flatten)]
    output: FormatArgs,
    /// Only display IDs
    #[arg(short, long)]
    pub(crate) quiet: bool,
    #[command(flatten)]
    pub(crate) read: ReadArgs,
}

/// Options of all `inspect` commands.
#[derive(Clone, Debug, Args)]
pub(crate) struct DetailArgs {
    /// Format output: json, table (human-readable), or a Go template over the JSON fields (e.g.
    /// '{{.Spec.Name}}'); templates work as in Docker
    #[arg(long, value_name = "FORMAT", default_value = "json")]
    format: ListFormat,
    /// Print the information in a human-friendly format (same as --format table)
    #[arg(long, conflicts_with = "format")]
    pretty: bool,
}

impl DetailArgs {
    /// Prints objects with all details; nothing if there are none.
    pub(crate) fn print<T: Serialize>(
        &self,
        found: &[T],
        text_of: impl Fn(&T) -> String,
    ) -> anyhow::Result<()> {
        self.print_keeping(None, found, text_of)
    }

    /// As [`Self::print`], for objects whose field `content` is a file, which is printed as it is.
    /// `text_of` must then filter the other fields.
    pub(crate) fn print_keeping<T: Serialize>(
        &self,
        content: Option<&'static str>,
        found: &[T],
        text_of: impl Fn(&T) -> String,
    ) -> anyhow::Result<()> {
        match &self.format {
            _ if found.is_empty() => Ok(()),
            ListFormat::Json if !self.pretty => json(found),
            ListFormat::Json | ListFormat::Table => {
                let texts: Vec<String> = found.iter().map(text_of).collect();
                let all = texts.join("\n\n");
                if content.is_some() { write([all.trim_end_matches('\n')]) } else { text(&all) }
            }
            ListFormat::Template(template) => {
                let formatter =
                    template.formatter(&[], MissingField::Shown).map_err(anyhow::Error::msg)?;
                let formatted = found.iter().map(|one| {
                    formatter.format(&value(one)?, template_values(content)).map_err(|problem| {
                        match problem {
                            Problem::NoField(key) => anyhow::anyhow!("there is no field {key}"),
                            Problem::Other(reason) => anyhow::anyhow!("{reason}"),
                        }
                    })
                });
                write(formatted.collect::<anyhow::Result<Vec<_>>>()?)
            }
            ListFormat::TableOf(_) => {
                bail!("a table with columns is for lists: omit \"table\" before the template")
            }
        }
    }
}

/// Row of a list.
pub(crate) trait Row: Serialize {
    /// Keys of `--filter`.
    const FILTERS: &'static [FilterKey];

    fn id(&self) -> &str;

    /// Returns the attribute that a filter with this key is matched against.
    fn attribute(&self, key: &str) -> Attribute<'_>;

    /// Disables truncation of long values.
    fn expand(&mut self);

    /// Returns the fields that templates format differently from JSON.
    fn shown(&self) -> DisplayFields;
}

impl FormatArgs {
    /// Reports whether IDs are shown in full.
    pub(crate) fn shows_all(&self) -> bool {
        self.no_trunc
    }

    /// Reports whether the format is JSON, which always includes all fields.
    pub(crate) fn is_json(&self) -> bool {
        self.format == ListFormat::Json
    }

    /// Prints rows in the chosen format. `shown` returns the fields that templates format
    /// differently from JSON; `table` renders the table.
    pub(crate) fn print<T: Serialize>(
        &self,
        rows: &[T],
        shown: impl Fn(&T) -> DisplayFields,
        table: impl FnOnce(&[T]) -> String,
    ) -> anyhow::Result<()> {
        self.format.print(rows, shown, table)
    }
}

impl ListFormat {
    /// See [`FormatArgs::print`].
    pub(crate) fn print<T: Serialize>(
        &self,
        rows: &[T],
        shown: impl Fn(&T) -> DisplayFields,
        table: impl FnOnce(&[T]) -> String,
    ) -> anyhow::Result<()> {
        match self {
            ListFormat::Json => json(rows),
            ListFormat::Table => text(&table(rows)),
            ListFormat::Template(template) => with_template(template, false, rows, shown),
            ListFormat::TableOf(template) => with_template(template, true, rows, shown),
        }
    }

    /// Prints the next rows of a stream, one per line, in JSON too.
    pub(crate) fn print_lines<T: Serialize>(
        &self,
        rows: &[T],
        line: impl Fn(&T) -> String,
    ) -> anyhow::Result<()> {
        match self {
            ListFormat::Json => rows.iter().try_for_each(|row| text(&render::line(row)?)),
            ListFormat::Table => lines(&rows.iter().map(line).collect::<Vec<_>>()),
            ListFormat::Template(template) => with_template(template, false, rows, |_| Vec::new()),
            ListFormat::TableOf(_) => {
                bail!("a stream has no columns to align: omit \"table\" before the template")
            }
        }
    }
}

fn with_template<T: Serialize>(
    template: &Template,
    columns: bool,
    rows: &[T],
    shown: impl Fn(&T) -> DisplayFields,
) -> anyhow::Result<()> {
    let rows =
        rows.iter().map(|row| Ok((value(row)?, shown(row)))).collect::<anyhow::Result<Vec<_>>>()?;
    let formatted = row_format::lines(template, columns, &rows, template_values(None));
    write(formatted.map_err(anyhow::Error::msg)?)
}

fn template_values(except: Option<&'static str>) -> Values {
    if io::stdout().is_terminal() { Values::Filtered { except } } else { Values::Exact }
}

impl ListArgs {
    /// Reports whether nothing but IDs is printed.
    pub(crate) fn shows_only_ids(&self) -> bool {
        self.quiet && !self.output.is_json()
    }

    /// Prints the `rows` that match the filters in the chosen format; `table` renders the table.
    pub(crate) fn print<R: Row>(
        self,
        mut rows: Vec<R>,
        table: impl FnOnce(&[R]) -> String,
    ) -> anyhow::Result<()> {
        filter::check(&self.filter, R::FILTERS).map_err(anyhow::Error::msg)?;
        rows.retain(|row| filter::matches(&self.filter, |key| row.attribute(key)));
        if self.output.no_trunc {
            rows.iter_mut().for_each(Row::expand);
        }
        if self.shows_only_ids() {
            let ids: Vec<&str> = rows.iter().map(Row::id).collect();
            return lines(&ids);
        }
        self.output.print(&rows, Row::shown, table)
    }
}

/// Converts an object to the JSON value that templates operate on.
fn value(object: &impl Serialize) -> anyhow::Result<serde_json::Value> {
    Ok(serde_json::from_str(&render::line(object)?)?)
}

/// Prints a string with exactly one trailing newline. Other people's text in it needs
/// [`terminal_text::one_line`], since only the caller knows which newlines are its own.
pub fn text(text: &str) -> anyhow::Result<()> {
    let text = text.trim_end_matches('\n');
    write([terminal_text::for_stdout(text)])
}

/// Writes one item per line.
pub(crate) fn lines(items: &[impl Display]) -> anyhow::Result<()> {
    if io::stdout().is_terminal() {
        return write(items.iter().map(|item| terminal_text::one_line(&item.to_string())));
    }
    write(items)
}

/// Writes lines that have been filtered.
fn write(lines: impl IntoIterator<Item: Display>) -> anyhow::Result<()> {
    let mut out = io::stdout().lock();
    for line in lines {
        writeln!(out, "{line}")?;
    }
    out.flush()?;
    Ok(())
}

/// Prints the managers' warnings to standard error.
pub(crate) fn warnings(warnings: &[String]) {
    for warning in warnings {
        eprintln!("Warning: {warning}");
    }
}

/// Prints the problems of an object in a table to standard error.
pub(crate) fn problems(object: &str, problems: &[String]) {
    for problem in problems {
        eprintln!("Warning: {}", terminal_text::one_line(&format!("{object}: {problem}")));
    }
}

/// Prints indented JSON.
pub fn json(value: &(impl Serialize + ?Sized)) -> anyhow::Result<()> {
    text(&render::pretty(value)?)
}

/// Adds the keys that a list supports to the help of its `--filter`.
pub(crate) fn with_filter_keys<R: Row>(arg: Arg) -> Arg {
    let keys: Vec<&str> = R::FILTERS.iter().map(|(key, _)| *key).collect();
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    arg.help(format!("{help} [keys: {}]", keys.join(", ")))
}
