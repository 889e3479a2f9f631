//! Routes that list their clients.

use super::fixture::{TestRouter, get_path, task};
use crate::fixture::service;
use weft_proto::assignment::Assignment;

#[tokio::test]
async fn a_stranger_gets_403_instead_of_the_wider_route_of_the_same_service() {
    let mut router = TestRouter::start().await;
    let port = task("one").await.to_string();
    let labels = [
        ("weft.http.host", "a.test"),
        ("weft.http.port", &port),
        ("weft.http.keep-path", "true"),
        ("weft.http.admin.host", "a.test"),
        ("weft.http.admin.path", "/admin"),
        ("weft.http.admin.port", &port),
        ("weft.http.admin.from", "192.0.2.0/24"),
    ];
    router.reset(vec![Assignment::HttpService(service(1, &labels, &[1]))]).await;
    for (path, status) in
        [("/", 200), ("/admin", 403), ("//admin", 403), ("/%61dmin", 403), ("/admin/../x", 403)]
    {
        let response = get_path(router.settings.port, "a.test", path).await.unwrap();
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{path}: {response}");
    }
}
