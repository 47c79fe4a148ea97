"""Runs `etcdscope check` and records its evaluations, for which it has no flag.

    PYTHON_OF_A_CHECKOUT recorded_check.py RECORDING check --json ...

It is started as a script by the Python of the checkout under test, and imports only from that.
"""

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any
from unittest.mock import patch

from etcdscope.agent.store.recording import Recorder
from etcdscope.agent.wiring.watching import open_engine
from etcdscope.cli import main
from etcdscope.model.incident import Event
from etcdscope.model.protocols import Evaluation


def run(recorder: Recorder) -> None:
    def open_recorded(settings: Any, clock: Any, deliver: Any, **options: Any) -> Any:  # noqa: ANN401
        def record(evaluation: Evaluation, events: Sequence[Event]) -> None:
            recorder.append(evaluation)
            deliver(evaluation, events)
            if not recorder.error:
                recorder._flush()  # `check` may exit without closing files

        return open_engine(settings, clock, record, **options)

    with patch("etcdscope.tools.check.command.open_engine", open_recorded):
        sys.exit(main())


if __name__ == "__main__":
    with Recorder(Path(sys.argv.pop(1)), "check") as opened:
        run(opened)
