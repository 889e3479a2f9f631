# Creates the objects that the next release stores. It runs on n1, the only node with Docker.
# Each line runs in its own shell and must succeed; "eventually" repeats a line until it does.

weft node rm --force n4
weft node update --label-add disk=ssd n3
weft node update --label-add disk=hdd n1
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

# One route with a certificate from a secret, valid for 30 years, and one with a certificate from ACME.
openssl req -x509 -newkey rsa:3072 -nodes -days 10950 -subj /CN=example.com \
    -addext subjectAltName=DNS:site.example.com,DNS:shop.example.com,DNS:ops.example.com \
    -keyout site.key -out "$RELEASE/site.crt"
cat "$RELEASE/site.crt" site.key | weft secret create site-tls -
weft route create site --host site.example.com --port 80 --tls site-tls --opt https-only=true \
    --opt response-set-header.X-Release=stored
weft route create web --host web.example.com --port 8000 --tls auto
eventually weft route ls | grep -q 'certificate valid until'

SHOP_TOKEN='released token' weft stack deploy -c "$RELEASE/compose.yaml" shop
weft exec shop_db -- sh -c 'echo data of a stack >/data/note'

# A stack with files and a step, and an operator who is limited to it. New clusters have strict access.
sh "$RELEASE/wiki.sh" && weft stack deploy -c wiki/compose.yaml wiki
weft exec wiki_app -- sh -c 'echo data beside files >/uploads/note'
weft user create carol --role operator --stack wiki --allow 'host=*.wiki.example.com' --out carol.weft

# An image that only the managers have.
weft image push --input ../tool.tar tool:1
weft service create --name tool --image tool:1 --init --restart-delay 100ms --update-monitor 1s \
    --mount type=bind,source=/bin/busybox,target=/bin/busybox,readonly

weft user password alice >"$RELEASE/alice.password"
weft console enable ops.example.com --tls site-tls
weft notify add ops http://127.0.0.1:9099/cgi-bin/released-token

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
weft volume update ledger --label-add weft.backup.to=vault --label-add weft.backup.schedule=manual
weft volume backup ledger
weft exec ledger -- sh -c 'echo data after the backup >/data/later'
weft cluster backup --to vault
