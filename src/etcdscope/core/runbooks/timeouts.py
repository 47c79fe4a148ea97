"""Makes each printed command end by itself, even if the other side accepts and never answers.

etcdctl, kubectl and etcdscope have timeouts of their own, and ping and mtr are given a count.
"""

import re
from functools import lru_cache
from typing import Final

from etcdscope.model.text.regex import regex

_BEGINS: Final = r"(?<![\w/.-])"
# They end before the next call, so that no text is searched once for each call in it.
_ARGUMENTS: Final = r"(?:(?!\b(?:curl|etcdctl|nc|ssh) )[^;|&)])*"
# Each pattern fits a call that has no timeout yet.
_WITH_TIMEOUT: Final = (
    (regex(rf"(?<!timeout \d\d ){_BEGINS}openssl s_client "), r"timeout 10 \g<0>"),
    (regex(rf"{_BEGINS}nc (?=-)(?!{_ARGUMENTS}-w )(?:-\w+ )"), r"\g<0>-w 5 "),
    (regex(rf"{_BEGINS}curl (?!(?:{_ARGUMENTS} )?-[a-z]*m \d)(?:-s )?"), r"\g<0>-m 10 "),
    (regex(rf"{_BEGINS}ssh (?!{_ARGUMENTS}ConnectTimeout)"), r"\g<0>-o ConnectTimeout=10 "),
    # The one request for which etcdctl waits for ever. This allows 8 GiB at 10 MiB/s.
    (
        regex(rf"\betcdctl (?!{_ARGUMENTS}-timeout){_ARGUMENTS}?(?=snapshot save )"),
        r"\g<0>--command-timeout=15m ",
    ),
)
_WAIT: Final = regex(
    r"\b(?P<loop>until (?:(?!until ).)+?; do (?:echo [\w ]+; )?)"
    r"sleep (?P<pause>\d+); done(?P<next>; )?"
)
_WAIT_SECONDS: Final = 600


def until_success(check: str) -> str:
    """Repeat a check that follows a start. Members can need minutes before they serve."""
    return f"until {check}; do sleep 2; done"


@lru_cache(maxsize=1024)  # an open incident is rendered again at every evaluation
def with_timeouts(command: str) -> str:
    for call, limited in _WITH_TIMEOUT:
        command = call.sub(limited, command)
    return _WAIT.sub(_giving_up, command)


def _giving_up(wait: re.Match[str]) -> str:
    """The subshell keeps `exit` from ending the reader's shell. Nothing runs after a failure."""
    rounds = _WAIT_SECONDS // int(wait["pause"])
    pause = f"[ $((n += 1)) -lt {rounds} ] || exit 1; sleep {wait['pause']}"
    return f"(n=0; {wait['loop']}{pause}; done){' && ' if wait['next'] else ''}"
