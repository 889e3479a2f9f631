use super::*;
use crate::tls::fixture::{make, now};
use std::time::Duration;
use weft_proto::SecretOrConfigId;
use weft_proto::object::Data;
use weft_routes::{Action, Dialect, Forward, HostPattern, Matches, Tls};

/// A service with one HTTPS route and a changing secret.
struct Service {
    secrets: Secrets,
    version: u64,
    used: ActiveCertificates,
}

impl Service {
    fn new() -> Self {
        Self { secrets: Secrets::default(), version: 0, used: ActiveCertificates::default() }
    }

    /// Sets another certificate, and returns the problems.
    fn update(&mut self, pem: Vec<u8>, now: SystemTime) -> Vec<String> {
        self.version += 1;
        let secret = (SecretOrConfigId::from_entropy(1), self.version);
        self.secrets.insert(secret, Data::new(pem));
        self.read(now)
    }

    fn read(&mut self, now: SystemTime) -> Vec<String> {
        let secret = (SecretOrConfigId::from_entropy(1), self.version);
        let named = [("shop", secret)].into();
        let earlier = Some(&self.used);
        self.used = ActiveCertificates::read(&[route()], &named, &mut self.secrets, earlier, now);
        self.used.problems(now).collect()
    }

    fn expires(&self) -> Option<i64> {
        self.used.certificates.get(&scope()).map(|one| one.expires())
    }
}

fn scope() -> Scope {
    Some(HostPattern::Exact("a.test".to_owned()))
}

fn route() -> Route {
    Route {
        name: String::new(),
        dialect: Dialect::Weft,
        owner: weft_routes::Owner::default(),
        service_cluster: None,
        matches: Matches { hosts: scope().into_iter().collect(), ..Matches::default() },
        tls: Some(Tls::with(Source::Secret { certificate: "shop".to_owned(), key: None })),
        action: Action::Forward(Box::new(Forward::to(80))),
    }
}

#[test]
fn a_bad_certificate_leaves_the_previous_one_active() {
    let mut service = Service::new();
    assert_eq!(
        service.read(now()),
        ["certificate shop for a.test: the secret has not arrived yet"]
    );
    assert!(service.used.may_improve());
    let good = make(&["a.test"], 0).bundle();
    assert!(service.update(good, now()).is_empty());
    let first = service.expires().unwrap();
    for (bad, why) in [
        (b"nonsense".to_vec(), "there is no certificate in it"),
        (make(&["a.test"], -2).bundle(), "it expired on"),
        (make(&["b.test"], 0).bundle(), "it is for b.test only"),
    ] {
        let problems = service.update(bad, now());
        assert_eq!(problems.len(), 1, "{problems:?}");
        assert!(problems[0].contains(why), "{problems:?}");
        assert!(problems[0].ends_with("the earlier one stays in use"));
        assert_eq!(service.expires(), Some(first));
    }
    // A certificate that is not yet valid takes over once it is.
    assert_eq!(service.update(make(&["a.test"], 1).bundle(), now()).len(), 1);
    let tomorrow = now() + Duration::from_secs(25 * 3600);
    assert_eq!(service.read(tomorrow), [] as [&str; 0]);
    assert!(service.expires().unwrap() > first);
}

#[test]
fn a_bad_certificate_is_better_than_none_and_is_reported() {
    let mut service = Service::new();
    for bad in [make(&["a.test"], -2), make(&["b.test"], 0)] {
        let problems = service.update(bad.bundle(), now());
        assert_eq!(problems.len(), 1, "{problems:?}");
        assert!(service.expires().is_some());
    }
}

#[test]
fn a_certificate_that_expires_in_use_becomes_a_problem() {
    let mut service = Service::new();
    assert!(service.update(make(&["a.test"], 0).bundle(), now()).is_empty());
    let late = now() + Duration::from_secs(48 * 3600);
    let problems: Vec<String> = service.used.problems(late).collect();
    assert!(problems[0].starts_with("certificate for a.test: it expired on "));
}
