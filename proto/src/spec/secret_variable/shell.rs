//! Quotes a value for its place in the script of `sh -c`, which would otherwise expand it again: cut it at
//! `$` or a space, or run parts of it. Pure.

/// Programs whose `-c` takes a script with the quoting of POSIX.
const SHELLS: [&str; 6] = ["sh", "ash", "bash", "dash", "ksh", "zsh"];
/// What a shell takes literally in any place, besides letters and digits. Hexadecimal and base64 have no more.
const PLAIN: &str = "_-.,:/@%+=";

/// Finds the script of a command such as `sh -c SCRIPT`, or `tini -- bash -eo pipefail -c SCRIPT`.
pub(super) fn script_index(words: &[String]) -> Option<usize> {
    let is_shell = |word: &str| word.rsplit('/').next().is_some_and(|it| SHELLS.contains(&it));
    let shell = words.iter().position(|word| is_shell(word))?;
    let mut has_script = false;
    let mut rest = words.iter().enumerate().skip(shell + 1);
    while let Some((index, word)) = rest.next() {
        let Some(letters) = word.strip_prefix(['-', '+']) else {
            return has_script.then_some(index);
        };
        if letters.starts_with('-') {
            continue;
        }
        has_script |= letters.contains('c');
        // The name of an option follows.
        if letters.contains(['o', 'O']) {
            rest.next();
        }
    }
    None
}

/// A part of a script that has begun and not ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    SingleQuotes,
    DoubleQuotes,
    Parentheses,
    Braces,
    Backticks,
    Comment,
}

/// What is known after reading the beginning of a script.
#[derive(Debug, Default)]
pub(super) struct Script {
    open: Vec<Part>,
    last: Option<char>,
    /// The next character follows a backslash.
    is_escaped: bool,
    /// A letter would continue the name of a variable of the shell.
    is_in_name: bool,
    /// It has syntax that this does not follow, such as a here-document.
    is_lost: bool,
}

impl Script {
    /// Reads the next piece of the script.
    pub(super) fn read(&mut self, text: &str) {
        for (at, next) in text.char_indices() {
            // Its patterns end with parentheses that close nothing.
            self.is_lost |=
                self.open.last() == Some(&Part::Parentheses) && text[at..].starts_with("case ");
            self.read_char(next);
        }
    }

    /// Returns the text that means exactly `value` here; `None` if that is not certain.
    pub(super) fn quote(&mut self, value: &str) -> Option<String> {
        let is_plain = value.chars().all(|it| it.is_alphanumeric() || PLAIN.contains(it));
        let follows_dollar = self.is_in_name && self.last == Some('$');
        let is_in_name = std::mem::take(&mut self.is_in_name);
        self.last = Some('_');
        if self.is_escaped || follows_dollar {
            return None;
        }
        if is_plain && !is_in_name {
            return Some(value.to_owned());
        }
        let is_obscure = |it: &Part| matches!(it, Part::Braces | Part::Backticks | Part::Comment);
        if self.is_lost || self.open.iter().any(is_obscure) {
            return None;
        }
        let inner = value.replace('\'', r"'\''");
        Some(if self.open.last() == Some(&Part::SingleQuotes) {
            inner
        } else if self.open.last() == Some(&Part::DoubleQuotes) {
            format!("\"'{inner}'\"")
        } else {
            format!("'{inner}'")
        })
    }

    fn read_char(&mut self, next: char) {
        if std::mem::take(&mut self.is_escaped) {
            return;
        }
        let (part, last) = (self.open.last().copied(), self.last.replace(next));
        let is_letter = next.is_ascii_alphanumeric() || next == '_';
        self.is_in_name =
            part != Some(Part::SingleQuotes) && (next == '$' || self.is_in_name && is_letter);
        match (part, last, next) {
            (Some(Part::SingleQuotes), _, '\'')
            | (Some(Part::DoubleQuotes), _, '"')
            | (Some(Part::Parentheses), _, ')')
            | (Some(Part::Braces), _, '}')
            | (Some(Part::Backticks), _, '`')
            | (Some(Part::Comment), _, '\n') => {
                self.open.pop();
            }
            (Some(Part::SingleQuotes | Part::Comment), _, _) => {}
            (_, _, '\\') => self.is_escaped = true,
            (Some(Part::Backticks), _, _) => {}
            (_, _, '`') => self.open.push(Part::Backticks),
            (_, Some('$'), '(') => self.open.push(Part::Parentheses),
            (_, Some('$'), '{') => self.open.push(Part::Braces),
            (Some(Part::DoubleQuotes), _, _) => {}
            // Shells differ in these quotes, and a here-document has rules of its own.
            (Some(Part::Braces), _, '\'') | (_, Some('$'), '\'') | (_, Some('<'), '<') => {
                self.is_lost = true;
            }
            (_, _, '\'') => self.open.push(Part::SingleQuotes),
            (_, _, '"') => self.open.push(Part::DoubleQuotes),
            (Some(Part::Braces), _, _) => {}
            (_, _, '(') => self.open.push(Part::Parentheses),
            (_, None | Some(' ' | '\t' | '\n' | ';' | '&' | '|' | '('), '#') => {
                self.open.push(Part::Comment);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::ExpandError;
    use super::*;
    use crate::fixture::secret_variables;
    use std::process::Command;

    const ODD: &str = "a $HOME $(echo b) `echo c` 'd' \"e\" \\ * ; #\n{{f}} ${secret:pw}";

    fn expanded(script: &str, value: &str) -> Result<Vec<String>, ExpandError> {
        let words = ["/bin/sh", "-c", script].map(str::to_owned);
        secret_variables(&[("pw", value)]).expand_command(&words)
    }

    #[test]
    fn a_shell_passes_on_the_exact_value_however_its_reference_is_quoted() {
        for script in [
            "printf %s ${secret:pw}",
            "printf %s '${secret:pw}'",
            r#"printf %s "${secret:pw}""#,
            r#"printf %s "$UNSET_NAME${secret:pw}""#,
            r#"printf %s "$(printf %s ${secret:pw})""#,
            r#": "it's ${HOME}" \' `: "a"` '$'; (printf %s "${secret:pw}")"#,
            "# it's a comment\n: ${secret:pw}; printf %s ${secret:pw}",
        ] {
            for value in [ODD, "aGk+/w=="] {
                let words = expanded(script, value).unwrap();
                let output = Command::new(&words[0]).args(&words[1..]).output().unwrap();
                assert_eq!(String::from_utf8_lossy(&output.stdout), value, "{script}");
            }
        }
    }

    #[test]
    fn where_quoting_is_not_certain_only_a_value_that_needs_none_is_accepted() {
        for script in [
            "cat <<END\n${secret:pw}\nEND",
            "echo `echo ${secret:pw}`",
            "echo ${A:-${secret:pw}}",
            "echo $'${secret:pw}'",
            r#"echo "$(case a in a) echo ${secret:pw};; esac)""#,
            "# ${secret:pw}",
        ] {
            assert_eq!(expanded(script, ODD), Err(ExpandError::Unquotable("pw".to_owned())));
            assert_eq!(
                expanded(script, "ab12").unwrap()[2],
                script.replace("${secret:pw}", "ab12")
            );
        }
    }

    #[test]
    fn only_the_script_of_a_shell_is_quoted() {
        for (command, index) in [
            ("sh -c script name argument", Some(2)),
            ("tini -- /bin/bash -euo pipefail -c script", Some(6)),
            ("bash --norc -ec -- script", Some(4)),
            ("sh file -c argument", None),
            ("postgres -c setting", None),
        ] {
            let words: Vec<String> = command.split(' ').map(str::to_owned).collect();
            assert_eq!(script_index(&words), index, "{command}");
        }
    }
}
