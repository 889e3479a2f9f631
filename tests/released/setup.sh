# Creates the objects that the next release stores. It runs on n1, the only node with Docker.
# Each line runs in its own shell and must succeed; "eventually" repeats a line until it does.

weft node rm --force n4
weft node update --label-add disk=ssd n3
weft node update --label-add disk=hdd n1
weft node update --label-add weft.ingress=true n1
weft node update --label-add weft.ingress=true n3
weft cluster update --name released --console-url https://console.example.com --ingress-nodes labeled \
    --log-max-age 10950d --log-max-service-size 64M --log-max-node-size 1G --release-history 20 \
    --release-monitor 1s --reschedule-delay 1s --cert-grace-period 30d
weft notify add mail 'smtp://127.0.0.1:2525?tls=off' --from weft@example.com --to ops@example.com \
    --to oncall@example.com --stack news --remind 4h --logs
weft network create --label team=blue --subnet 10.9.0.0/24 backend
weft network create --opt encrypted=false plain
echo released secret | weft secret create password -
echo released config | weft config create --label team=blue motd -
weft cluster join-token create --role worker --uses 3 --label zone=a --name rack
weft user create alice --role operator --out alice.weft

weft service create --name web --replicas 2 --network backend --publish 8000:8000 --secret password \
    --config motd --label team=blue --env COLOR=red --constraint node.role==manager --update-monitor 1s \
    -- weft whoami
weft service update --env-add COLOR=blue --update-parallelism 0 web
weft service create --name done --mode replicated-job -- true
weft service create --name yearly --mode replicated-job --schedule '30 4 1 1 *' -- true

# A network with IPv6, and services whose volumes are written under the names of their tasks.
weft network create --ipv6 elders
weft service create --name elder --network elders --constraint node.labels.disk==hdd --restart-delay 100ms \
    --update-monitor 1s --label 'weft.default-hostname={{.Task.Name}}' --mount source=heirloom,target=/data -- weft whoami
weft exec elder -- sh -c 'uname -n >/data/host'
weft service create --name keeper --constraint node.labels.disk==hdd --update-monitor 1s \
    --label 'weft.default-hostname={{.Task.Name}}' --mount source=keepsake,target=/data -- weft whoami
weft exec keeper -- sh -c 'uname -n >/data/host'

# A removed volume, whose data is kept.
weft service rm keeper
eventually weft volume rm keepsake
eventually weft volume ls --removed | grep keepsake@

# An issuer for people and one for pipelines, each with a user who has a session. Only n1 reaches the provider.
openssl req -x509 -newkey rsa:3072 -nodes -days 10950 -subj /CN=issuer -addext subjectAltName=IP:127.0.0.1 \
    -addext basicConstraints=critical,CA:FALSE -keyout "$RELEASE/issuer.key" -out "$RELEASE/issuer.crt"
echo released-client-secret | python3 "$RELEASE/issuer.py" person 1001 weft issuer add team \
    https://127.0.0.1:9443/team --ca-file "$RELEASE/issuer.crt" --client-id weft --client-secret-stdin
python3 "$RELEASE/issuer.py" job 4711 weft issuer add jobs https://127.0.0.1:9443/jobs --ca-file "$RELEASE/issuer.crt"
weft user create dave --role viewer --issuer team --claim email=dave@example.com --out dave.weft
weft user create pipeline --role operator --stack builds --issuer jobs --claim project_id=4711 --out pipeline.weft
sed -i "s/[0-9.]*:2377/$NODE:2377/g" dave.weft pipeline.weft
weft context import dave.weft && weft context import pipeline.weft && weft context use local
python3 "$RELEASE/issuer.py" person 1001 weft --context dave login
python3 "$RELEASE/issuer.py" job 4711 weft --context pipeline login
weft user sessions --format json >"$RELEASE/sessions.json"

# A session with a refresh token that the provider has accepted once. Backups have neither, so the list above lacks it.
weft user create erin --role viewer --issuer team --claim sub=1003 --out erin.weft
sed -i "s/[0-9.]*:2377/$NODE:2377/g" erin.weft && weft context import erin.weft && weft context use local
python3 "$RELEASE/issuer.py" offline 1003 sh -c 'weft --context erin login && \
    until weft user sessions --format json | grep "\"checked\": [0-9]"; do sleep 0.2; done'

# A service that a Docker client has created and updated, in its own spelling.
echo '{"Name": "written", "Mode": {"Replicated": {"Replicas": 0}}, "TaskTemplate": {"ContainerSpec": \
    {"Image": "weft.local/process", "Args": ["weft", "whoami"], "Env": ["A=1"]}, \
    "Placement": {"Constraints": ["node.role == manager"]}}}' >written.json
request POST /v1.44/services/create @written.json
eventually index=$(request GET /v1.44/services/written | sed 's/.*"Version":{"Index":\([0-9]*\)}.*/\1/'); \
    request POST "/v1.44/services/written/update?version=$index" "$(sed s/A=1/A=2/ written.json)"

weft service create --name paused --replicas 2 --constraint node.role==manager --update-monitor 1s -- weft whoami
weft service stop paused

# Mounts of a process task. The data is written by "exec", so a new task cannot write it again.
weft volume create --label team=blue notes
weft volume create --opt type=nfs --opt o=addr=192.0.2.9,rw --opt device=:/export nfs
weft service create --name notes --constraint node.labels.disk==hdd --restart-delay 100ms --update-monitor 1s \
    --mount type=volume,source=notes,target=/data --mount type=tmpfs,target=/cache,tmpfs-size=1M \
    --mount type=bind,source=/etc,target=/node-etc,readonly -- weft whoami
weft exec notes -- sh -c 'echo data of a process >/data/note'

# A volume on the worker, for the service "cache".
weft service create --name fill --mode replicated-job --constraint node.labels.disk==ssd \
    --mount source=cached,target=/data -- sh -c 'echo data of a worker >/data/note'
weft service rm fill

# An image from a private registry, and the mounts of a container. The image declares the volume /state.
printf first-password | weft registry login 127.0.0.1:5000 --username ci --password-stdin
weft service create --name site --image 127.0.0.1:5000/team/site:1 --network backend --secret password \
    --init --read-only --cap-drop NET_RAW --ulimit nofile=1024:2048 --limit-pids 100 --host db.example.com:192.0.2.7 \
    --container-label team=blue --restart-delay 100ms --update-monitor 1s \
    --mount type=volume,source=uploads,target=/uploads --mount type=tmpfs,target=/cache,tmpfs-size=1M \
    --mount type=bind,source=/bin/busybox,target=/bin/busybox,readonly
weft exec site -- sh -c 'echo data of a container >/uploads/note && echo data of a replica >/state/note'

# Two good releases and a paused one, whose problem is muted. Another stack holds as a canary.
sh "$RELEASE/news.sh"
PORT=8081 EDITION=first weft stack deploy -c news.yaml -m 'first edition' news
PORT=8081 EDITION=second weft stack deploy -c news.yaml -m 'second edition' news
! PORT=8081 EDITION=third weft stack deploy -c news.yaml -c broken.yaml -m 'third edition' news
eventually weft problem mute news --for 30d
PORT=8082 REPLICAS=2 EDITION=stable weft stack deploy -c news.yaml beta
PORT=8082 REPLICAS=2 EDITION=canary weft stack deploy -c news.yaml --canary 1 beta

# A problem that is muted for good.
weft service create --detach --name attic_stuck --label weft.stack=attic --label weft.problems.mute=true \
    --constraint node.labels.disk==tape -- weft whoami

# The logs of a removed process task, and of a removed container.
weft service create --name gone --mode replicated-job --constraint node.labels.disk==hdd \
    -- sh -c 'echo output of a process; echo error of a process >&2'
weft service create --name gone-container --mode replicated-job --image 127.0.0.1:5000/team/site:1 \
    --mount type=bind,source=/bin/busybox,target=/bin/busybox,readonly --mount type=tmpfs,target=/state \
    -- sh -c 'echo output of a container; echo another line'
weft service rm gone gone-container

eventually weft status --stack news --format json >"$RELEASE/status.json"
eventually python3 "$RELEASE/problem.py" history

# One route with a certificate from a secret, valid for 30 years, and one with a certificate from ACME.
openssl req -x509 -newkey rsa:3072 -nodes -days 10950 -subj /CN=example.com \
    -addext subjectAltName=DNS:site.example.com,DNS:shop.example.com,DNS:ops.example.com \
    -keyout site.key -out "$RELEASE/site.crt"
cat "$RELEASE/site.crt" site.key | weft secret create site-tls -
weft route create site --host site.example.com --port 80 --tls site-tls --opt https-only=true \
    --opt response-set-header.X-Release=stored
weft route create web --host web.example.com --port 8000 --tls auto
eventually weft route ls | grep -q 'certificate valid until'

# A public name that points to n1.
sh "$RELEASE/zone.sh"
weft cluster update --acme-dns rfc2136:$NODE --acme-dns-credentials zone/credentials --acme-dns-resolvers $NODE
weft node update --label-add weft.public-addr=$NODE n1
eventually weft dns add www.example.com --ttl 5s
eventually weft dns ls --format json | grep '"status": "current"'
dig @$NODE +noall +answer www.example.com A _weft-owner.www.example.com TXT >"$RELEASE/dns-records.txt"

SHOP_TOKEN='released token' weft stack deploy -c "$RELEASE/compose.yaml" shop
weft exec shop_db -- sh -c 'echo data of a stack >/data/note'

# A stack with files and a step, and an operator who is limited to it.
sh "$RELEASE/wiki.sh" && weft stack deploy -c wiki/compose.yaml wiki
weft exec wiki_app -- sh -c 'echo data beside files >/uploads/note'
weft user create carol --role operator --stack wiki --allow 'host=*.wiki.example.com' --out carol.weft

# An image that only the managers have.
weft image push --input ../tool.tar tool:1
weft service create --name tool --image tool:1 --init --restart-delay 100ms --update-monitor 1s \
    --mount type=bind,source=/bin/busybox,target=/bin/busybox,readonly

weft user password alice >"$RELEASE/alice.password"
weft console enable ops.example.com --tls site-tls
weft notify add ops http://127.0.0.1:9099/cgi-bin/released-token --header 'Cookie: released-header'

# Two standbys on n1: of a volume on the worker, and of one on the manager that the tests lose.
weft service create --name journal --constraint node.hostname==n3 --restart-delay 100ms --update-monitor 1s \
    --mount source=journal,target=/data -- weft whoami
weft service create --name orders --constraint node.hostname==n2 --restart-delay 100ms --update-monitor 1s \
    --mount source=orders,target=/data -- weft whoami
weft exec journal -- sh -c 'echo data of a standby >/data/note'
weft exec orders -- sh -c 'echo data of a lost manager >/data/note'
weft service update --constraint-rm node.hostname==n3 journal
weft service update --constraint-rm node.hostname==n2 orders
weft volume update journal --label-add weft.standby=24h --label-add weft.standby.node=n1
weft volume update orders --label-add weft.standby=24h --label-add weft.standby.node=n1
eventually test "$(weft volume inspect journal orders | grep -c '"role": "standby"')" = 2

# A backup target in the state directory of n1. The volume then gets data that its backup lacks.
weft service create --name ledger --constraint node.labels.disk==hdd --restart-delay 100ms --update-monitor 1s \
    --mount source=ledger,target=/data -- weft whoami
weft exec ledger -- sh -c 'echo data of a backup >/data/note'
weft backup target add vault node://n1 >"$RELEASE/recovery.key"
weft backup target update vault --default=false
weft volume update ledger --label-add weft.backup.to=vault --label-add weft.backup.schedule=manual
weft volume backup ledger
weft exec ledger -- sh -c 'echo data after the backup >/data/later'

# A stack whose labels turn defaults off. Its poller has exited with 0 once, and was restarted.
weft stack deploy -c "$RELEASE/queue.yaml" queue
weft exec queue_broker -- sh -c 'echo stored messages >/data/queue_broker.1/messages'
weft volume backup queue_data --to vault
weft exec queue_poller -- touch /state/work
eventually weft exec queue_poller -- sh -c 'test ! -e /state/work'

# A stack with an ordinary volume, one that Docker had before, and one that is restored before the file declares it.
grep -v restored "$RELEASE/depot.yaml" | weft stack deploy -c - depot
weft exec depot_app -- sh -c 'echo data of a restored volume >/data/note'
weft volume backup depot_data --to vault
weft volume restore depot_data --as depot_restored
weft stack deploy -c "$RELEASE/depot.yaml" depot
weft exec depot_app -- sh -c 'echo data of an ordinary volume >/data/note'

weft stack deploy -c "$RELEASE/portal.yaml" portal

weft cluster backup --to vault
weft backup target update vault --append-only
