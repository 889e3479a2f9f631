"""Generates what Docker's clients send: each value in several spellings, and empty, absent or null."""

import random
from typing import Callable

from api import Json

SECOND = 10**9
# Nothing listens there, so no registry answers.
IMAGE = "127.0.0.1:1/app"
DIGEST = "sha256:" + "ab" * 32
NETWORKS = ["front", "back"]
SECRETS = ["db", "token"]
CONFIGS = ["app.json", "motd"]


def id_of(kind: str, name: str) -> str:
    """Stands for an ID, which each cluster chooses."""
    return f"<{kind} {name}>"


class Generator:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)

    def one(self, *choices: Json) -> Json:
        return self.random.choice(choices)

    def some(self, *choices: Json) -> list[Json]:
        return self.random.sample(choices, self.random.randint(0, min(3, len(choices))))

    def fields(self, share: float, **makers: Callable[[], Json]) -> dict[str, Json]:
        """Returns an object with about this share of the fields. A few of the others are null."""
        made: dict[str, Json] = {}
        for name, make in makers.items():
            if self.random.random() < share:
                made[name] = make()
            elif self.random.random() < 0.05:
                made[name] = None
        return made

    def flag(self) -> bool:
        return self.random.random() < 0.5

    def duration(self) -> int:
        return int(self.one(0, SECOND, 5 * SECOND, 90 * SECOND, 1_000_500_000, 250_000_000))

    def labels(self) -> dict[str, str]:
        return dict(self.some(("team", "red"), ("com.example.Tier", ""), ("note", "größer <b>"), ("a=b", "c d")))

    def service(self, name: str, kind: str) -> Json:
        spec = {"Name": name, "TaskTemplate": self.task(), **self.fields(0.5, Labels=self.labels)}
        if kind != "Replicated" or self.random.random() < 0.8:
            spec["Mode"] = {kind: self.mode(kind)}
        if not spec["TaskTemplate"].get("Networks") and self.random.random() < 0.05:
            # Where old clients put them.
            spec["Networks"] = [self.attachment(self.one(*NETWORKS))]
        if "Job" not in kind:
            spec |= self.fields(
                0.4,
                UpdateConfig=lambda: self.update("pause", "continue", "rollback", ""),
                RollbackConfig=lambda: self.update("pause", "continue", ""),
                EndpointSpec=self.endpoint,
            )
        return spec

    def mode(self, kind: str) -> Json:
        if kind == "Replicated":
            return self.fields(0.8, Replicas=lambda: self.one(0, 1, 2))
        if kind == "ReplicatedJob":
            return self.fields(0.5, MaxConcurrent=lambda: self.one(1, 2), TotalCompletions=lambda: self.one(2, 3))
        return {}

    def task(self) -> Json:
        return {"ContainerSpec": self.container()} | self.fields(
            0.35,
            Resources=self.resources,
            RestartPolicy=lambda: {"Condition": self.one("none", "on-failure", "any", "")}
            | self.fields(0.5, Delay=self.duration, MaxAttempts=lambda: self.one(0, 3), Window=self.duration),
            Placement=self.placement,
            Networks=lambda: [self.attachment(name) for name in self.some(*NETWORKS)],
            LogDriver=lambda: {"Name": self.one("json-file", "local", "syslog", "none")}
            | self.fields(0.5, Options=lambda: self.one({}, {"max-size": "10m"}, {"max-size": "1M", "max-file": "3"})),
            ForceUpdate=lambda: self.one(0, 1, 7),
            Runtime=lambda: self.one("", "container"),
        )

    def attachment(self, name: str) -> Json:
        target = self.one(name, id_of("network", name))
        return {"Target": target} | self.fields(0.4, Aliases=lambda: self.some("www", "api.internal", "Db_1"))

    def container(self) -> Json:
        image = IMAGE + self.one("", ":1", ":2", ":latest", f":1@{DIGEST}", f"@{DIGEST}")
        # Go reads field names in any case, and Docker's own documentation has the second spelling.
        health = self.fields(0.25, **{self.one("Healthcheck", "HealthCheck"): self.health})
        return {"Image": image} | health | self.fields(
            0.22,
            Labels=self.labels,
            Command=lambda: self.one([], ["sh"], ["/bin/sh", "-c"]),
            Args=lambda: self.one([], ["sleep", "1d"], [""]),
            Hostname=lambda: self.one("", "web", "Db_1.example.com", "{{.Service.Name}}-{{.Task.Slot}}"),
            Env=lambda: self.some("B=2", "A=1", "EMPTY=", "A=again", "SLOT={{.Task.Slot}}", "URL=a=b c"),
            Dir=lambda: self.one("", "/", "/srv/app", "/srv/app/", "/srv/../app"),
            User=lambda: self.one("", "1000", "1000:1000", "nobody"),
            Groups=lambda: self.some("44", "audio", "10"),
            Privileges=lambda: self.fields(0.7, SELinuxContext=self.selinux),
            Init=self.flag,
            StopSignal=lambda: self.one(*["", "QUIT", "SIGINT", "SIGTERM", "15", "sigusr1"] * 5, "RTMIN+3"),
            TTY=self.flag,
            OpenStdin=self.flag,
            ReadOnly=self.flag,
            Mounts=lambda: [self.mount(target) for target in self.some("/data", "/cache/", "/etc/app")],
            StopGracePeriod=self.duration,
            Hosts=lambda: self.some("192.0.2.7 db", "192.0.2.8 a.test b.test", "2001:db8::1 six"),
            DNSConfig=lambda: self.fields(
                0.5,
                Nameservers=lambda: self.some("192.0.2.53", "2001:DB8::53"),
                Search=lambda: self.some("example.com", "corp.example."),
                Options=lambda: self.some("ndots:2", "rotate"),
            ),
            Secrets=lambda: [self.file("Secret", "/run/secrets/", name) for name in self.some(*SECRETS)],
            Configs=lambda: [self.file("Config", "/", name) for name in self.some(*CONFIGS)],
            Isolation=lambda: self.one("", "default"),
            Sysctls=lambda: dict(self.some(("net.core.somaxconn", "1024"), ("net.ipv4.tcp_syncookies", "0"))),
            CapabilityAdd=lambda: self.some("NET_ADMIN", "CAP_SYS_NICE", "sys_time", "CAP_NET_ADMIN"),
            CapabilityDrop=lambda: self.some("ALL", "MKNOD", "CAP_CHOWN"),
            Ulimits=lambda: self.some(
                {"Name": "nofile", "Soft": 1024, "Hard": 4096},
                {"Name": "memlock", "Soft": -1, "Hard": -1},
                {"Name": "core"},
            ),
        )

    def selinux(self) -> Json:
        return self.one({"Disable": True}, self.fields(0.5, User=lambda: "user_u", Type=lambda: "svirt_t"))

    def health(self) -> Json:
        tests = [["NONE"], ["CMD", "true"], ["CMD-SHELL", "exit 0"], ["CMD", "/bin/sh", "-c", "true"], []]
        return self.fields(0.8, Test=lambda: self.one(*tests)) | self.fields(
            0.4, Interval=self.duration, Timeout=self.duration, StartPeriod=self.duration,
            Retries=lambda: self.one(0, 3, 5),
        )

    def file(self, kind: str, directory: str, name: str) -> Json:
        file = {
            "Name": self.one(name, directory + name, f"/etc/conf.d/{name}", f"nested/{name}"),
            "UID": self.one("0", "1000"),
            "GID": self.one("0", "33"),
            "Mode": self.one(0o444, 0o400, 0o644, 600, 0),
        }
        return {"File": file, f"{kind}ID": id_of(kind.lower(), name), f"{kind}Name": name}

    def mount(self, target: str) -> Json:
        kind = self.one("bind", "volume", "tmpfs")
        mount = {"Type": kind, "Target": target}
        mount |= self.fields(0.3, ReadOnly=self.flag, Consistency=lambda: "default")
        if kind == "bind":
            propagations = ["rprivate", "rslave", "shared", ""]
            return mount | {"Source": self.one("/srv", "/srv/www/")} | self.fields(
                0.5, BindOptions=lambda: self.fields(0.7, Propagation=lambda: self.one(*propagations))
            )
        if kind == "tmpfs":
            options = self.fields(0.5, SizeBytes=lambda: self.one(0, 1 << 20), Mode=lambda: self.one(0, 0o1777, 0o700))
            return mount | self.fields(0.5, TmpfsOptions=lambda: options)
        drivers = [{"Name": "local"}, {"Name": "local", "Options": {"type": "tmpfs", "device": "tmpfs"}}, {}]
        options = self.fields(0.4, NoCopy=self.flag, Labels=self.labels, DriverConfig=lambda: self.one(*drivers))
        return mount | self.fields(0.7, Source=lambda: "v" + target.strip("/")[:3], VolumeOptions=lambda: options)

    def resources(self) -> Json:
        def amounts() -> dict[str, Json]:
            return self.fields(
                0.5,
                NanoCPUs=lambda: self.one(0, SECOND // 2, 1_234_567),
                MemoryBytes=lambda: self.one(0, 64 << 20, 123_456_789),
            )

        generic = [{"DiscreteResourceSpec": {"Kind": kind, "Value": 2}} for kind in self.some("ssd", "Licence")]
        return self.fields(
            0.6,
            Limits=lambda: amounts() | self.fields(0.3, Pids=lambda: self.one(0, 100)),
            Reservations=lambda: amounts() | self.fields(0.3, GenericResources=lambda: generic),
        )

    def placement(self) -> Json:
        constraints = ["node.role == manager", "node.labels.disk==SSD", "node.hostname != n9", "engine.labels.os==x"]
        constraints += ["node.platform.os==linux", "Node.Labels.Zone!=a b", "node.ip==10.0.0.0/8", "node.id==abc"]
        keys = ["node.labels.zone", "spread=node.labels.rack", "engine.labels.os", "datacenter"]
        return self.fields(
            0.5,
            Constraints=lambda: self.some(*constraints),
            Preferences=lambda: [{"Spread": {"SpreadDescriptor": key}} for key in self.some(*keys)],
            MaxReplicas=lambda: self.one(0, 2),
        ) | self.fields(
            0.2, Platforms=lambda: [{"Architecture": it, "OS": "linux"} for it in self.some("amd64", "aarch64")]
        )

    def update(self, *actions: str) -> Json:
        return self.fields(
            0.5,
            Parallelism=lambda: self.one(0, 1, 2),
            Delay=self.duration,
            FailureAction=lambda: self.one(*actions),
            Monitor=self.duration,
            MaxFailureRatio=lambda: self.one(0, 0.1, 0.25, 0.3333, 1),
            Order=lambda: self.one("", "stop-first", "start-first"),
        )

    def endpoint(self) -> Json:
        if self.random.random() < 0.2:
            return {"Mode": "dnsrr"} | self.fields(0.5, Ports=lambda: [self.port(80, "host")])
        targets = self.some(80, 443, 53, 9000)
        return self.fields(
            0.7,
            Mode=lambda: self.one("", "vip"),
            Ports=lambda: [self.port(target, self.one("", "ingress", "host")) for target in targets],
        )

    def port(self, target: int, mode: str) -> Json:
        published = 10_000 + target if mode == "host" else self.one(0, 10_000 + target)
        return {"TargetPort": target, "PublishedPort": published, "PublishMode": mode} | self.fields(
            0.5, Name=lambda: self.one("", f"port-{target}"), Protocol=lambda: self.one("", "tcp", "udp", "sctp", "TCP")
        )

    def changed(self, spec: Json, kind: str) -> Json:
        """Returns a spec with some fields of another one, at any depth."""
        return self.mixed(spec, self.service(spec["Name"], kind), ["TaskTemplate", "ContainerSpec"])

    def mixed(self, old: Json, new: Json, path: list[str]) -> Json:
        taken = {name for name in sorted({*old, *new}) if self.random.random() < 0.3}
        spec = {name: value for name, value in old.items() if name not in taken}
        spec |= {name: value for name, value in new.items() if name in taken}
        if "Healthcheck" in spec and "HealthCheck" in spec:
            del spec["HealthCheck"]
        if path:
            spec[path[0]] = self.mixed(old[path[0]], new[path[0]], path[1:])
        return spec

    def network(self, name: str) -> Json:
        pools = [
            {"Subnet": "10.200.1.0/24"},
            {"Subnet": "10.200.2.0/24", "Gateway": "10.200.2.254"},
            {"Subnet": "10.200.3.0/24", "Gateway": "10.200.3.1", "IPRange": "10.200.3.128/25"},
        ]
        options = [
            ("encrypted", self.one("", "true")),
            ("com.docker.network.driver.mtu", "1400"),
            ("com.docker.network.driver.overlay.vxlanid_list", "4321"),
            ("com.example.owner", "red"),
        ]
        return {"Name": name, "Driver": "overlay"} | self.fields(
            0.5,
            Labels=self.labels,
            Attachable=self.flag,
            Internal=self.flag,
            Options=lambda: dict(self.some(*options)),
            IPAM=lambda: {"Driver": "default", "Config": [self.one(*pools)]},
        )

    def secret_or_config(self, name: str) -> Json:
        data = self.one("aGVsbG8=", "AAEC/w==")
        templating = self.fields(0.3, Templating=lambda: {"Name": "golang"}) if data == "aGVsbG8=" else {}
        return {"Name": name, "Data": data} | self.fields(0.5, Labels=self.labels) | templating

    def node(self) -> Json:
        return {"Role": "manager", "Availability": self.one("pause", "drain")} | self.fields(0.8, Labels=self.labels)
