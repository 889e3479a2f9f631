# The Compose files that the releases of table.yaml change. Each has a route for $SITE, or publishes $PORT.
# Jobs call the checker at $CLIENT_HOST:$PORT, which decides when they go on and whether they fail.

django:
  services:
    web: &web
      image: apps.test/django:1
      restart: always
      environment: {DB_HOST: db, DB_PASSWORD: example}
      configs: [{source: urls, target: /app/urls.py}, {source: view, target: /app/view.py}]
      deploy:
        replicas: 2
        labels: {weft.http.host: $SITE, weft.http.port: "8000"}
  configs: &code
    urls:
      content: |
        import view
        from django.http import HttpResponse
        from django.urls import path
        def home(request):
            return HttpResponse(status=view.status())
        urlpatterns = [path("", home), path("health", lambda _: HttpResponse()), path("bug", lambda _: 1 / 0)]
    view:
      content: "def status(): return 200"

behind-nginx:
  services:
    web: &upstream
      <<: *web
      deploy: {replicas: 2}
    nginx: &proxy
      image: apps.test/nginx:1
      restart: always
      configs: [{source: proxy, target: /etc/nginx/conf.d/default.conf}]
      depends_on: [web]
      deploy:
        labels: {weft.http.host: $SITE, weft.http.port: "80"}
  configs: &proxied
    <<: *code
    proxy:
      content: "server { listen 80; location / { proxy_pass http://web:8000; } }"

with-postgres:
  services:
    web:
      <<: *web
      depends_on: [db]
    db: &db
      image: apps.test/postgres:1
      restart: always
      environment: {POSTGRES_PASSWORD: example}
      configs: [{source: init, target: /docker-entrypoint-initdb.d/init.sql}]
      volumes: ["db:/var/lib/postgresql/data"]
      healthcheck: {test: pg_isready -h localhost -U postgres, interval: 10s, retries: 9}
  configs:
    <<: *code
    init: &init
      content: CREATE DATABASE app;
    view:
      content: |
        from django.db import connection
        def status():
            connection.cursor().execute("SELECT 1")
            return 200
  volumes:
    db: {}

static:
  services:
    nginx: &static
      image: apps.test/nginx:1
      restart: always
      configs: [{source: site, target: /etc/nginx/conf.d/default.conf}, {source: page, target: /site/index.html}]
      deploy:
        labels: {weft.http.host: $SITE, weft.http.port: "80"}
  configs: &pages
    site:
      content: "server { listen 80; root /site; }"
    page:
      content: Hello

static-renamed:
  services: {front: *static}
  configs: *pages

published:
  services:
    nginx: &published
      <<: *static
      ports: ["$PORT:80"]
      deploy: {}
  configs: *pages

published-renamed:
  services: {front: *published}
  configs: *pages

published-elsewhere:
  services:
    nginx: {<<: *published, ports: ["$OTHER_PORT:8202"]}
  configs: *pages

published-behind-nginx:
  services:
    web: *upstream
    nginx: {<<: *proxy, ports: ["$PORT:80"], deploy: {}}
  configs: *proxied

published-postgres:
  services:
    db: {<<: *db, ports: ["$PORT:5432"]}
  configs: {init: *init}
  volumes:
    db: {}

with-job:
  services:
    nginx: *static
    report:
      image: apps.test/django:1
      init: true
      environment: {REMOTE: "http://$CLIENT_HOST:$PORT", RELEASE: "1"}
      command: [sh, -c, "curl -fsS $$REMOTE/begin/$$RELEASE && curl -fsS $$REMOTE/end/$$RELEASE"]
      deploy:
        mode: replicated-job
        labels: {weft.schedule: "30 4 1 1 *"}
  configs: *pages

with-migration:
  services:
    migrate: {image: "apps.test/django:1", command: "true"}
    nginx:
      <<: *static
      depends_on: {migrate: {condition: service_completed_successfully}}
  configs: *pages
