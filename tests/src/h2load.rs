//! Parses the output of h2load.

/// Requests that h2load has sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestCounts {
    /// Responses with a status below 400.
    pub succeeded: usize,
    /// All others.
    pub failed: usize,
}

impl RequestCounts {
    /// Finds the counts in the output of h2load.
    pub fn parse(output: &str) -> Option<RequestCounts> {
        let line = output.lines().find_map(|line| line.strip_prefix("requests: "))?;
        let count = |what: &str| {
            let part = line.split(", ").find_map(|part| part.strip_suffix(what))?;
            part.trim().parse().ok()
        };
        Some(RequestCounts { succeeded: count(" succeeded")?, failed: count(" failed")? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_and_successful_requests_are_counted_separately() {
        let line =
            "requests: 9 total, 8 started, 8 done, 6 succeeded, 2 failed, 1 errored, 0 timeout";
        let output = format!("finished in 1s\n{line}\nstatus codes: 6 2xx\n");
        let counts = RequestCounts { succeeded: 6, failed: 2 };
        assert_eq!(RequestCounts::parse(&output), Some(counts));
        assert_eq!(RequestCounts::parse("failed to connect"), None);
    }
}
