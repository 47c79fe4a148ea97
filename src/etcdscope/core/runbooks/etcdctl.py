"""Makes each printed etcdctl command run on its own, in any shell.

etcdctl exits if a flag and its ETCDCTL_* variable are both given, and we cannot know which
variables the reader has exported. So a command sets the variables itself, and has no such flag.
"""

import re
import shlex
from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Final

from etcdscope.core.reference import step as as_step
from etcdscope.core.runbooks.connection import ClientIdentity, unless_set
from etcdscope.core.runbooks.platforms import COMMENT, platform_entry
from etcdscope.model.incident import Step
from etcdscope.model.text.regex import regex

# A call that connects to etcd, in the reader's own shell and not behind `kubectl exec`. One that
# names its certificates is whole already.
_CALL: Final = regex(
    r"(?:^|(?<=[;&|] )|(?<=\$\()|(?<=\bdo )|(?<=\bthen )|(?<=\btime )|(?<=\buntil )"
    r"|(?<=^ETCDCTL_API=3 ))"
    r"etcdctl (?!snapshot (?:restore|status)|[^;|]*--cacert)"
    r"(?P<flags>(?:--endpoints (?P<endpoints>\S+) )?(?:--command-timeout=(?P<timeout>\S+) )?)"
)
_ALIAS: Final = "alias etcdctl="
_EXPORT: Final = "export "
# etcdctl prints its own prompt to standard output, where a pipe would hide it.
_PROMPT: Final = (
    "case ${ETCDCTL_PASSWORD:+:}$ETCDCTL_USER in *:*) ;; *) stty -echo; printf 'Password: ';"
    " read -r ETCDCTL_PASSWORD; stty echo; echo; export ETCDCTL_PASSWORD;; esac"
)


def self_contained(
    steps: Iterable[Step], platform: str, endpoints: str, credentials: ClientIdentity
) -> Iterator[Step]:
    """Yield the steps without the platform's set-up of etcdctl, which each command now includes.

    ``endpoints``: for the commands that name none.
    """
    written = platform_entry(platform).etcdctl
    set_up_sentence = as_step(written).say if written else None
    set_up, remark = "", ""
    for step in steps:
        if step.say == set_up_sentence:
            if step.run.startswith(_ALIAS) or not credentials.cert:
                set_up, remark = step.run, step.say
        elif _CALL.search(step.run):
            run = _command(step.run, set_up, endpoints, credentials)
            yield step.reworded(f"{step.say} {remark}".strip(), run)
            remark = ""
        else:
            yield step


@lru_cache(maxsize=1024)  # an open incident is rendered again at every evaluation
def _command(whole: str, set_up: str, endpoints: str, credentials: ClientIdentity) -> str:
    command, separator, comment = whole.partition(COMMENT)
    if set_up.startswith(_ALIAS):
        (program,) = shlex.split(set_up.removeprefix(_ALIAS))
        command = _CALL.sub(lambda call: f"{program} {call['flags']}", command)
    elif set_up.startswith(_EXPORT):
        exported = dict(word.split("=", 1) for word in set_up.split()[1:])
        endpoints = exported.pop("ETCDCTL_ENDPOINTS", endpoints)
        command = _with_variables(command, endpoints, exported | _variables(credentials))
    else:
        command = _with_variables(command, endpoints, _variables(credentials))
        command = f"({set_up} && {command})" if set_up else command
    return f"{command}{separator}{comment}"


def _variables(credentials: ClientIdentity) -> dict[str, str]:
    """Return the values as words of a shell. The password stays in its file, or in the shell."""
    variables = {f"ETCDCTL_{name.upper()}": path for name, path in credentials.files()}
    if credentials.insecure_skip_tls_verify:
        variables["ETCDCTL_INSECURE_SKIP_TLS_VERIFY"] = "true"
    if file := credentials.readable_password_file:
        variables["ETCDCTL_USER"] = shlex.quote(credentials.user)
        variables["ETCDCTL_PASSWORD"] = f'"$(cat {shlex.quote(file)})"'
    elif credentials.user:  # the variable may have the password, as NAME:PASSWORD
        variables["ETCDCTL_USER"] = unless_set("ETCDCTL_USER", credentials.user)
    return variables


def _with_variables(command: str, endpoints: str, variables: dict[str, str]) -> str:
    """Put the variables before a single call, or export them in a subshell for several."""
    addresses = [call["endpoints"] or endpoints for call in _CALL.finditer(command)]
    same = len(set(addresses)) == 1
    shared = {"ETCDCTL_ENDPOINTS": addresses[0] if same else ""} | variables
    asks = "ETCDCTL_USER" in variables and "ETCDCTL_PASSWORD" not in variables
    in_subshell = len(addresses) > 1 or (asks and any(sign in command for sign in "|>"))
    # A loop gives each call its address.
    per_call = not same or "$" in addresses[0]
    if per_call:
        del shared["ETCDCTL_ENDPOINTS"]

    def call_with_variables(call: re.Match[str]) -> str:
        own = {"ETCDCTL_ENDPOINTS": call["endpoints"] or endpoints} if per_call else {}
        own |= {} if in_subshell else shared
        own["ETCDCTL_COMMAND_TIMEOUT"] = call["timeout"]
        return f"{_assignments(own)} etcdctl ".lstrip()

    command = _CALL.sub(call_with_variables, command)
    if not in_subshell or not (exports := _assignments(shared)):
        return command
    return f"(export {exports}; {f'{_PROMPT}; ' * asks}{command})"


def _assignments(variables: dict[str, str]) -> str:
    return " ".join(f"{name}={value}" for name, value in variables.items() if value)
