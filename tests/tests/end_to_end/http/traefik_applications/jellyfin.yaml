# Jellyfin: the labels of docs/general/post-install/networking/8_reverse-proxy/traefik.md
# in github.com/jellyfin/jellyfin.org at 04dc6a60fd70.
services:
  jellyfin:
    image: stand-in:8080
    pull_policy: never
    command: ["8096"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.jellyfin.entryPoints=secure
        - traefik.http.routers.jellyfin.rule=Host(`jellyfin.example.com`)
        - traefik.http.routers.jellyfin.tls=true
        - traefik.http.routers.jellyfin.tls.certResolver=leresolver
        - traefik.http.routers.jellyfin.tls.domains=jellyfin.example.com
        - traefik.http.routers.jellyfin.middlewares=jellyfin-mw
        - traefik.http.middlewares.jellyfin-mw.headers.customResponseHeaders.X-Robots-Tag=noindex,nofollow,nosnippet,noarchive,notranslate,noimageindex
        - traefik.http.middlewares.jellyfin-mw.headers.SSLRedirect=true
        - traefik.http.middlewares.jellyfin-mw.headers.SSLHost=jellyfin.example.com:9999
        - traefik.http.middlewares.jellyfin-mw.headers.SSLForceHost=true
        - traefik.http.middlewares.jellyfin-mw.headers.STSSeconds=315360000
        - traefik.http.middlewares.jellyfin-mw.headers.STSIncludeSubdomains=true
        - traefik.http.middlewares.jellyfin-mw.headers.STSPreload=true
        - traefik.http.middlewares.jellyfin-mw.headers.forceSTSHeader=true
        - traefik.http.middlewares.jellyfin-mw.headers.frameDeny=true
        - traefik.http.middlewares.jellyfin-mw.headers.contentTypeNosniff=true
        - traefik.http.middlewares.jellyfin-mw.headers.customresponseheaders.X-XSS-PROTECTION=1
        - traefik.http.middlewares.jellyfin-mw.headers.customFrameOptionsValue='allow-from https://example.com'
        - traefik.http.routers.jellyfin.service=jellyfin-svc@file
        - traefik.http.services.jellyfin-svc.loadBalancer.server.port=8096
        - traefik.http.services.jellyfin-svc.loadBalancer.passHostHeader=true
        - traefik.http.routers.jellyfin-insecure.entryPoints=secure
        - traefik.http.routers.jellyfin-insecure.rule=Host(`jellyfin.example.com`)
        - traefik.http.routers.jellyfin-insecure.middlewares=jellyfin-insecure-mw
        - traefik.http.middlewares.jellyfin-insecure-mw.redirectscheme.scheme=https
        - traefik.http.middlewares.jellyfin-insecure-mw.redirectscheme.port=9999
        - traefik.http.middlewares.jellyfin-insecure-mw.redirectscheme.permanent=false
        - traefik.http.routers.jellyfin-insecure.service=noop@internal
