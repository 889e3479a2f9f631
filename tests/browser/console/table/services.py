"""The dialogs of services and stacks."""

from cluster import weft
from console.scene import NEXT_IMAGE
from console.stack import service
from console.table.row import Row


class ServiceRow(Row):
    tab = ""

    def prepare(self) -> str:
        self.stack.deploy(web=self.stack.site(environment={"STEP": "1"}))
        return f"services/{self.stack.web}{self.tab}"

    def interfere(self) -> None:
        weft(f"service update {self.stack.web} --env-add COLLEAGUE=kept")

    def has_the_other_change(self) -> bool:
        return "COLLEAGUE=kept" in self.stack.variables()


class Scale(ServiceRow):
    function, button = "scale", "Scale"

    def texts(self) -> dict[str, str]:
        return {"Tasks": "2"}

    def is_done(self) -> bool:
        return len(self.stack.tasks()) == 2


class Stop(ServiceRow):
    function, button = "stop", "Stop"

    def is_done(self) -> bool:
        return not self.stack.tasks() and not self.stack.answers()


class Start(ServiceRow):
    function, button = "start", "Start"

    def prepare(self) -> str:
        page = super().prepare()
        weft(f"service stop {self.stack.web}")
        return page

    def is_done(self) -> bool:
        return bool(self.stack.tasks()) and self.stack.run("wget -qO- 127.0.0.1") == "shop"


class Restart(ServiceRow):
    function, button = "restart", "Restart"

    def interfere(self) -> None:
        super().interfere()
        self.stack.run("echo old >/trace")

    def is_done(self) -> bool:
        return self.stack.run("cat /trace || echo new") == "new"


class RunNow(ServiceRow):
    function, button = "runNow", "Run now"

    def prepare(self) -> str:
        self.stack.deploy(web=service("echo ran", deploy={"mode": "replicated-job"}))
        return f"services/{self.stack.web}"

    def is_done(self) -> bool:
        # The deployment and the colleague's change have each run it once.
        return weft(f"service logs --raw {self.stack.web}").split().count("ran") == 3


class ChangeImage(ServiceRow):
    function, button = "changeImage", "Change image"
    # No registry has the image, and the user of a stack may not take it from a node otherwise.
    operator_options = "--allow image=localhost:1/shop"

    def texts(self) -> dict[str, str]:
        return {"Image": NEXT_IMAGE}

    def is_done(self) -> bool:
        return self.stack.run("echo $EDITION") == "2"


class RemoveService(ServiceRow):
    function, button = "remove", "Remove"
    keeps_the_other_change = False

    def texts(self) -> dict[str, str]:
        return {"Type its name": self.stack.web}

    def is_done(self) -> bool:
        return self.stack.web not in weft("service ls")


class AddVariable(ServiceRow):
    function, button, tab, within = "setVariable", "Add", "/variables", "main"

    def texts(self) -> dict[str, str]:
        return {"Name": "MODE", "Value": "a b=c"}

    def is_done(self) -> bool:
        return self.stack.run("echo $MODE") == "a b=c"


class ChangeVariable(ServiceRow):
    function, button, tab, within = "setVariable", "Change", "/variables", "[data-key=STEP]"

    def texts(self) -> dict[str, str]:
        return {"Value": "2"}

    def is_done(self) -> bool:
        return self.stack.run("echo $STEP") == "2"


class RemoveVariable(ServiceRow):
    function, button, tab, within = "removeVariable", "Remove", "/variables", "[data-key=STEP]"

    def is_done(self) -> bool:
        return self.stack.run("echo $STEP") == ""


class RollBackService(ServiceRow):
    """After the colleague's change, that is the one that a rollback undoes."""

    function, button, news = "rollBack", "Roll back", "COLLEAGUE"
    keeps_the_other_change = False

    def prepare(self) -> str:
        page = super().prepare()
        self.stack.deploy(web=self.stack.site(environment={"STEP": "2"}))
        return page

    def is_done(self) -> bool:
        return self.stack.run("echo $STEP$COLLEAGUE") == "2"


class RollBackStack(RollBackService):
    function = "rollBackStack"

    def prepare(self) -> str:
        super().prepare()
        return f"stacks/{self.stack.name}{self.tab}"


class RollBackToARelease(RollBackStack):
    button, tab, within = "Roll back to this", "/releases", "li[data-key='1']"

    def is_done(self) -> bool:
        return self.stack.run("echo $STEP$COLLEAGUE") == "1"


ROWS: list[type[Row]] = [Scale, Stop, Start, Restart, RunNow, ChangeImage, RemoveService, AddVariable, ChangeVariable,
                         RemoveVariable, RollBackService, RollBackStack, RollBackToARelease]
