//! Says what the labels of each application are for.

/// A request, and the response that the labels are meant to cause.
pub(super) struct Check {
    /// Without `.example.com`: `https://shop/cart` stands for `https://shop.example.com/cart`.
    pub(super) url: &'static str,
    /// Options of curl.
    pub(super) options: &'static [&'static str],
    pub(super) status: &'static [u16],
    /// Parts of the response. Its body has the service, the port and the request that the task got.
    pub(super) parts: &'static [&'static str],
}

const SESSION: &[&str] = &["-H", "Cookie: session=valid", "-H", "Remote-User: mallory"];

const fn served(url: &'static str, parts: &'static [&'static str]) -> Check {
    Check { url, options: &[], status: &[200], parts }
}

const fn signed_in(url: &'static str, parts: &'static [&'static str]) -> Check {
    Check { options: SESSION, ..served(url, parts) }
}

const fn redirected(url: &'static str, parts: &'static [&'static str]) -> Check {
    Check { status: &[302, 307], ..served(url, parts) }
}

const fn moved(url: &'static str, parts: &'static [&'static str]) -> Check {
    Check { status: &[301, 308], ..served(url, parts) }
}

const fn not_found(url: &'static str) -> Check {
    Check { status: &[404], ..served(url, &[]) }
}

/// For the application that is deployed before all others.
pub(super) const ALONE: Check = served("https://gotify/", &["gotify_gotify:8080"]);

/// The applications that work, by the name of their file and stack.
pub(super) const WORKING: &[(&str, &[Check])] = &[
    (
        "authelia",
        &[
            served("https://authelia/", &["authelia_authelia:9091 got GET / "]),
            redirected(
                "https://behind-authelia/",
                &["location: https://login.example.com/authelia_authelia"],
            ),
            signed_in(
                "https://behind-authelia/",
                &["authelia_nextcloud:8080", "remote-user: alice@authelia_authelia\n"],
            ),
        ],
    ),
    (
        "authentik",
        &[
            served(
                "https://authentik/outpost.goauthentik.io/start",
                &["authentik_authentik-proxy:9000"],
            ),
            redirected(
                "https://authentik/",
                &["location: https://login.example.com/authentik_authentik-proxy"],
            ),
            redirected(
                "http://authentik/",
                &["location: https://login.example.com/authentik_authentik-proxy"],
            ),
            signed_in(
                "https://authentik/",
                &["authentik_whoami:8080", "x-authentik-username: alice\n"],
            ),
        ],
    ),
    ("baserow", &[served("https://baserow/", &["baserow_baserow:8080"])]),
    (
        "dozzle",
        &[
            served("https://dozzle-login/", &["dozzle_authelia:9091"]),
            redirected("https://dozzle/", &["location: https://login.example.com/dozzle_authelia"]),
            signed_in(
                "https://dozzle/",
                &["dozzle_dozzle:8080", "remote-user: alice@dozzle_authelia\n"],
            ),
        ],
    ),
    (
        "freshrss",
        &[served(
            "https://freshrss/",
            &[
                "freshrss_freshrss:8080",
                "strict-transport-security: max-age=31536000\r",
                "x-frame-options: DENY",
                "x-xss-protection: 1; mode=block",
                "referrer-policy: no-referrer-when-downgrade",
            ],
        )],
    ),
    (
        "gitea",
        &[
            served(
                "https://gitea/gitea/a%2Fb",
                &["gitea_gitea:3000 got GET /a%2Fb ", "x-forwarded-prefix: /gitea\n"],
            ),
            not_found("https://gitea/"),
        ],
    ),
    ("gotify", &[served("https://gotify/", &["gotify_gotify:8080"])]),
    (
        "grafana",
        &[
            served(
                "https://grafana/grafana/login",
                &["grafana_grafana:3000 got GET /grafana/login "],
            ),
            not_found("https://grafana/login"),
        ],
    ),
    (
        "immich",
        &[
            served(
                "https://immich/",
                &["immich_immich-server:3001", "x-forwarded-proto: https\n", "x-real-ip: "],
            ),
            not_found("http://immich/"),
        ],
    ),
    (
        "mailcow",
        &[
            served("https://mailcow/", &["mailcow_nginx-mailcow:8080"]),
            served(
                "https://autodiscover/autodiscover/autodiscover.xml",
                &["mailcow_nginx-mailcow"],
            ),
            served("https://autoconfig/mail/config-v1.1.xml", &["mailcow_nginx-mailcow"]),
            not_found("https://autoconfig/admin"),
        ],
    ),
    ("miniflux", &[served("https://miniflux/", &["miniflux_miniflux:8080"])]),
    (
        "n8n",
        &[served(
            "https://n8n/",
            &[
                "n8n_n8n:8080",
                "strict-transport-security: max-age=315360000; includeSubDomains; preload",
                "x-content-type-options: nosniff",
            ],
        )],
    ),
    ("navidrome", &[served("https://navidrome/", &["navidrome_navidrome:4533"])]),
    (
        "nextcloud",
        &[
            served("https://nextcloud/", &["nextcloud_nextcloud:8080"]),
            moved(
                "https://nextcloud/.well-known/caldav",
                &["location: https://nextcloud.example.com/remote.php/dav\r"],
            ),
        ],
    ),
    ("photoprism", &[served("https://photoprism/", &["photoprism_photoprism:8080"])]),
    ("pihole", &[served("https://pihole/admin/", &["pihole_pihole:80 got GET /admin/ "])]),
    (
        "portainer",
        &[
            served("http://portainer/", &["portainer_portainer:9000"]),
            served("http://edge/", &["portainer_portainer:8000"]),
        ],
    ),
    (
        "swarmprom",
        &[
            served("https://swarmprom/", &["swarmprom_grafana:3000"]),
            redirected("http://swarmprom/", &["location: https://swarmprom.example.com/"]),
            Check { status: &[401], ..served("https://prometheus/", &["www-authenticate: Basic"]) },
            Check {
                options: &["-u", "admin:secret"],
                ..served("https://prometheus/", &["swarmprom_prometheus:9090"])
            },
        ],
    ),
    (
        "synapse",
        &[
            served(
                "https://synapse/_matrix/%21a%3Ab/%40c",
                &["synapse_synapse:8008 got GET /_matrix/%21a%3Ab/%40c "],
            ),
            moved("http://synapse/a?b", &["location: https://synapse.example.com/a?b"]),
        ],
    ),
    (
        "tandoor",
        &[
            served("https://tandoor/", &["tandoor_nginx_recipes:8080"]),
            served("https://recipes/", &["tandoor_nginx_recipes:8080"]),
        ],
    ),
    (
        "tinyauth",
        &[
            served("http://tinyauth/", &["tinyauth_tinyauth:3000"]),
            redirected(
                "http://behind-tinyauth/",
                &["location: https://login.example.com/tinyauth_tinyauth"],
            ),
            signed_in("http://behind-tinyauth/", &["tinyauth_whoami:8080"]),
        ],
    ),
    ("uptime-kuma", &[served("https://uptime-kuma/", &["uptime-kuma_uptime-kuma:3001"])]),
    (
        "vaultwarden",
        &[
            served("https://vaultwarden/", &["vaultwarden_vaultwarden:80 "]),
            moved("http://vaultwarden/", &["location: https://vaultwarden.example.com/"]),
        ],
    ),
    ("vikunja", &[served("https://vikunja/", &["vikunja_vikunja:8080"])]),
];

/// The other applications: the label that their deployment must name, and a request that it affects.
pub(super) const REFUSED: &[(&str, &str, Check)] = &[(
    "jellyfin",
    // It leads to a fixed address in a file of Traefik's.
    "traefik.http.routers.jellyfin.service",
    Check { status: &[403, 404, 503], ..served("https://jellyfin/", &[]) },
)];

/// For the applications whose documentation makes Traefik's entry point redirect to HTTPS.
pub(super) const HTTPS_ONLY: &[Check] = &[
    moved("http://authelia/", &["location: https://authelia.example.com/"]),
    moved("http://dozzle/", &["location: https://dozzle.example.com/"]),
    moved("http://freshrss/", &["location: https://freshrss.example.com/"]),
    moved("http://n8n/", &["location: https://n8n.example.com/"]),
    moved("http://photoprism/", &["location: https://photoprism.example.com/"]),
    moved("http://pihole/admin/", &["location: https://pihole.example.com/admin/"]),
];
