"""Parses the markers that give a step its role and limit its text to some platforms."""

from typing import Final

from etcdscope.model.incident import Step, StepRemark
from etcdscope.model.text.regex import regex

_ONLY: Final = regex(r"^<only ([a-z\d ]++)> ")
_REMARK_START, _REMARK_END = "<remark", "</remark>"


def parse_step(text: str) -> Step:
    """Parse "A sentence. $ the command", with these optional markers.

    "? A condition:" begins a branch.
    "# A heading:" introduces the following steps.
    "<only k3s rke2> A sentence." is a step for these platforms.
    "<remark k3s rke2> some text</remark>" is a part of a step for these platforms.
    """
    if text.startswith("? "):
        return Step(text.removeprefix("? "), branch="alternative")
    heading = text.startswith("# ")
    text, remarks = _extract_remarks(text.removeprefix("# "))
    platforms: tuple[str, ...] = ()
    if only := _ONLY.match(text):
        text, platforms = text[only.end() :], tuple(only[1].split())
    sentence, _, command = ("", "", text) if text.startswith("@") else text.partition(" $ ")
    return Step(sentence, command, heading=heading, platforms=platforms, remarks=remarks)


def _extract_remarks(text: str) -> tuple[str, tuple[StepRemark, ...]]:
    """Return the text without remark tags, and its remarks. An outer one precedes its inner."""
    remarks = list[StepRemark]()
    while _REMARK_START in text:
        before, _, rest = text.rpartition(_REMARK_START)
        platforms, _, rest = rest.partition(">")
        remark, end_tag, after = rest.partition(_REMARK_END)
        if not end_tag:
            raise ValueError(f"A remark lacks its {_REMARK_END}: {text}")
        remarks.insert(0, StepRemark(remark, tuple(platforms.split())))
        text = before + remark + after
    return text, tuple(remarks)
