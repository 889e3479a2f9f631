//! Gives an issuer's later answers to the sessions of its people.

use super::*;
use crate::user::oidc::answer::{Answer, Confirmation, is_revocation};
use crate::user::oidc::grants;
use weft_proto::object::Object;

fn now() -> Timestamp {
    (UNIX_EPOCH + Duration::from_secs(NOW)).into()
}

impl Cluster {
    fn with_offline_access() -> Self {
        let mut cluster = Cluster::new();
        cluster
            .add(&Issuer { scopes: vec![Issuer::OFFLINE_ACCESS.into()], ..issuer("team", "weft") });
        cluster
    }

    fn sign_in_with(&mut self, user: &str, token: &'static str, info: Option<Value>) {
        let attempt = Attempt { refresh_token: Some(token), info, ..self.attempt(user) };
        self.finish(&attempt).unwrap();
    }

    fn tokens(&self) -> Vec<&[u8]> {
        grants::list(&self.state).map(|(secret, _)| secret.data().unwrap().bytes()).collect()
    }

    fn answer(&mut self, answer: &Answer) {
        let id = grants::list(&self.state).next().unwrap().0.id;
        self.commit(grants::apply(&self.state, id, answer, now()).unwrap());
    }

    fn session_counts(&self) -> [usize; 2] {
        ["alice", "devs"].map(|name| self.user(name).sessions.len())
    }
}

#[test]
fn a_revocation_ends_all_sessions_of_one_person() {
    let mut cluster = Cluster::with_offline_access();
    cluster.sign_in("devs", "colleague").unwrap();
    cluster.sign_in_with("alice", "older", None);
    cluster.sign_in_with("devs", "newer", None);
    assert_eq!((cluster.tokens(), cluster.session_counts()), (vec![&b"newer"[..]], [1, 2]));
    cluster.answer(&Answer::Revoked("gone".into()));
    assert_eq!((cluster.tokens().len(), cluster.session_counts()), (0, [0, 1]));
}

#[test]
fn a_claim_is_lost_only_if_its_source_was_read_again() {
    let (with, without) = (json!({"sub": "1", "groups": ["dev"]}), json!({"sub": "1"}));
    let other = json!({"sub": "1", "groups": ["/staff/dev"]});
    let stranger = json!({"sub": "2"});
    // UserInfo at the sign-in; the new ID token and UserInfo; whether the session stays.
    for (first_info, id_token, user_info, stays) in [
        (&without, Some(&without), Some(&without), false),
        (&without, None, Some(&without), true),
        (&without, Some(&with), Some(&without), true),
        (&with, None, Some(&without), false),
        // Authelia signs the claims of the sign-in again.
        (&with, Some(&with), Some(&without), false),
        // The sign-in has used the ID token's value.
        (&other, Some(&with), Some(&other), true),
        (&other, Some(&without), Some(&other), false),
        (&with, Some(&without), None, true),
        (&with, Some(&without), Some(&with), true),
        (&with, None, Some(&stranger), true),
    ] {
        let mut cluster = Cluster::with_offline_access();
        cluster.sign_in_with("devs", "token", Some(first_info.clone()));
        let [id_token, user_info] =
            [id_token, user_info].map(|it| it.cloned().map(Claims::of_user_info));
        let confirmation = Confirmation { id_token, user_info, interval: Duration::from_secs(60) };
        let case = format!("{first_info} {confirmation:?}");
        cluster.answer(&Answer::Confirmed(confirmation));
        assert_eq!(cluster.session_counts(), [0, usize::from(stays)], "{case}");
    }
}

fn confirmed(id_token: &Value, user_info: &Value) -> Answer {
    let [id_token, user_info] =
        [id_token, user_info].map(|it| Some(Claims::of_user_info(it.clone())));
    Answer::Confirmed(Confirmation { id_token, user_info, interval: Duration::from_secs(60) })
}

#[test]
fn user_info_that_has_failed_at_the_sign_in_decides_after_its_first_answer() {
    let (with, without) = (json!({"sub": "1", "groups": ["dev"]}), json!({"sub": "1"}));
    let mut cluster = Cluster::with_offline_access();
    cluster.sign_in_with("devs", "token", None);
    cluster.answer(&confirmed(&with, &with));
    assert_eq!(cluster.session_counts(), [0, 1]);
    cluster.answer(&confirmed(&with, &without));
    assert_eq!(cluster.session_counts(), [0, 0]);
}

#[test]
fn user_info_without_the_person_is_no_answer_at_first_and_a_revocation_after_five_minutes() {
    let full =
        json!({"sub": "1", "name": "Alice", "preferred_username": "alice", "groups": ["dev"]});
    let only_groups = json!({"sub": "1", "groups": ["dev"]});
    let token = json!({"sub": "1", "iss": URL, "groups": ["dev"]});
    // UserInfo at the sign-in and now; whether the person is absent.
    for (first, later, is_absent) in [
        (&full, &token, true),
        (&full, &json!({"sub": "1"}), true),
        (&only_groups, &token, true),
        (&full, &json!({"sub": "1", "name": "Alice"}), false),
        (&only_groups, &json!({"sub": "1"}), false),
        // Dex always repeats its token.
        (&token, &token, false),
    ] {
        let mut cluster = Cluster::with_offline_access();
        cluster.sign_in_with("devs", "token", Some(first.clone()));
        let (_, grant) = grants::list(&cluster.state).next().unwrap();
        let revokes = [0, 299, 300].map(|seconds| {
            let settled = confirmed(&token, later).settle(grant, Duration::from_secs(seconds));
            settled.map(|it| matches!(it, Answer::Revoked(_)))
        });
        let expected = if is_absent { [None, None, Some(true)] } else { [Some(false); 3] };
        assert_eq!(revokes, expected, "{first} {later}");
    }
}

#[test]
fn only_a_refusal_of_the_person_is_a_revocation() {
    let mut cluster = Cluster::with_offline_access();
    cluster.sign_in_with("devs", "token", None);
    let mut grant = grants::list(&cluster.state).next().unwrap().1.clone();
    // Whether it counts before the token has worked, and afterwards.
    for (status, body, counts) in [
        (400, json!({"error": "invalid_grant"}), [true, true]),
        (400, json!({"error": "invalid_request"}), [false, true]),
        (400, Value::Null, [false, true]),
        (400, json!("not JSON"), [false, false]),
        (400, json!({"error": "invalid_client"}), [false, false]),
        (401, Value::Null, [false, false]),
        (404, Value::Null, [false, false]),
        (429, json!({"error": "slow_down"}), [false, false]),
        (500, json!({"error": "invalid_grant"}), [false, false]),
    ] {
        let found = [None, Some(now())].map(|checked| {
            grant.checked = checked;
            is_revocation(&grant, status, &body)
        });
        assert_eq!(found, counts, "{status} {body}");
    }
}

#[test]
fn the_next_check_comes_before_the_token_expires_and_within_ten_minutes() {
    for (expires_in, seconds) in
        [(json!(60), 45), (json!("60"), 45), (json!(0), 5), (Value::Null, 600)]
    {
        assert_eq!(grants::interval(&json!({"expires_in": expires_in}), None).as_secs(), seconds);
    }
}

#[test]
fn the_next_check_comes_before_keycloak_ends_an_idle_session() {
    // An offline token has 0.
    for (idle, seconds) in [(120, 90), (0, 225)] {
        let response = json!({"expires_in": 300, "refresh_expires_in": idle});
        assert_eq!(grants::interval(&response, None).as_secs(), seconds);
    }
}

#[test]
fn a_token_is_kept_only_as_long_as_a_session_and_in_no_backup() {
    let mut cluster = Cluster::with_offline_access();
    cluster.sign_in("devs", "colleague").unwrap();
    cluster.sign_in_with("devs", "token", None);
    let mut objects = cluster.state.to_snapshot().objects;
    grants::leave_out_of_backup(&cluster.state, &mut objects);
    let is_grant = |it: &Object| matches!(it, Object::SecretOrConfig(it) if it.grant.is_some());
    let sessions = |it: &Object| if let Object::User(user) = it { user.sessions.len() } else { 0 };
    assert!(!objects.iter().any(is_grant));
    assert_eq!(objects.iter().map(sessions).sum::<usize>(), 1);

    assert!(grants::remove_unused(&cluster.state, now()).is_empty());
    let tomorrow = now().after(Duration::from_secs(24 * 3600));
    assert_eq!(grants::remove_unused(&cluster.state, tomorrow).len(), 1);
    cluster.add(&issuer("team", "another-client"));
    assert_eq!(grants::remove_unused(&cluster.state, now()).len(), 1);
}
