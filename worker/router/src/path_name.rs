//! Names the path of a request for `weft route stats`. Viewers read these names, and nodes store them,
//! so only what looks like words stays. That also leaves nothing that a terminal or a page interprets.

/// Maximum length of a name in bytes, before [`MORE`].
const NAME_MAX: usize = 76;
/// Ends a name that was cut.
const MORE: &str = "/...";
const SEGMENTS: usize = 6;
/// Longer segments are tokens or titles.
const SEGMENT_MAX: usize = 32;
/// Longer runs of small letters are rarely words.
const WORD_MAX: usize = 15;
/// Maximum length of a segment that ends in a digit, such as `v2` or `oauth2`.
const NUMBERED_MAX: usize = 6;
const METHODS: [&str; 8] = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS", "CONNECT"];

/// Appends the method and the path, without the query, and with `*` for what may be an ID or a token.
pub(crate) fn write(name: &mut String, method: &str, target: &str) {
    name.push_str(if METHODS.contains(&method) { method } else { "OTHER" });
    name.push(' ');
    let path = target.split_once('?').map_or(target, |(path, _)| path);
    for (index, segment) in path.strip_prefix('/').unwrap_or(path).split('/').enumerate() {
        let shown = if is_words(segment.as_bytes()) { segment } else { "*" };
        if index == SEGMENTS || name.len() + 1 + shown.len() > NAME_MAX {
            return name.push_str(MORE);
        }
        name.push('/');
        name.push_str(shown);
    }
}

/// Accepts `sign-in`, `index.php`, `GetUser` and `v2`.
fn is_words(segment: &[u8]) -> bool {
    if segment.len() > SEGMENT_MAX {
        return false;
    }
    let mut rest = match segment {
        [letters @ .., b'0'..=b'9'] if (2..=NUMBERED_MAX).contains(&segment.len()) => letters,
        _ => segment,
    };
    let mut word = 0;
    loop {
        (rest, word) = match rest {
            [] => return true,
            [b'a'..=b'z', after @ ..] if word < WORD_MAX => (after, word + 1),
            [b'A'..=b'Z', b'a'..=b'z', b'a'..=b'z', after @ ..] => (after, 3),
            [b'-' | b'_' | b'.', after @ ..] => (after, 0),
            _ => return false,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(method: &str, target: &str) -> String {
        let mut name = String::new();
        write(&mut name, method, target);
        name
    }

    #[test]
    fn words_stay() {
        for path in ["/", "/api/v2/sign-in/", "/index.php", "/shop.Cart/GetItems", "/oauth2/token"]
        {
            assert_eq!(name("POST", path), format!("POST {path}"));
        }
    }

    #[test]
    fn ids_tokens_queries_and_markup_do_not() {
        for segment in [
            "7",
            "123",
            "3f2a9c1e-77b0-4c1d-9e55-0a1b2c3d4e5f",
            "AbCdEf",
            "qhzkwpxmvbtrlsnd",
            "eyJhbGciOiJIUzI1NiJ9.e30.abc",
            "ada@example.com",
            "%1b%5b2J",
            "\u{1b}[2J",
            "<script>",
            "\u{202e}abc",
        ] {
            let target = format!("/reset/{segment}/form?key=a/b");
            assert_eq!(name("GET", &target), "GET /reset/*/form", "{segment:?}");
        }
        assert_eq!(name("SECRET", "*"), "OTHER /*");
    }

    #[test]
    fn a_name_is_short_whatever_the_path() {
        assert_eq!(name("GET", &"/a".repeat(5000)), "GET /a/a/a/a/a/a/...");
        let long = name("OPTIONS", &"/some-rather-long-words".repeat(9));
        assert!(long.len() <= NAME_MAX + MORE.len() && long.ends_with(MORE), "{long}");
    }
}
