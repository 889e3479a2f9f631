# authentik: the labels of website/docs/add-secure-apps/providers/proxy/_traefik_compose.md
# in github.com/goauthentik/authentik at 89c3935a568d.
services:
  authentik-proxy:
    image: stand-in:9000
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.port=9000
        - traefik.http.routers.authentik.rule=Host(`authentik.example.com`) && PathPrefix(`/outpost.goauthentik.io/`)
        - traefik.http.middlewares.authentik.forwardauth.address=http://authentik-proxy:9000/outpost.goauthentik.io/auth/traefik
        - traefik.http.middlewares.authentik.forwardauth.trustForwardHeader=true
        - traefik.http.middlewares.authentik.forwardauth.authResponseHeaders=X-authentik-username,X-authentik-groups,X-authentik-entitlements,X-authentik-email,X-authentik-name,X-authentik-uid,X-authentik-jwt,X-authentik-meta-jwks,X-authentik-meta-outpost,X-authentik-meta-provider,X-authentik-meta-app,X-authentik-meta-version
  whoami:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.whoami.rule=Host(`authentik.example.com`)
        - traefik.http.routers.whoami.middlewares=authentik@docker
