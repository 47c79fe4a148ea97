"""Gives each kubectl and helm command its namespace. Without one, it acts in the reader's own."""

import re
from functools import lru_cache
from typing import Final

from etcdscope.model.text.regex import regex

_ON_A_POD: Final = "cp|events|exec|logs|port-forward|rsh|run"
_ON_A_RESOURCE: Final = "create|delete|describe|edit|get|label|patch|scale|wait"
_NAMESPACED: Final = (
    "configmap|cronjob|event|job|lease|machine|networkpolicie|pod|pvc|secret|statefulset"
)
_CALL: Final = regex(
    rf"(?<![\w/-])(?P<program>kubectl|oc|helm) (?=(?:{_ON_A_POD}) "
    rf"|(?:{_ON_A_RESOURCE}) (?:{_NAMESPACED})s?\b"
    r"|(?<=helm )(?:get|history|install|rollback|uninstall|upgrade) )"
    r"(?=(?P<arguments>(?:(?! -- )[^;|&()])*))"
)
_HAS_NAMESPACE: Final = regex(r"(?:^| )(?:-n |-A\b|--namespace|--all-namespaces)")


@lru_cache(maxsize=1024)  # an open incident is rendered again at every evaluation
def with_namespace(command: str, namespace: str) -> str:
    """Return the command for the namespace of etcd's pods, or for a placeholder."""

    def completed(call: re.Match[str]) -> str:
        if _HAS_NAMESPACE.search(call["arguments"]):
            return call[0]
        return f"{call['program']} -n {namespace or 'NAMESPACE'} "

    return _CALL.sub(completed, command)
