"""Steps of a runbook that k3s, Talos and other places do in a way of their own."""

from etcdscope.model.incident import Step


class Rejoin(Step, frozen=True):
    """A step of the replacement of a member. A place's own steps stand for all of these in a row.

    ``when``: the condition of the first, as it reads behind "Only if".
    """

    when: str = ""


class Recover(Step, frozen=True):
    """The last resort for a cluster whose majority is lost for good."""
