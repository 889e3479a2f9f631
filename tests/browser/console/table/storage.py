"""The dialogs of secrets, configs, volumes and images."""

import json

from cluster import FILES, weft
from console.scene import IMAGE, docker
from console.stack import wait_for_data
from console.table.row import Row


class ChangeSecret(Row):
    function, button = "changeFile", "Change"
    is_shown_to_viewers = keeps_the_other_change = False
    kind = "secret"

    def prepare(self) -> str:
        self.name = self.stack.create(self.kind, "first")
        self.stack.deploy(web=self.stack.site())
        weft(f"service update {self.stack.web} --{self.kind}-add source={self.name},target=/file")
        return f"{self.kind}s/{self.name}"

    def texts(self) -> dict[str, str]:
        return {"New data": "mine"}

    def interfere(self) -> None:
        weft(f"{self.kind} update {self.name} -", stdin="theirs")

    def has_the_other_change(self) -> bool:
        return self.stack.run("cat /file") == "theirs"

    def is_done(self) -> bool:
        return self.stack.run("cat /file") == "mine"


class ChangeConfig(ChangeSecret):
    kind, news = "config", "theirs"


class RemoveSecret(Row):
    function, button = "remove", "Remove"
    is_shown_to_viewers = keeps_the_other_change = False
    kind = "secret"

    def prepare(self) -> str:
        self.name = self.stack.create(self.kind, "first")
        return f"{self.kind}s/{self.name}"

    def interfere(self) -> None:
        weft(f"{self.kind} update {self.name} -", stdin="theirs")

    def has_the_other_change(self) -> bool:
        return not self.is_done()

    def is_done(self) -> bool:
        return self.name not in weft(f"{self.kind} ls")


class RemoveConfig(RemoveSecret):
    kind = "config"


class VolumeRow(Row):
    """The colleague gives the volume to another service."""

    def prepare(self) -> str:
        self.name = f"{self.stack.name}_data"
        self.stack.deploy(volumes={"data": {}}, web=self.stack.site(volumes=["data:/data"]))
        self.stack.run("echo monday >/data/day")
        wait_for_data(self.name)
        return f"volumes/{self.name}"

    def interfere(self) -> None:
        weft(f"service create --name {self.stack.name}_reader {self.stack.label} --image {IMAGE} --stop-signal KILL",
             *f"--mount source={self.name},target=/data,readonly -- sleep 9999".split())

    def has_the_other_change(self) -> bool:
        return weft(f"exec {self.stack.name}_reader -- ls -d /data") == "/data"


class BackUp(VolumeRow):
    function, button = "backUp", "Back up now"

    def texts(self) -> dict[str, str]:
        return {"Backup target": "nas"}

    def is_done(self) -> bool:
        return bool(json.loads(weft(f"backup ls {self.name} --format json")))


class Restore(VolumeRow):
    function, button, within = "restore", "Restore", "[data-key^=Backups]"
    news = "_reader"

    def prepare(self) -> str:
        page = super().prepare()
        weft(f"volume backup {self.name} --to nas")
        self.stack.run("echo tuesday >/data/day")
        return page

    def is_done(self) -> bool:
        return self.stack.run("cat /data/day") == "monday"


class RemoveVolume(VolumeRow):
    function, button = "remove", "Remove"
    keeps_the_other_change = False

    def prepare(self) -> str:
        self.name = self.stack.create("volume")
        return f"volumes/{self.name}"

    def texts(self) -> dict[str, str]:
        return {"Type its name": self.name}

    def make_way(self) -> None:
        weft(f"service rm {self.stack.name}_reader")

    def is_done(self) -> bool:
        return self.name not in weft("volume ls -q").split()


class RemoveImage(Row):
    """The colleague starts to use it."""

    function, button, within = "remove", "Remove", "[data-key='Stored images']"
    has_versions = keeps_the_other_change = False

    def prepare(self) -> str:
        self.name = f"{self.stack.name}:1"
        docker("n1", "save", "-o", FILES / "pushed.tar", IMAGE)
        weft(f"image push {IMAGE} --name {self.name} --stack {self.stack.name} -i", FILES / "pushed.tar")
        self.stack.check.addCleanup(weft, f"image rm -f --stack {self.stack.name} {self.name}", check=False)
        return f"images?stored-images.filter={self.name}"

    def interfere(self) -> None:
        self.stack.deploy(web=self.stack.site(image=self.name))

    def make_way(self) -> None:
        weft(f"stack rm {self.stack.name}")

    def has_the_other_change(self) -> bool:
        return self.stack.run("echo runs") == "runs"

    def is_done(self) -> bool:
        return self.name not in weft("image ls")


ROWS: list[type[Row]] = [ChangeSecret, ChangeConfig, RemoveSecret, RemoveConfig, BackUp, Restore, RemoveVolume,
                         RemoveImage]
