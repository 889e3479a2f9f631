"""The dialogs of nodes and problems."""

from cluster import problems, weft
from console.nodes import availability, place
from console.stack import running_tasks
from console.table.row import Row


class Drain(Row):
    function, button = "drain", "Drain"
    is_for_stacks = False

    def prepare(self) -> str:
        with place("n3"):
            self.stack.deploy(web=self.stack.site())
        self.stack.check.addCleanup(weft, "node update n3 --availability active --label-rm colleague", check=False)
        return "nodes/n3"

    def interfere(self) -> None:
        weft("node update n3 --label-add colleague=kept")

    def has_the_other_change(self) -> bool:
        return "colleague" in weft("node inspect n3")

    def is_done(self) -> bool:
        nodes = [task["node"] for task in running_tasks(self.stack.web)]
        return availability("n3") == "drain" and "n3" not in nodes


class Activate(Drain):
    function, button = "activate", "Activate"

    def prepare(self) -> str:
        page = super().prepare()
        weft("node update n3 --availability pause")
        return page

    def is_done(self) -> bool:
        return availability("n3") == "active" and bool(running_tasks(self.stack.web))


class Mute(Row):
    function, button = "mute", "Mute"
    keeps_the_other_change = False

    def prepare(self) -> str:
        self.key = self.stack.crash("true")
        return f"problems/{self.key}"

    def texts(self) -> dict[str, str]:
        return {"Reason": "mine"}

    def interfere(self) -> None:
        weft(f"problem mute {self.key} --reason theirs")

    def has_the_other_change(self) -> bool:
        return "theirs" in str(problems(self.stack.web))

    def is_done(self) -> bool:
        return "mine" in str(problems(self.stack.web))


class Unmute(Mute):
    button = "Unmute"

    def prepare(self) -> str:
        page = super().prepare()
        weft(f"problem mute {self.key} --for 1h")
        return page

    def texts(self) -> dict[str, str]:
        return {}

    def is_done(self) -> bool:
        return not problems(self.stack.web)[0]["muted"]


ROWS: list[type[Row]] = [Drain, Activate, Mute, Unmute]
