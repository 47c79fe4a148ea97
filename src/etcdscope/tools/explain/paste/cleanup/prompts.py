"""Recognizes shell prompts at the start of a line."""

from typing import Final

from etcdscope.model.text.regex import regex

# The group is the host: "root@cp-1:~# " or "[root@cp-1 ~]# ".
HOST_PROMPT: Final = regex(r"(?m)^\[?[\w.\-]{1,40}+@([\w.\-]{1,80}+)[: ][^\s#$]{0,200}+ ?[#$] ")
PROMPT: Final = regex(rf"{HOST_PROMPT.pattern}|^[#$] ")
