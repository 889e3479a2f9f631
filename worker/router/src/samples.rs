//! Names the requests of visitors, of which releases compare samples.

/// Later segments of a path, and longer ones, usually name one item.
const SEGMENTS: usize = 3;
const SEGMENT_MAX: usize = 16;

/// Names what a request asks for, without the parts that may be IDs or tokens.
pub(crate) fn endpoint(method: &str, target: &str) -> String {
    let mut name = format!("{method:.8} ");
    for segment in target.split('?').next().unwrap_or_default().split('/').skip(1).take(SEGMENTS) {
        let is_word = segment.len() <= SEGMENT_MAX
            && segment.chars().all(|it| it.is_ascii_lowercase() || "-_.".contains(it));
        name.extend(["/", if is_word { segment } else { "*" }]);
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_has_no_ids_and_no_query() {
        for (target, name) in [
            ("/?key=secret", "GET /"),
            ("/orders/17/items/2", "GET /orders/*/items"),
            ("/reset/AbCdEf", "GET /reset/*"),
        ] {
            assert_eq!(endpoint("GET", target), name);
        }
    }
}
