//! Formats the findings of diagnoses.

use crate::render::table::one_line;
use weft_proto::finding::{Finding, Grade};

/// Formats one line per finding, and one for its remedy.
pub fn lines(findings: &[Finding]) -> String {
    let about = findings.iter().map(|found| found.about.len()).max().unwrap_or(0);
    let mut text = String::new();
    for found in findings {
        // Problems stand out.
        let grade = match found.grade {
            Grade::Ok => "ok",
            Grade::Warning => "Warning",
            Grade::Problem => "PROBLEM",
        };
        let says = one_line(&found.says);
        text.push_str(&format!("{grade:7}   {:about$}   {says}\n", found.about));
        if !found.remedy.is_empty() {
            let remedy = one_line(&found.remedy);
            text.push_str(&format!("{:7}   {:about$}   -> {remedy}\n", "", ""));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn findings_are_aligned_with_each_fix_below_its_problem() {
        let findings = [
            Finding::ok("task", "web.1 runs"),
            Finding::problem("way", "nothing comes\nback", "open the port"),
        ];
        assert_eq!(
            lines(&findings),
            "ok        task   web.1 runs\n\
             PROBLEM   way    nothing comes back\n                 -> open the port\n"
        );
    }
}
