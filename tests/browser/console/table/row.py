"""What the checks need to know about a dialog."""

from abc import ABC, abstractmethod

from console.stack import Stack


class Row(ABC):
    # The function of the page that opens it.
    function: str
    button: str
    # Where on the page its button is.
    within = ".title"
    # Whether the operator of a stack may use it, and whether viewers may see its page.
    is_for_stacks = True
    is_shown_to_viewers = True
    # What that operator must be allowed for it, as options of `weft user create`.
    operator_options = ""
    # Whether the colleague's change is still there once the user has seen it, and has confirmed again.
    keeps_the_other_change = True
    # False if the object never changes. Then it is the manager who refuses what the colleague has made wrong.
    has_versions = True
    # What the dialog must show of the colleague's change before the second try.
    news = ""

    def __init__(self, stack: Stack) -> None:
        self.stack = stack

    @abstractmethod
    def prepare(self) -> str:
        """Creates its object, and returns its page."""

    def texts(self) -> dict[str, str]:
        """What the user types, by the labels of the fields."""
        return {}

    @abstractmethod
    def interfere(self) -> None:
        """Changes the object on the command line."""

    def make_way(self) -> None:
        """Ends a change of the colleague that would stand against the second try."""

    @abstractmethod
    def has_the_other_change(self) -> bool:
        pass

    @abstractmethod
    def is_done(self) -> bool:
        """Asks the cluster, without waiting: a dialog reports success only when it is true."""
