"""Tells the CronJobs that save snapshots of etcd from those that verify, prune or restore them."""

import re
from collections.abc import Sequence
from typing import Final

_SAVES: Final = re.compile(r"(?:snapshot|backup) save\b|etcd snapshot\b|cluster-backup\.sh")
_OTHER_WORK: Final = r"verif[a-z]*|status|check|restore|list|ls|prune|delete|clean(?:up)?|rotate"
# A subcommand or a script, such as `snapshot status` or verify-backup.sh.
_OTHER_COMMAND: Final = re.compile(
    rf"(?:snapshot|backup)s?[ _-](?:{_OTHER_WORK})\b"
    rf"|\b(?:{_OTHER_WORK})[_-](?:etcd|snapshot|backup)"
)
_OTHER_NAME: Final = re.compile(rf"^(?:{_OTHER_WORK})-|-(?:{_OTHER_WORK})$")
# The arguments of these programs show all that they do.
_TOOL: Final = re.compile(r"(?:.*/)?(?:etcdscope|etcdctl|etcdutl)(?:[:@].*)?")


def saves_etcd(name: str, images: Sequence[str], commands: Sequence[Sequence[str]]) -> bool:
    """Decide by the commands; by names only where a script hides what it does.

    ``commands``: the words of each container, beginning with its image if it sets no command.
    """
    runs = " ".join(word for command in commands for word in " ".join(command).split()).lower()
    text = " ".join((name, *images, runs)).lower()
    if "etcd" not in text:
        return False
    if _SAVES.search(runs):
        return True
    if all(_TOOL.fullmatch(command[0]) for command in commands if command) and commands:
        return "save" in runs.split()  # flags may stand between the two words
    other_work = _OTHER_NAME.search(name) or any(
        _OTHER_COMMAND.search(word.lower()) for word in _without_images(images, commands)
    )
    return not other_work and ("snapshot" in text or "backup" in text)


def _without_images(images: Sequence[str], commands: Sequence[Sequence[str]]) -> list[str]:
    """An image such as etcd-backup-restore names all that it can do."""
    return [" ".join(word for word in command if word not in images) for command in commands]
