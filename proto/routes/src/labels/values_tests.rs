use super::*;

#[test]
fn durations_and_sizes_accept_common_units() {
    let times = [("30", 30_000), ("30s", 30_000), ("500ms", 500), ("1h2m3s", 3_723_000)];
    for (text, millis) in times {
        assert_eq!(duration(text), Ok(Duration::from_millis(millis)), "{text}");
    }
    for text in ["", "s", "5x", "1m5", "-1s", "99999999999999999999h"] {
        assert!(duration(text).is_err(), "{text}");
    }
    let sizes = [
        ("100", 100),
        ("1k", 1024),
        ("10M", 10 << 20),
        ("1 GiB", 1 << 30),
        ("1.5MB", 3 << 19),
        ("5MB", 5 << 20),
    ];
    for (text, bytes) in sizes {
        assert_eq!(size(text), Ok(bytes), "{text}");
    }
    for text in ["", "M", "0", "-1", "99999999999999999999", "18446744073709551615k"] {
        assert!(size(text).is_err(), "{text}");
    }
}

#[test]
fn long_values_are_truncated_in_problems() {
    assert_eq!(quote("a"), "\"a\"");
    assert_eq!(quote(&"é".repeat(100)), format!("\"{}\"...", "é".repeat(60)));
}

#[test]
fn limits_are_enforced() {
    let many = |text: &str, count| vec![text; count].join(",");
    assert!(hosts(&many("a.example", limits::MAX_HOSTS)).is_ok());
    assert!(hosts(&many("a.example", limits::MAX_HOSTS + 1)).is_err());
    assert!(paths(&many("/a", limits::MAX_PATHS)).is_ok());
    assert!(paths(&many("/a", limits::MAX_PATHS + 1)).is_err());
    let long = |length| format!("/{}", "a".repeat(length - 1));
    assert!(path(&long(limits::MAX_PATH_LENGTH)).is_ok());
    assert!(path(&long(limits::MAX_PATH_LENGTH + 1)).is_err());
    assert!(header_value(&"a".repeat(limits::MAX_HEADER_LENGTH + 1)).is_err());
}
