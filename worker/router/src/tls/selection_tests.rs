use super::*;
use crate::tls::fixture::{make, now};
use crate::tls::{Secrets, format_scope};
use weft_proto::SecretOrConfigId;
use weft_proto::object::Data;
use weft_routes::{Context, DEFAULT_SECRET_NAME, DefaultCertificate};

/// Reads a service with `weft.http.*` labels, and with certificates by the names of their secrets.
fn read(
    context: &Context,
    labels: &str,
    certificates: &[(&str, &[&str])],
    earlier: Option<&ActiveCertificates>,
) -> ActiveCertificates {
    let labels = labels.split(' ').chain(["port=80"]).filter_map(|label| label.split_once('='));
    let labels = labels.map(|(key, value)| (format!("weft.http.{key}"), value.to_owned()));
    let reading = weft_routes::read(&labels.collect(), context);
    assert_eq!(reading.problems, []);
    let (mut secrets, mut named) = (Secrets::default(), BTreeMap::new());
    for (version, (name, hosts)) in (1..).zip(certificates) {
        let secret = (SecretOrConfigId::from_entropy(1), version);
        secrets.insert(secret, Data::new(make(hosts, 0).bundle()));
        named.insert(*name, secret);
    }
    ActiveCertificates::read(&reading.routes, &named, &mut secrets, earlier, now())
}

fn service(labels: &str, certificates: &[(&str, &[&str])]) -> ActiveCertificates {
    read(&Context::default(), labels, certificates, None)
}

fn of_stack(stack: &str, confined: bool) -> Context {
    Context { owner: Owner { stack: Some(stack.to_owned()), confined }, ..Context::default() }
}

/// Lists `HOST: NAMES OF ITS CERTIFICATE`.
fn served(services: &[&ActiveCertificates]) -> Vec<String> {
    let line = |(scope, certificate): (&Scope, &Arc<Certificate>)| {
        format!("{}: {}", format_scope(scope), certificate.names.join(" "))
    };
    select(services, now()).into_iter().map(line).collect()
}

#[test]
fn each_name_gets_the_first_offered_certificate_that_has_it() {
    let offered: [(&str, &[&str]); 2] =
        [("auto #0", &["a.test"]), ("auto #1", &["a.test", "b.test"])];
    let shop = service("host=a.test,b.test,c.test tls=auto", &offered);
    assert_eq!(served(&[&shop]), ["a.test: a.test", "b.test: a.test b.test"]);
}

#[test]
fn a_certificate_stays_while_the_next_one_is_missing_or_does_not_fit() {
    let own = service("host=a.test tls=shop", &[("shop", &["a.test"])]);
    let ordered = read(&Context::default(), "host=a.test,b.test tls=auto", &[], Some(&own));
    assert_eq!(served(&[&ordered]), ["a.test: a.test"]);
    let wrong = service("host=a.test tls=shop", &[("shop", &["b.test"]), ("auto #0", &["a.test"])]);
    assert_eq!(served(&[&wrong]), ["a.test: a.test"]);
}

#[test]
fn a_fitting_wildcard_serves_routes_that_have_none_unless_that_leads_around_a_guard() {
    let lender = service("host=a.x.test tls=all", &[("all", &["*.x.test"])]);
    let others = service("host=b.x.test,c.b.x.test,y.test", &[]);
    let off = service("host=off.x.test tls=off", &[]);
    assert_eq!(served(&[&lender, &others, &off]), ["a.x.test: *.x.test", "b.x.test: *.x.test"]);
    let guard = service("host=b.x.test path=/admin users=staff tls=off", &[]);
    assert_eq!(served(&[&lender, &others, &guard]), ["a.x.test: *.x.test"]);
}

#[test]
fn the_default_yields_to_the_certificate_of_another_route_of_the_host() {
    let mut context = Context::default();
    context.https.certificate = Some(DefaultCertificate::Secret);
    let plain =
        read(&context, "host=a.x.test,b.x.test", &[(DEFAULT_SECRET_NAME, &["*.x.test"])], None);
    let own = service("host=a.x.test path=/a tls=own", &[("own", &["a.x.test"])]);
    for services in [[&plain, &own], [&own, &plain]] {
        assert_eq!(served(&services), ["a.x.test: a.x.test", "b.x.test: *.x.test"]);
    }
}

#[test]
fn a_confined_route_neither_displaces_nor_lends_nor_borrows_across_stacks() {
    let labels = "host=shop.test,*.x.test tls=own";
    let names: &[&str] = &["shop.test", "*.x.test", "*.y.test"];
    let shop = read(&of_stack("shop", false), labels, &[("own", names)], None);
    let labels = "host=shop.test,a.x.test,blog.test tls=own";
    let names: &[&str] = &["shop.test", "a.x.test", "blog.test", "wiki.test"];
    let blog = read(&of_stack("blog", true), labels, &[("own", names)], None);
    let borrower = read(&of_stack("blog", true), "host=a.y.test", &[], None);
    let wiki = service("host=wiki.test", &[]);
    assert_eq!(
        served(&[&blog, &borrower, &wiki, &shop]),
        [
            "blog.test: shop.test a.x.test blog.test wiki.test",
            "shop.test: shop.test *.x.test *.y.test",
            "*.x.test: shop.test *.x.test *.y.test",
        ]
    );
}
