use super::setup::Setup;
use super::template::{Results, benches, replace_section};
use super::{is_due, metrics_of, plot};
use crate::options::Metric;
use crate::report::{Better, Measurement, Report};

/// Writes per second, beside 100 of etcd in each round.
fn writes(clients: usize, ours: &[f64]) -> Measurement {
    Measurement::new("P1", format!("writes, {clients} clients"), "/s", Better::More, ours.to_vec())
        .compared_with("etcd 9.9", vec![100.0; ours.len()])
}

fn render(template: &str, findings: &[Measurement]) -> Option<String> {
    let report = Report { findings: findings.to_vec(), ..Report::default() };
    Some(Results { report, ..Results::default() }.render(template).ok()?.0)
}

#[test]
fn a_ratio_has_its_quartiles_and_is_a_tie_if_they_span_one() {
    let found =
        [writes(2, &[100.0, 120.0, 140.0]), writes(3, &[80.0, 110.0, 120.0]), writes(4, &[200.0])];
    assert_eq!(
        render("{{rows P1}}\n", &found).unwrap(),
        "| P1 | Writes, 2 clients | 120/s | etcd 9.9: 100/s | 1.20 (1.10 to 1.30) |\n\
         | P1 | Writes, 3 clients | 110/s | etcd 9.9: 100/s | tie (0.95 to 1.15) |\n\
         | P1 | Writes, 4 clients | 200/s | etcd 9.9: 100/s | 2.00 (one round) |\n"
    );
}

#[test]
fn nothing_is_rendered_while_a_result_or_its_peer_is_missing() {
    for template in ["{{rows P2}}", "{{rows P1; reads}}", "{{rows P1; ; Swarm}}", "{{row P1}}"] {
        assert_eq!(render(template, &[writes(2, &[1.0])]), None, "{template}");
    }
    let alone = writes(2, &[1.0]).compared_with("etcd", Vec::new());
    assert_eq!(render("{{rows P1}}", &[alone]), None);
}

#[test]
fn peers_share_a_row_only_if_they_share_a_run() {
    let beside =
        |ours| [writes(2, &[200.0]), writes(2, &[ours]).compared_with("Swarm", vec![400.0])];
    let template = "{{columns P1; writes; etcd, Swarm}}";
    assert_eq!(
        render(template, &beside(200.0)).unwrap(),
        "| P1 | Writes, 2 clients | 200/s | 100/s<br>2.00 (one round) | 400/s<br>0.50 (one round) |"
    );
    assert_eq!(render(template, &beside(300.0)), None);
    assert_eq!(render(template, &[writes(2, &[200.0])]), None);
}

#[test]
fn a_dollar_sign_leaves_out_longer_descriptions() {
    let longer = Measurement { what: "writes, 2 clients, logged".to_owned(), ..writes(2, &[50.0]) };
    let found = [writes(2, &[150.0]), longer];
    assert_eq!(render("{{range P1; clients}}", &found).unwrap(), "0.50 to 1.50");
    assert_eq!(render("{{value P1; clients$}}", &found).unwrap(), "150/s");
}

#[test]
fn a_headline_must_name_one_size() {
    let found = [writes(2, &[150.0]), writes(3, &[300.0])];
    assert_eq!(render("{{value P1}}", &found), None);
    assert_eq!(render("a {{value P1; 2 clients}} b", &found).unwrap(), "a 150/s b");
}

#[test]
fn only_the_section_of_the_headlines_is_replaced() {
    let replaced = replace_section("# A\n\n## B\n\nold\n\n## C\n", "## B\n\nnew\n");
    assert_eq!(replaced.unwrap(), "# A\n\n## B\n\nnew\n\n## C\n");
    assert!(replace_section("# A\n", "## B\n").is_err());
}

#[test]
fn the_plot_shows_wins_losses_and_ties() {
    let rate = writes(2, &[400.0]);
    let time = Measurement { better: Better::Less, what: "a < b".to_owned(), ..rate.clone() };
    let svg = plot::svg(&[rate, time, writes(3, &[80.0, 110.0, 120.0])]);
    for part in ["M570 48H710", "4.00×", "M570 72H430", "0.25×", ">level<", "a &lt; b"] {
        assert!(svg.contains(part), "{part} in {svg}");
    }
}

#[test]
fn another_binary_machine_or_peer_shares_no_results() {
    for other in [
        Setup { binary: "x".to_owned(), ..Setup::default() },
        Setup { machine: "x".to_owned(), ..Setup::default() },
        Setup { place: "x".to_owned(), ..Setup::default() },
        Setup { peers: "x".to_owned(), ..Setup::default() },
    ] {
        assert_ne!(other.key(), Setup::default().key());
    }
}

#[test]
fn a_run_measures_what_is_missing_or_else_what_is_selected() {
    let metrics = [Metric::P1, Metric::P2];
    assert!(is_due(&[], &metrics, false));
    assert!(!is_due(&[], &metrics, true));
    assert!(is_due(&[Metric::P2], &metrics, true));
    assert!(!is_due(&[Metric::P5], &metrics, false));
}

#[test]
fn results_with_a_failed_round_can_be_read_again() {
    let json = serde_json::to_string(&writes(2, &[f64::NAN, 200.0])).unwrap();
    let read: Measurement = serde_json::from_str(&json).unwrap();
    assert_eq!((read.values.len(), read.ratio().unwrap().count), (2, 1));
}

#[test]
fn the_page_runs_each_metric_that_it_shows_once_and_with_valid_options() {
    let page = include_str!("../../performance.md.in");
    let run: Vec<Metric> =
        benches(page).into_iter().flat_map(|bench| metrics_of(bench).unwrap()).collect();
    for rest in ["{{rows ", "{{columns "].into_iter().flat_map(|start| page.split(start).skip(1)) {
        let shown = metrics_of(rest.split([';', '}']).next().unwrap()).unwrap()[0];
        assert_eq!(run.iter().filter(|metric| **metric == shown).count(), 1, "{shown:?}");
    }
}

#[test]
fn speeds_are_compared_as_factors_and_resources_in_percent() {
    let less = |unit: &'static str, ours| Measurement {
        better: Better::Less,
        unit: unit.into(),
        ..writes(2, &[ours])
    };
    for (found, words) in [
        (writes(2, &[400.0]), "ahead of etcd, 4.00× as fast as etcd 9.9: 100/s"),
        (less("s", 25.0), "ahead of etcd, 4.00× as fast as etcd 9.9: 100 s"),
        (less("MB", 200.0), "**behind** etcd, 100% more memory than etcd 9.9: 100 MB"),
        (
            less("% of a core", 25.0),
            "ahead of etcd, 75% less CPU time than etcd 9.9: 100 % of a core",
        ),
        (writes(2, &[80.0, 110.0, 120.0]), "level with etcd, level with etcd 9.9: 100/s"),
    ] {
        assert_eq!(render("{{verdict P1}}, {{ratio P1}}", &[found]).unwrap(), words);
    }
}
