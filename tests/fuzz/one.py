"""The process that fuzzes one target for some seconds of its own CPU.

Arguments: the seconds, the target, then libFuzzer's own.
"""

import os
import resource
import signal
import sys
from importlib import import_module

import atheris  # type: ignore[import-untyped]  # only `make fuzz` installs it

# What is imported before is not instrumented: the detectors parse nothing, and stay fast.
import_module("etcdscope.core.detect.catalog")
import_module("etcdscope.core.diagnose.step")
atheris.enabled_hooks.add("str")  # it sees which beginnings an input almost has
with atheris.instrument_imports(include=["etcdscope"]):
    from tests.fuzz.targets import TARGETS


def end(*_: object) -> None:
    """Let libFuzzer finish the input, print its figures and end without a failure."""
    os.kill(os.getpid(), signal.SIGUSR1)


if __name__ == "__main__":
    program, seconds, name, *options = sys.argv
    signal.signal(signal.SIGXCPU, end)
    resource.setrlimit(resource.RLIMIT_CPU, (int(seconds), resource.RLIM_INFINITY))
    atheris.Setup([program, *options], TARGETS[name].run)
    atheris.Fuzz()
