"""The options of services that are tried with Terraform and Ansible: one service for each."""

from api import Json

SECRET = {"secret_id": "${docker_secret.db.id}", "secret_name": "${docker_secret.db.name}"}
CONFIG = {"config_id": "${docker_config.app.id}", "config_name": "${docker_config.app.name}"}
LABEL = {"label": "team", "value": "red"}
UPDATE = {"parallelism": 2, "delay": "1s", "monitor": "1500ms", "max_failure_ratio": "0.1", "order": "start-first"}
HEALTH = {"test": ["CMD-SHELL", "true"], "interval": "2s", "timeout": "1s", "retries": 4, "start_period": "3s"}
FILE = {"file_name": "/etc/db", "file_uid": "33", "file_gid": "33", "file_mode": 0o400}
BIND = {"type": "bind", "source": "/tmp", "target": "/host"}
VOLUME = {"type": "volume", "source": "data", "target": "/data"}
TMPFS = {"type": "tmpfs", "target": "/scratch"}

Both = tuple[Json, Json]


def container(terraform: Json, ansible: Json = None) -> Both:
    return task({"container_spec": terraform}, ansible or terraform)


def task(terraform: Json, ansible: Json) -> Both:
    return {"task_spec": terraform}, ansible


def ports(*listed: Json) -> Both:
    renamed = [{"mode" if k == "publish_mode" else k: v for k, v in it.items() if k != "name"} for it in listed]
    return {"endpoint_spec": {"ports": list(listed)}}, {"publish": renamed}


def placement(**same: Json) -> Both:
    return task({"placement": same}, {"placement": same})


# Ansible gets only the defaults where its module lacks an option.
OPTIONS: dict[str, Both] = {
    "plain": ({}, {}),
    "labels": ({"labels": [LABEL]}, {"labels": {"team": "red"}}),
    "container-labels": container({"labels": [LABEL]}, {"container_labels": {"team": "red"}}),
    "args": container({"command": ["sh", "-c"], "args": ["exec sleep 1d"]}),
    "env": container({"env": {"B": "2", "A": "", "URL": "a=b"}}),
    "hostname": container({"hostname": "{{.Service.Name}}"}),
    "dir": container({"dir": "/tmp/"}, {"working_dir": "/tmp/"}),
    "user": container({"user": "1000:1000"}),
    "groups": container({"groups": ["44", "10"]}),
    "read-only": container({"read_only": True}),
    "stop-signal": container({"stop_signal": "QUIT"}),
    "stop-grace": container({"stop_grace_period": "1500ms"}),
    "isolation": container({"isolation": "default"}, {"tty": True}),
    "sysctl": container({"sysctl": {"net.core.somaxconn": "999"}}, {"sysctls": {"net.core.somaxconn": "999"}}),
    "cap-add": container({"cap_add": ["NET_ADMIN", "CAP_SYS_NICE"]}),
    "cap-drop": container({"cap_drop": ["MKNOD"]}),
    "selinux": container({"privileges": {"se_linux_context": {"disable": True}}}, {"init": True}),
    "hosts": container({"hosts": [{"host": "db", "ip": "192.0.2.7"}]}, {"hosts": {"db": "192.0.2.7"}}),
    "dns": container({"dns_config": {"nameservers": ["192.0.2.53"]}}, {"dns": ["192.0.2.53"]}),
    "dns-search": container(
        {"dns_config": {"nameservers": ["192.0.2.53"], "search": ["a.test"], "options": ["ndots:2"]}},
        {"dns_search": ["a.test"], "dns_options": ["ndots:2"]},
    ),
    "health": container({"healthcheck": {"test": ["CMD", "true"]}}),
    "health-times": container({"healthcheck": HEALTH}),
    "health-off": container({"healthcheck": {"test": ["NONE"]}}),
    "secret": container(
        {"secrets": [SECRET | {"file_name": "/run/secrets/db"}]}, {"secrets": [{"secret_name": "ansible-db"}]}
    ),
    "secret-owner": container(
        {"secrets": [SECRET | FILE]},
        {"secrets": [{"secret_name": "ansible-db", "filename": "/etc/db", "uid": "33", "gid": "33", "mode": 600}]},
    ),
    "config": container(
        {"configs": [CONFIG | {"file_name": "/app.json"}]},
        {"configs": [{"config_name": "ansible-app", "filename": "/app.json"}]},
    ),
    "bind": container({"mounts": [BIND]}),
    "bind-options": container(
        {"mounts": [BIND | {"read_only": True, "bind_options": {"propagation": "rprivate"}}]},
        {"mounts": [BIND | {"readonly": True, "propagation": "rprivate"}]},
    ),
    "volume": container({"mounts": [VOLUME]}),
    "volume-options": container(
        {"mounts": [VOLUME | {"source": "other", "volume_options": {"no_copy": True, "labels": [LABEL]}}]},
        {"mounts": [VOLUME | {"source": "another", "no_copy": True, "labels": {"team": "red"}}]},
    ),
    "tmpfs": container({"mounts": [TMPFS]}),
    "tmpfs-options": container(
        {"mounts": [TMPFS | {"tmpfs_options": {"size_bytes": 1 << 20, "mode": 0o700}}]},
        {"mounts": [TMPFS | {"tmpfs_size": "1M", "tmpfs_mode": 0o700}]},
    ),
    "cpu-limit": task({"resources": {"limits": {"nano_cpus": 500_000_000}}}, {"limits": {"cpus": 0.5}}),
    "memory-limit": task({"resources": {"limits": {"memory_bytes": 64 << 20}}}, {"limits": {"memory": "64M"}}),
    "reservation": task(
        {"resources": {"reservation": {"memory_bytes": 16 << 20}}}, {"reservations": {"memory": "16M"}}
    ),
    "restart": task({"restart_policy": {"condition": "on-failure"}}, {"restart_config": {"condition": "on-failure"}}),
    "restart-times": task(
        {"restart_policy": {"condition": "any", "delay": "3s", "max_attempts": 4, "window": "10s"}},
        {"restart_config": {"condition": "any", "delay": "3s", "max_attempts": 4, "window": "10s"}},
    ),
    "constraints": placement(constraints=["node.role == manager", "node.labels.disk!=SSD"]),
    "preferences": task(
        {"placement": {"prefs": ["spread=node.labels.zone"]}},
        {"placement": {"preferences": [{"spread": "node.labels.zone"}]}},
    ),
    "max-replicas": task({"placement": {"max_replicas": 2}}, {"placement": {"replicas_max_per_node": 2}}),
    "platforms": task({"placement": {"platforms": [{"architecture": "amd64", "os": "linux"}]}}, {}),
    "log-driver": task(
        {"log_driver": {"name": "json-file", "options": {"max-size": "1m"}}},
        {"logging": {"driver": "json-file", "options": {"max-size": "1m"}}},
    ),
    "force-update": task({"force_update": 3, "runtime": "container"}, {}),
    "network": task({"networks_advanced": [{"id": "${docker_network.plain.id}"}]}, {"networks": ["ansible-plain"]}),
    "aliases": task(
        {"networks_advanced": [{"id": "${docker_network.options.id}", "aliases": ["www", "api"]}]},
        {"networks": [{"name": "ansible-options", "aliases": ["www", "api"]}]},
    ),
    "replicas": ({"mode": {"replicated": {"replicas": 2}}}, {"replicas": 2}),
    "global": ({"mode": {"global": True}}, {"mode": "global"}),
    "update": ({"update_config": {"parallelism": 2}}, {"update_config": {"parallelism": 2}}),
    "update-all": ({"update_config": UPDATE}, {"update_config": UPDATE}),
    "rollback": ({"rollback_config": UPDATE}, {"rollback_config": UPDATE}),
    "dnsrr": ({"endpoint_spec": {"mode": "dnsrr"}}, {"endpoint_mode": "dnsrr"}),
    "port": ports({"target_port": 80, "published_port": 9001}),
    "port-chosen": ports({"target_port": 80}),
    "port-udp": ports({"name": "dns", "target_port": 53, "published_port": 9002, "protocol": "udp"}),
    "ports-mixed": ports(
        {"target_port": 81, "published_port": 9003, "publish_mode": "host"},
        {"name": "http", "target_port": 80, "published_port": 9004},
    ),
}

NETWORK_OPTIONS = {"encrypted": "true", "com.docker.network.driver.overlay.vxlanid_list": "4321"}
POOL = {"subnet": "10.200.1.0/24", "gateway": "10.200.1.1"}
NETWORKS: dict[str, Both] = {
    "plain": ({}, {}),
    "attachable": ({"attachable": True, "internal": True}, {"attachable": True, "internal": True}),
    "labels": ({"labels": [LABEL]}, {"labels": {"team": "red"}}),
    "options": ({"options": NETWORK_OPTIONS}, {"driver_options": {"com.docker.network.driver.mtu": "1400"}}),
    "pool": ({"ipam_config": [POOL]}, {"ipam_config": [{"subnet": "10.200.2.0/24"}]}),
}


def merged(base: Json, more: Json) -> Json:
    if not (isinstance(base, dict) and isinstance(more, dict)):
        return more
    return base | {name: merged(base.get(name), value) for name, value in more.items()}
