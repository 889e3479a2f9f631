use super::*;
use proptest::prelude::*;

#[test]
fn host_names_are_normalized() {
    let cases = [
        ("app.example.com", "app.example.com"),
        ("APP.Example.COM", "app.example.com"),
        ("app.example.com.", "app.example.com"),
        ("app.example.com.:8443", "app.example.com"),
        ("app.example.com:", "app.example.com"),
        ("localhost:8080", "localhost"),
        ("10.0.0.1:80", "10.0.0.1"),
        ("[2001:DB8::0001]:443", "[2001:db8::1]"),
        ("[::1]", "[::1]"),
        ("my_app.example.com", "my_app.example.com"),
        ("xn--mller-kva.example", "xn--mller-kva.example"),
        ("", ""),
    ];
    for (text, expected) in cases {
        assert_eq!(host(text).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn invalid_host_names_are_rejected() {
    let long = "a".repeat(64);
    let names = [
        ".",
        ":80",
        "a..b",
        ".a",
        "a b",
        "a/b",
        "user@a",
        "müller.example",
        "a%2eb",
        "*.example.com",
        "[::1",
        "[1.2.3.4]",
        "[fe80::1%eth0]",
        &long,
    ];
    for name in names {
        assert_eq!(host(name), Err(Refusal::Host), "{name}");
    }
    for name in ["a:b", "a:65536", "a:80:90", "::1", "[::1]80", "a:-1"] {
        assert_eq!(host(name), Err(Refusal::Port), "{name}");
    }
    let long = "abcdefghi.".repeat(26);
    assert_eq!(host(&long), Err(Refusal::Host));
}

#[test]
fn paths_are_normalized() {
    let cases = [
        ("/", "/"),
        ("//", "/"),
        ("/a/b/", "/a/b/"),
        ("/a//b///c", "/a/b/c"),
        ("/a/./b", "/a/b"),
        ("/a/b/..", "/a"),
        ("/a/b/.", "/a/b"),
        ("/a/b/../../admin", "/admin"),
        ("/a/%2e%2E/admin", "/admin"),
        ("/a/.%2e/admin", "/admin"),
        ("/%61dmin", "/admin"),
        ("/%7euser/%40x%3a1", "/~user/@x:1"),
        ("/a%2fb", "/a%2Fb"),
        ("/a%5cb\\c", "/a%5Cb%5Cc"),
        ("/grüße", "/gr%C3%BC%C3%9Fe"),
        ("/gr%c3%bc%C3%9fe", "/gr%C3%BC%C3%9Fe"),
        ("/100%25", "/100%25"),
        ("/a b|{c}", "/a%20b%7C%7Bc%7D"),
        ("/a+b%2bc;d%3Be", "/a+b%2Bc;d%3Be"),
        ("/.well-known/x", "/.well-known/x"),
        ("/...", "/..."),
        ("/a/..b/c..", "/a/..b/c.."),
    ];
    for (text, expected) in cases {
        assert_eq!(path(text).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn invalid_paths_are_rejected() {
    let cases = [
        ("/..", Refusal::Above),
        ("/a/../../b", Refusal::Above),
        ("/a%00", Refusal::Percent),
        ("/a%", Refusal::Percent),
        ("/a%2", Refusal::Percent),
        ("/a%zz", Refusal::Percent),
        ("/a\r\nb", Refusal::Character),
        ("/a?b", Refusal::Character),
        ("/a#b", Refusal::Character),
        ("a", Refusal::Start),
        ("", Refusal::Start),
        ("*", Refusal::Start),
        ("http://a/b", Refusal::Start),
    ];
    for (text, expected) in cases {
        assert_eq!(path(text), Err(expected), "{text:?}");
    }
}

#[test]
fn a_forwarded_path_is_the_one_that_traefik_forwards() {
    // What Traefik 3.7.1 sent to a task.
    let cases = [
        ("/%21a%3ab%40", "/%21a%3Ab%40"),
        ("/%61%7e", "/a~"),
        ("/a//b/./c/../d", "/a/b/d"),
        ("/a/b/..", "/a"),
        ("/a/b/../", "/a/"),
        ("/a/%2e%2e/b", "/b"),
        ("/a[1]", "/a[1]"),
        ("/a%5b1%5d", "/a%5B1%5D"),
        ("/a{b}^`", "/a%7Bb%7D%5E%60"),
        ("/a(b)'*", "/a(b)'*"),
        ("/files/.%2FR", "/files/.%2FR"),
        ("/a/..;/b", "/a/..;/b"),
        ("/a%2f//b", "/a%2F/b"),
    ];
    for (text, expected) in cases {
        assert_eq!(forwarded_path(text).as_deref(), Ok(expected), "{text}");
    }
}

proptest! {
    #[test]
    fn normalizing_twice_changes_nothing(text in "/([a-c./;%]|%2[eEfF5]|%5c|é| ){0,12}") {
        if let Ok(once) = path(&text) {
            prop_assert_eq!(path(&once), Ok(Cow::Borrowed(&*once)));
            let segments: Vec<&str> = once.split('/').collect();
            prop_assert!(!segments.contains(&"..") && !segments.contains(&"."));
            let forwarded = forwarded_path(&text).unwrap();
            prop_assert_eq!(path(&forwarded), Ok(Cow::Borrowed(&*once)));
        }
    }

    #[test]
    fn any_text_is_normalized_or_refused(text in ".*") {
        let _ = path(&text);
        if let Ok(once) = host(&text) {
            prop_assert_eq!(host(&once), Ok(Cow::Borrowed(&*once)));
        }
    }
}
