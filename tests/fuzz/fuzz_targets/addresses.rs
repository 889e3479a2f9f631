//! Fuzzes host and path normalization: it must be idempotent, and leave no dot segments.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_routes::normalize;

fuzz_target!(|text: &str| {
    if let Ok(host) = normalize::host(text) {
        assert_eq!(normalize::host(&host).as_deref(), Ok(&*host));
        assert!(!host.ends_with('.') && !host.bytes().any(|byte| byte.is_ascii_uppercase()));
    }
    if let Ok(path) = normalize::path(text) {
        assert_eq!(normalize::path(&path).as_deref(), Ok(&*path));
        let parts: Vec<&str> = path.split('/').collect();
        assert!(path.starts_with('/') && !parts.contains(&"..") && !parts.contains(&"."));
    }
});
