"""`logs`: reads a saved log once, for both its timeline and its diagnosis."""

from etcdscope.paste.origins import OriginSorter
from etcdscope.sources.logs.offline import SavedLog, named, text_of
from etcdscope.surfaces.explain.pasted import pasted
from etcdscope.surfaces.logs.digest import LogDigest


def add_file(digest: LogDigest, file: str, place: str = "") -> None:
    """Add ``FILE``, ``NAME=FILE`` or ``-``; as several logs if several pods or hosts wrote it.

    Errors: SettingsError.
    """
    name, where = named(file)
    name = name.encode(errors="replace").decode()  # a file's name need not be UTF-8
    taken = {log.name for log in digest.logs}
    saved = [SavedLog()]
    logs = [digest.begin(name, saved[0].reader.tally)]

    def read(part: int, text: bytes) -> None:
        if part == len(saved):
            saved.append(SavedLog())
            saved[part].reader.dated = saved[0].reader.dated  # a journal says its year once
            logs.append(digest.begin(name, saved[part].reader.tally))
        digest.read(logs[part], saved[part].events(text))

    sorter = OriginSorter(read)
    sorter.read(text_of(where))
    parts = sorter.whole.parts or {"": sorter.whole}
    for log, own, (origin, evidence) in zip(logs, saved, parts.items(), strict=True):
        digest.read(log, own.end())
        log.name = f"{origin} in {name}" if origin in taken else origin or name
        log.dated = bool(own.reader.dated)
        evidence.runs_in, evidence.of_etcd = place, True
        if found := pasted(evidence):
            digest.troubles[log.name] = found
    quiet = len(logs) > 1 and not any(log.name in digest.troubles for log in logs)
    if quiet and (found := pasted(sorter.whole)):  # such as a cluster of one in each
        digest.troubles[logs[0].name] = found
