# Releases whose verdict is known. A good one must succeed. A bad one must fail, and leave a first page that works.
#
#   site        Its Compose file in sites.yaml
#   before      An override file for both versions
#   change      The override file of the release
#   pruned_to   Another Compose file, which the release deploys with --prune
#   published   Visitors use $PORT, or $OTHER_PORT if that refuses them
#   page        The path of the first page, if it is not /
#   postgres    Visitors connect to PostgreSQL instead
#   only_quiet  It is tried only without visitors
#   node_down   One of the three managers is switched off before the release
#   job_run     A run of the scheduled job `report` has `failed` before the release, or is `running` throughout. That one
#               must then go on to its end, and the next run must have the new version
#   meanwhile   Another command does this to `nginx` during the migration, and that must last: scale, update or remove
#   retried     The release is deployed a second time, which must end alike
#   lossless    No request for the first page may fail
#   also        A path that visitors ask for once the release has begun
#   says        A text in the output of the release
#   collects    A text that the service `collector` must print

bad:
  exception:
    site: django
    change: &exception {configs: {view: {content: "def status(): return 1 / 0"}}}
  syntax-error:
    site: django
    change: {configs: {view: {content: "def status("}}}
  not-found:
    site: django
    change: {configs: {view: {content: "def status(): return 404"}}}
  hangs:
    site: django
    change: &hangs {configs: {view: {content: "import time\ndef status(): time.sleep(999)"}}}
  half-fails:
    site: django
    change: &half {configs: {view: {content: "import random\ndef status(): return random.choice([200, 500])"}}}
  half-fails-retried:
    site: django
    before: {services: {web: {deploy: {update_config: {failure_action: pause}}}}}
    change: *half
    retried: true
  healthy-but-broken:
    site: django
    before: &checked
      services:
        web:
          healthcheck:
            test: [CMD, python, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:8000/health')"]
    change: *exception
  exits:
    site: django
    change: {services: {web: {command: python -m gunicorn --no-such-option}}}
  loopback:
    site: django
    change: &loopback
      services: {web: {command: "python -m gunicorn --bind 127.0.0.1:8000 'django.core.wsgi:get_wsgi_application()'"}}
  allowed-hosts:
    site: django
    change:
      services: {web: {environment: {DJANGO_SETTINGS_MODULE: strict}, configs: [{source: strict, target: /app/strict.py}]}}
      configs:
        strict:
          content: |
            from settings import *
            ALLOWED_HOSTS = ["other.test"]
            MIDDLEWARE = ["django.middleware.common.CommonMiddleware"]
  proxied-exception:
    site: behind-nginx
    change: *exception
  proxied-hangs:
    site: behind-nginx
    change: *hangs
  proxied-loopback:
    site: behind-nginx
    before: *checked
    change: *loopback
  proxied-other-port:
    site: behind-nginx
    change: &other-port
      services: {web: {command: "python -m gunicorn --bind 0.0.0.0:9000 'django.core.wsgi:get_wsgi_application()'"}}
  wrong-upstream:
    site: behind-nginx
    change: {configs: {proxy: {content: "server { listen 80; location / { proxy_pass http://web:9000; } }"}}}
  wrong-password:
    site: with-postgres
    change: {services: {web: {environment: {DB_PASSWORD: wrong}}}}
  wrong-route-port:
    site: static
    change: {services: {nginx: {deploy: {labels: {weft.http.port: "8080"}}}}}
  wrong-protocol:
    site: static
    change: {services: {nginx: {deploy: {labels: {weft.http.protocol: https}}}}}
  wrong-root:
    site: static
    change: {configs: {site: {content: "server { listen 80; root /etc/nginx; }"}}}
  redirect-loop:
    site: static
    change: {configs: {site: {content: "server { listen 80; return 301 /; }"}}}
  invalid-config:
    site: static
    change: {configs: {site: {content: "server { listen 80 }"}}}
  worker-prints-usage:
    site: static
    before: {services: {worker: {image: "apps.test/django:1", restart: on-failure, init: true, command: sleep 9999}}}
    change: {services: {worker: {command: python --help}}}
  wrong-published-port:
    site: published
    pruned_to: published-elsewhere
    published: true
    change: {services: {}}
  renamed-and-invalid:
    site: published
    pruned_to: published-renamed
    published: true
    change: {services: {front: {command: nginx --no-such-option}}}
    lossless: true
  never-healthy:
    site: django
    before: &impatient
      services:
        web:
          deploy: {replicas: 1, update_config: {order: stop-first}}
          healthcheck: {test: "curl -f http://127.0.0.1:8000/health", interval: 3s}
    change: {services: {web: {init: true, command: sleep 9999}}}
  node-down-exception:
    site: django
    before: &spread {services: {web: {deploy: {replicas: 3, placement: {max_replicas_per_node: 1}}}}}
    change: *exception
    node_down: true
  port-answers-500:
    site: published
    published: true
    change: {configs: {site: {content: "server { listen 80; return 500; }"}}}
  port-proxies-exception:
    site: published-behind-nginx
    published: true
    change: *exception
    only_quiet: true
  meanwhile-updated:
    site: with-migration
    change: &migration
      services:
        migrate: {command: "curl -fsS http://$CLIENT_HOST:$PORT/migrate"}
        nginx: {environment: {RELEASE: "2"}}
    meanwhile: update
    says: another command
    only_quiet: true
  meanwhile-rm:
    site: with-migration
    change: *migration
    meanwhile: remove
    says: removed
    only_quiet: true

good:
  new-code:
    site: django
    change: &new {services: {web: {environment: {RELEASE: "2"}}}}
    lossless: true
  checked:
    site: django
    before: *checked
    change: *new
    lossless: true
  old-bug:
    site: django
    change: *new
    also: /bug
  scanned:
    site: django
    change: *new
    also: /wp-login.php
  warms-up:
    site: django
    change:
      configs: {view: {content: "import time\nstart = time.time()\ndef status(): return 200 if time.time() > start + 8 else 503"}}
  slower:
    site: django
    change: {configs: {view: {content: "import time\ndef status(): return time.sleep(0.3) or 200"}}}
  always-flaky:
    site: django
    before: {configs: {view: {content: "import random\ndef status(): return 500 if random.random() < 0.1 else 200"}}}
    change: *new
  stop-first:
    site: django
    before: {services: {web: {deploy: {replicas: 1, update_config: {order: stop-first}}}}}
    change: &slow
      services:
        web:
          command: [sh, -c, "sleep 5; exec python -m gunicorn --bind 0.0.0.0:8000 'django.core.wsgi:get_wsgi_application()'"]
  proxied:
    site: behind-nginx
    change: *new
    lossless: true
  proxied-slow-start:
    site: behind-nginx
    change: *slow
    lossless: true
  proxied-port-moves:
    site: behind-nginx
    change:
      <<: *other-port
      configs: {proxy: {content: "server { listen 80; location / { proxy_pass http://web:9000; } }"}}
  database-setting:
    site: with-postgres
    change: {services: {db: &tuned {command: postgres -c work_mem=8MB}}}
  database-and-code:
    site: with-postgres
    change: {services: {db: *tuned, web: {environment: {RELEASE: "2"}}}}
  new-page:
    site: static
    change: {configs: {page: {content: Welcome}}}
    lossless: true
  page-moves:
    site: static
    change: {configs: {site: {content: "server { listen 80; root /site; location = / { return 302 /index.html; } }"}}}
  port-moves:
    site: static
    change:
      services: {nginx: {deploy: {labels: {weft.http.port: "8080"}}}}
      configs: {site: {content: "server { listen 8080; root /site; }"}}
  label-only:
    site: static
    change: {services: {nginx: {deploy: {labels: {weft.http.compress: "true"}}}}}
    lossless: true
  scaled:
    site: static
    change: {services: {nginx: {deploy: {replicas: 3}}}}
    lossless: true
  batch-worker:
    site: static
    before: {services: {worker: {image: "apps.test/django:1", restart: always, command: sleep 10}}}
    change: &new-worker {services: {worker: {environment: {RELEASE: "2"}}}}
  set-up-command:
    site: static
    before: {services: {worker: {image: "apps.test/django:1", command: python --version}}}
    change: *new-worker
  slower-than-its-retries:
    site: django
    before: *impatient
    change:
      services:
        web:
          command: [sh, -c, "sleep 30; exec python -m gunicorn --bind 0.0.0.0:8000 'django.core.wsgi:get_wsgi_application()'"]
  range-on-demand:
    site: published
    published: true
    before:
      services:
        nginx: {ports: ["$RANGE:9001-9019"], configs: [{source: calls, target: /etc/nginx/conf.d/calls.conf}]}
      configs: {calls: {content: "server { listen 9001; }"}}
    change: {configs: {calls: {content: "# No call is open."}}}
    lossless: true
  start-first-without-room:
    site: django
    before:
      services:
        web: {deploy: {replicas: 3, placement: {max_replicas_per_node: 1}, update_config: {order: start-first}}}
    change: *new
    lossless: true
  renamed:
    site: static
    pruned_to: static-renamed
    change: {services: {}}
    lossless: true
  renamed-published:
    site: published
    pruned_to: published-renamed
    published: true
    change: {services: {}}
    lossless: true
  long-migration:
    site: static
    before:
      services:
        migrate: {image: "apps.test/django:1", command: "true"}
        nginx: {depends_on: {migrate: {condition: service_completed_successfully}}}
    change: {services: {migrate: {command: sleep 330}}}
    lossless: true
  node-down:
    site: django
    before: *spread
    change: *new
    node_down: true
  port-new-page:
    site: published
    published: true
    change: &new-page {configs: {page: {content: Welcome}}}
    lossless: true
  port-not-found:
    site: published
    published: true
    before: {configs: {site: {content: "server { listen 80; root /site; location = / { return 404; } }"}}}
    change: *new-page
    page: /index.html
    only_quiet: true
  port-redirects:
    site: published
    published: true
    before: {configs: {site: {content: "server { listen 80; root /site; location = / { return 302 /index.html; } }"}}}
    change: *new-page
    only_quiet: true
  port-redirects-to-https:
    site: published
    published: true
    before: {configs: {site: {content: "server { listen 80; root /site; location = / { return 301 https://$$host/; } }"}}}
    change: *new-page
    page: /index.html
    only_quiet: true
  port-of-postgres:
    site: published-postgres
    published: true
    postgres: true
    change: {services: {db: *tuned}}
    only_quiet: true
  job-has-failed:
    site: with-job
    job_run: failed
    change: *new-page
    only_quiet: true
  job-has-failed-and-changes:
    site: with-job
    job_run: failed
    before: {services: {report: {restart: "no"}}}
    change: &new-job
      services:
        report: {environment: {RELEASE: "2"}}
        nginx: {environment: {RELEASE: "2"}}
    only_quiet: true
  job-is-running:
    site: with-job
    job_run: running
    change: *new-job
    only_quiet: true
  meanwhile-scaled:
    site: with-migration
    change: *migration
    meanwhile: scale
    only_quiet: true
  syslog-to-dependency:
    site: static
    change:
      services:
        collector:
          image: apps.test/django:1
          restart: always
          init: true
          ports: ["$PORT:514"]
          # It listens later than the three attempts of a new service take.
          command: [sh, -c, "sleep 25; exec python /collector.py"]
          configs: [{source: collector, target: /collector.py}]
        worker:
          image: apps.test/django:1
          restart: always
          init: true
          command: [sh, -c, "echo the worker has started; exec sleep 9999"]
          depends_on: [collector]
          logging: {driver: syslog, options: {syslog-address: "tcp://127.0.0.1:$PORT"}}
      configs:
        collector:
          content: |
            import socketserver
            class Lines(socketserver.StreamRequestHandler):
                def handle(self):
                    for line in self.rfile:
                        print(line.decode(), end="", flush=True)
            socketserver.ThreadingTCPServer(("", 514), Lines).serve_forever()
    collects: the worker has started
    only_quiet: true
