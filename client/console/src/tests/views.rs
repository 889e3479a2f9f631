//! What pages fetch while they are open. Their scripts depend on these keys.

use super::fixture::label;
use super::{Browser, fixture};
use crate::row::ServiceRow;
use axum::http::StatusCode;
use futures::StreamExt;
use serde_json::json;
use weft_client::fake::FakeCluster;
use weft_proto::spec::ServiceSpec;
use weft_proto::time::Timestamp;
use weft_proto::wire;

async fn open() -> (FakeCluster, Browser) {
    let fake = fixture::cluster(2);
    fixture::add_storage(&fake);
    let browser = Browser::open(fixture::connect(&fake, "ada")).await;
    (fake, browser)
}

#[tokio::test]
async fn views_need_a_session_and_the_live_stream_does_not_read_them() {
    let (fake, browser) = open().await;
    browser.live().await.next().await.unwrap();
    let anonymous = Browser { routes: browser.routes.clone(), cookie: String::new() };
    let lists = ["routes", "volumes", "images", "secrets", "configs"];
    let details = [
        "services/s1/spec",
        "volumes/db/backups",
        "configs/f1/data",
        "stacks/shop/releases",
        "stacks/shop/releases/1/changes",
    ];
    for path in lists.into_iter().chain(details) {
        let response = anonymous.get(&format!("/api/{path}")).await;
        assert_eq!(response.status(), StatusCode::UNAUTHORIZED, "{path}");
    }
    for method in ["ListCertificates", "ListVolumes", "ListImages", "ListSecrets", "ListConfigs"] {
        assert_eq!(fake.calls(method), 0, "{method}");
    }
}

#[tokio::test]
async fn a_spec_links_to_its_objects_and_a_rollback_keeps_the_replicas() {
    let (fake, browser) = open().await;
    fixture::change_service(&fake, |service| {
        service.previous = fixture::service(9).spec;
        let task = service.spec.as_mut().unwrap().task.as_mut().unwrap();
        task.image.as_mut().unwrap().reference = "nginx:2".to_owned();
        task.limits = Some(wire::Resources { nano_cpus: 500_000_000, memory_bytes: 512 << 20 });
    });
    let spec = browser.json("/api/services/s1/spec").await;
    let networks = json!({
        "group": "Network", "name": "Networks",
        "values": [{"text": "front", "link": "networks/0000000000000000000000net"}],
    });
    assert!(spec["settings"].as_array().unwrap().contains(&networks), "{spec}");
    let changes = json!([
        {"name": "Image", "removed": ["nginx:2"], "added": ["nginx:1"]},
        {"name": "Limits", "removed": ["0.5 CPU", "512MiB memory"], "added": []},
    ]);
    assert_eq!(spec["rollback"], json!({"replaces_tasks": true, "changes": changes}));
    assert_eq!(spec["other_images"], json!({"t1": "nginx:1", "t2": "nginx:1"}));
}

#[tokio::test]
async fn a_rollback_does_not_bring_back_the_constraint_of_a_take_over() {
    let (fake, browser) = open().await;
    fixture::change_service(&fake, |service| {
        let added = "node.hostname==old";
        let mut moved_in = ServiceSpec::try_from(service.spec.clone().unwrap()).unwrap();
        moved_in.task.constraints.push(added.parse().unwrap());
        moved_in.labels.insert("weft.take-over.constraint".to_owned(), added.to_owned());
        service.previous = Some((&moved_in).into());
    });
    let spec = browser.json("/api/services/s1/spec").await;
    assert_eq!(spec["rollback"], json!({"replaces_tasks": false, "changes": []}));
}

#[tokio::test]
async fn routes_are_read_in_the_managers_context() {
    let (fake, browser) = open().await;
    let mut listed = fixture::services(2, 2);
    let spec = listed.services[0].service.as_mut().unwrap().spec.as_mut().unwrap();
    spec.labels = vec![label("weft.http.host", "a.test")];
    listed.route_contexts = vec![wire::RouteContext {
        service_id: "s1".to_owned(),
        ports: vec![8080],
        context: Vec::new(),
        problems: vec![label("a", "ambiguous")],
    }];
    fake.set_response("ListServices", &listed);
    fake.set_response("ListCertificates", &wire::ListCertificatesResponse::default());
    let all = browser.json("/api/routes").await;
    assert_eq!(all["routes"][0]["address"], "http://a.test");
    assert_eq!(all["routes"][0]["service"], "s1");
    assert_eq!(all["routes"][0]["port"], 8080);
    assert_eq!(all["routes"][1]["problem"], "label a: ambiguous");
    assert_eq!(all["certificates"], json!([]));
}

#[tokio::test]
async fn what_was_not_measured_of_a_volume_is_null_and_not_zero() {
    let (fake, browser) = open().await;
    let copy =
        wire::CopySize { source: "db".to_owned(), history: vec![0, -1, 7], ..Default::default() };
    let sizes = wire::GetVolumeSizesResponse { copies: vec![copy], ..Default::default() };
    fake.set_response("GetVolumeSizes", &sizes);
    let shown = browser.json("/api/volumes/db/sizes?seconds=3600").await;
    let copy = &shown["copies"]["db"][0];
    assert!(copy["bytes"].is_null() && copy["growth"].is_null(), "{copy}");
    assert_eq!(copy["history"], json!([0, null, 7]));
    let asked = fake.requests::<wire::GetVolumeSizesRequest>("GetVolumeSizes");
    assert_eq!((asked[0].target.as_str(), asked[0].range_seconds), ("db", 3600));
}

#[tokio::test]
async fn a_volume_has_its_copies_its_backups_and_its_last_job() {
    let (fake, browser) = open().await;
    let without_history = json!([{
        "id": "v1", "name": "db", "stack": "shop", "driver": "", "options": [],
        "labels": ["weft.stack=shop"], "created": 0, "users": ["service web"], "services": ["web"],
        "copies": [
            {"node": "n1", "hostname": "n1", "state": "current", "replicas": [], "node_down": false},
        ],
        "spares": [{"hostname": "n2", "role": "standby", "at": 5, "bytes": 50}],
        "backed_up": 7, "backup_target": "offsite", "job": null, "problems": [],
    }]);
    assert_eq!(browser.json("/api/volumes").await, without_history);

    let backup = |at_ms, bytes, dump| wire::BackupListing {
        backup: Some(wire::BackupRecord {
            snapshot: "abc".to_owned(),
            at_ms,
            bytes,
            dump,
            ..Default::default()
        }),
        volume: "db".to_owned(),
        target: "offsite".to_owned(),
        former: false,
    };
    let backups = vec![backup(6, 60, false), backup(7, 1, true)];
    fake.set_response("ListBackups", &wire::ListBackupsResponse { backups, missing: Vec::new() });
    let job = wire::VolumeJob {
        volumes: vec![wire::JobVolume { name: "db".to_owned(), ..wire::JobVolume::default() }],
        error: "no space".to_owned(),
        ..wire::VolumeJob::default()
    };
    let jobs = vec![wire::JobListing { job: Some(job), ..wire::JobListing::default() }];
    fake.set_response("ListVolumeJobs", &wire::ListVolumeJobsResponse { jobs });
    let volumes = browser.json("/api/volumes").await;
    assert_eq!(volumes[0]["job"]["error"], "no space");
    assert_eq!(
        browser.json("/api/volumes/db/backups").await[0],
        json!({"snapshot": "abc", "target": "offsite", "at": 7, "bytes": 1, "dump": true})
    );
}

#[tokio::test]
async fn images_are_stored_or_come_from_registries() {
    let (_fake, browser) = open().await;
    let images = browser.json("/api/images").await;
    assert_eq!(images["stored"][0]["origin"], "pushed");
    assert_eq!(images["stored"][0]["size"], 40);
    assert_eq!(images["pulled"], json!([{"name": "nginx:1", "digest": "", "services": ["web"]}]));
}

#[tokio::test]
async fn only_the_data_of_configs_can_be_read() {
    let (_fake, browser) = open().await;
    let rows = json!([{
        "id": "f1", "name": "key", "stack": "", "version": 2, "changed": 9, "created": 0,
        "template": false, "labels": [], "services": ["web"], "versions": "2", "in_use": [],
    }]);
    assert_eq!(browser.json("/api/secrets").await, rows);
    assert_eq!(browser.json("/api/configs").await, rows);
    assert_eq!(browser.json("/api/configs/f1/data").await[0]["text"], "hunter2");
    assert_eq!(browser.get("/api/secrets/f1/data").await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn after_a_rollback_a_config_shows_the_text_in_use_before_the_newer_one() {
    let (fake, browser) = open().await;
    let stored = |number, data: &str| wire::MaterialVersion { number, at_ms: 9, data: data.into() };
    let versions = vec![stored(1, "first"), stored(2, "good"), stored(3, "broken")];
    let used_by = vec!["web".to_owned()];
    let materials = vec![wire::MaterialListing {
        material: Some(wire::Material { versions, ..wire::Material::default() }),
        in_use: vec![wire::VersionInUse { version: 2, services: used_by.clone() }],
        used_by,
    }];
    fake.set_response("ListConfigs", &wire::ListMaterialsResponse { materials, shown: None });
    let rows = browser.json("/api/configs").await;
    assert_eq!(rows[0]["versions"], "2 (3 is newer)");
    assert_eq!(rows[0]["in_use"], json!([{"version": 2, "services": ["web"]}]));
    let data = json!([
        {"version": 2, "heading": "Version 2, used by web", "bytes": 4, "text": "good"},
        {
            "version": 3, "heading": "Version 3, the newest, used by no service",
            "bytes": 6, "text": "broken",
        },
    ]);
    assert_eq!(browser.json("/api/configs/f1/data").await, data);
}

#[tokio::test]
async fn no_page_says_that_an_image_runs_which_no_task_has() {
    let (fake, browser) = open().await;
    let mut listed = fixture::services(2, 2);
    let task = &mut listed.services[0].service.as_mut().unwrap().spec.as_mut().unwrap().task;
    let earlier_programs = vec![wire::EarlierProgram { spec: task.clone(), tasks: 2 }];
    task.as_mut().unwrap().image.as_mut().unwrap().reference = "nginx:nope".to_owned();
    listed.services[0].in_use = Some(wire::ServiceInUse { earlier_programs, ..Default::default() });
    fake.set_response("ListServices", &listed);
    let note = "2 tasks run nginx:1; no task runs nginx:nope, which the spec names";
    assert_eq!(browser.json("/api/services/s1/spec").await["in_use"], json!([note]));
    let pulled = json!([{"name": "nginx:1", "digest": "", "services": ["web"]}]);
    assert_eq!(browser.json("/api/images").await["pulled"], pulled);

    let runs =
        |listing: &wire::ServiceListing| ServiceRow::new(listing, &[], Timestamp::default()).runs;
    assert_eq!(runs(&listed.services[0]), "nginx:1");
    assert_eq!(runs(&fixture::services(0, 2).services[0]), "nginx:1 (not running)");
}

#[tokio::test]
async fn a_spec_names_the_secrets_of_its_variables() {
    let (fake, browser) = open().await;
    fixture::change_service(&fake, fixture::add_secret_variable);
    let variables =
        json!([{"id": "0000000000000000000000key", "name": "key", "reference": "${secret:key}"}]);
    assert_eq!(browser.json("/api/services/s1/spec").await["secret_variables"], variables);
}

#[tokio::test]
async fn logs_are_followed_unless_only_past_lines_are_requested() {
    let fake = fixture::cluster(2).streams("ServiceLogs", &[wire::LogLine::default()]);
    let browser = Browser::open(fixture::connect(&fake, "ada")).await;
    browser.get("/api/logs?target=t1&tail=5").await;
    browser.get("/api/logs?target=t1&tail=5&follow=false").await;
    let requests: Vec<wire::ServiceLogsRequest> = fake.requests("ServiceLogs");
    assert_eq!((requests[0].follow, requests[1].follow), (true, false));
}
