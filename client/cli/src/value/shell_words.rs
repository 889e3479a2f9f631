//! Splits a command line into arguments, as a shell does.

use std::str::FromStr;

/// The arguments of a command line. Quotes and backslashes work as in a shell; variables, wildcards
/// and comments have no special meaning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Words(pub(crate) Vec<String>);

impl FromStr for Words {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut words = Vec::new();
        let mut word: Option<String> = None;
        let mut letters = text.chars();
        while let Some(letter) = letters.next() {
            match letter {
                ' ' | '\t' | '\n' | '\r' => words.extend(word.take()),
                '\'' => {
                    let word = word.get_or_insert_default();
                    loop {
                        match letters.next().ok_or_else(|| open(letter))? {
                            '\'' => break,
                            other => word.push(other),
                        }
                    }
                }
                '"' => {
                    let word = word.get_or_insert_default();
                    loop {
                        match letters.next().ok_or_else(|| open(letter))? {
                            '"' => break,
                            '\\' => match letters.next().ok_or_else(|| open(letter))? {
                                '\n' => {}
                                escaped @ ('"' | '\\' | '$' | '`') => word.push(escaped),
                                other => word.extend(['\\', other]),
                            },
                            other => word.push(other),
                        }
                    }
                }
                '\\' => match letters.next() {
                    Some('\n') => {}
                    Some(escaped) => word.get_or_insert_default().push(escaped),
                    None => {
                        return Err(
                            "nothing follows the last \\: write \\\\ for a literal backslash"
                                .to_owned(),
                        );
                    }
                },
                other => word.get_or_insert_default().push(other),
            }
        }
        words.extend(word);
        Ok(Words(words))
    }
}

fn open(quote: char) -> String {
    format!("the quote {quote} is not closed: close it, or write \\{quote} for a literal quote")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_split_as_a_shell_splits_it() {
        for (line, words) in [
            ("", &[][..]),
            ("  -c  /x\t-v\n", &["-c", "/x", "-v"]),
            ("-c 'echo one; echo two'", &["-c", "echo one; echo two"]),
            ("-g \"daemon off;\" ''", &["-g", "daemon off;", ""]),
            ("a'b c'\"d e\"f", &["ab cd ef"]),
            (r#"\"a\" b\ c \\"#, &["\"a\"", "b c", "\\"]),
            (r#""a\"b\$c\n" 'a\b'"#, &["a\"b$c\\n", "a\\b"]),
            ("a\\\nb", &["ab"]),
            ("#no $HOME *", &["#no", "$HOME", "*"]),
        ] {
            let split = line.parse::<Words>().unwrap();
            assert_eq!(split.0, words, "{line}");
        }
    }

    #[test]
    fn an_unclosed_quote_is_rejected() {
        for line in ["it's", "\"a", "\"a\\", "a\\"] {
            line.parse::<Words>().unwrap_err();
        }
    }
}
