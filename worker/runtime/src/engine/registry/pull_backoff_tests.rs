use super::*;
use weft_proto::login::{Credentials, LoginOwner};

fn image(name: &str) -> Image {
    Image::of(name.parse().unwrap())
}

fn refusal(kind: FailureKind) -> Refusal {
    Refusal { kind, message: "why".to_owned(), credentials: None }
}

/// Lets three tasks ask every second. Returns the seconds at which the registry gets a request.
fn requests(kind: FailureKind, retry_after: Option<u64>, seconds: u64) -> Vec<u64> {
    let (mut pauses, start, app) = (Pauses::default(), Instant::now(), image("r.example/app:1"));
    let mut sent = Vec::new();
    for second in 0..seconds {
        let now = start + Duration::from_secs(second);
        let turns: Vec<_> = (0..3).filter_map(|_| pauses.take_turn(&app, &[], now).ok()).collect();
        for turn in turns {
            pauses.failed(&turn, &refusal(kind), retry_after.map(Duration::from_secs), now);
            sent.push(second);
        }
    }
    sent
}

#[test]
fn pauses_grow_to_a_limit_and_one_task_asks_after_each() {
    let away = [0, 0, 0, 2, 6, 14, 30, 62, 126, 254, 510, 810, 1110];
    assert_eq!(requests(FailureKind::Unreachable, None, 1200), away);
    assert_eq!(requests(FailureKind::RateLimited, None, 120), [0, 0, 0, 15, 45, 105]);
    assert_eq!(requests(FailureKind::NotFound, None, 100), [0, 0, 0, 1, 3, 7, 15, 31, 61, 91]);
}

#[test]
fn retry_after_lengthens_a_pause_within_reason() {
    assert_eq!(requests(FailureKind::RateLimited, Some(3600), 4000), [0, 0, 0, 3600]);
    assert_eq!(requests(FailureKind::RateLimited, Some(0), 20), [0, 0, 0, 15]);
    assert_eq!(requests(FailureKind::Unavailable, Some(u64::MAX), 22_000), [0, 0, 0, 21_600]);
}

#[test]
fn a_failure_pauses_only_the_pulls_that_would_fail_too() {
    let login = [Login { owner: LoginOwner::Cluster, data: Credentials::token("t").to_data() }];
    for (kind, other_image, other_login) in [
        (FailureKind::Unreachable, true, true),
        (FailureKind::RateLimited, true, false),
        (FailureKind::UnknownManifest, false, false),
        (FailureKind::Unauthorized, false, false),
    ] {
        let (mut pauses, now) = (Pauses::default(), Instant::now());
        let turn = pauses.take_turn(&image("r.example/app:1"), &[], now).unwrap();
        pauses.failed(&turn, &refusal(kind), None, now);
        let mut waits = |name, logins| pauses.take_turn(&image(name), logins, now).is_err();
        assert!(waits("r.example/app:1", &[]) && !waits("elsewhere.example/app:1", &[]));
        assert_eq!(waits("r.example/app:2", &[]), other_image, "{kind:?}");
        assert_eq!(waits("r.example/app:1", &login), other_login, "{kind:?}");
    }
}

#[test]
fn a_success_ends_a_pause_unless_it_began_before_the_failure() {
    let (mut pauses, now, app) = (Pauses::default(), Instant::now(), image("r.example/app:1"));
    let [slow, refused] = [(); 2].map(|()| pauses.take_turn(&app, &[], now).unwrap());
    pauses.failed(&refused, &refusal(FailureKind::RateLimited), None, now);
    pauses.succeeded(&slow);
    let end = pauses.take_turn(&app, &[], now).unwrap_err().until;
    let probe = pauses.take_turn(&app, &[], end).unwrap();
    assert!(pauses.take_turn(&app, &[], end).is_err());
    pauses.succeeded(&probe);
    assert!(pauses.take_turn(&app, &[], end).is_ok());
}
