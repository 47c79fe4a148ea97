"""`logs`: reads saved logs once, for both their timeline and their diagnosis."""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from itertools import chain, count
from pathlib import Path

from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.etcd.logs.bundles import open_bundle
from etcdscope.clients.etcd.logs.files import is_bundle
from etcdscope.clients.etcd.logs.layouts import container_at
from etcdscope.inputs.errors import reason_of
from etcdscope.inputs.trees import Progress
from etcdscope.tools.explain.bundles import bundle_page
from etcdscope.tools.explain.page import ManualPage
from etcdscope.tools.explain.paste.reading.evidence import PastedText
from etcdscope.tools.explain.paste.reading.origins import OriginSorter
from etcdscope.tools.explain.paste.reading.transfers import share_transfers
from etcdscope.tools.explain.pasted import pasted
from etcdscope.tools.logs.digest import Log, LogDigest
from etcdscope.tools.logs.offline import SavedLog, parse_log_argument, read_log_chunks


def add_files(
    digest: LogDigest, *files: str, place: str = "", progress: Progress = lambda text, _: text
) -> None:
    """Add bundles, and each ``FILE``, ``NAME=FILE`` or ``-``. Errors: SettingsError."""
    if bundles := list(filter(is_bundle, files)):
        _add_bundles(digest, bundles, place, progress)
    arguments = [(file, *parse_log_argument(file)) for file in files if file not in bundles]
    uses = Counter(name for _, name, _ in arguments)
    texts = list[tuple[PastedText, list[str]]]()
    for file, name, path in arguments:
        text, logs = _read(digest, progress(read_log_chunks(path), path))
        is_named = path != file
        own = name if is_named else _member_name(path, text, ambiguous=uses[name] > 1) or name
        _name_logs(digest, logs, text, own, as_prefix=is_named)
        texts.append((text, [log.name for log in logs]))
        digest.files += text.sections
    digest.transfer_terms |= share_transfers([text for text, _ in texts])
    for text, names in texts:
        digest.troubles |= _troubles(text, names, place)


def _add_bundles(digest: LogDigest, names: Sequence[str], place: str, progress: Progress) -> None:
    texts = dict[str, PastedText]()
    try:
        with open_bundle(names, progress) as bundle:
            for member, chunks in bundle.logs().items():
                texts[member], logs = _read(digest, progress(chunks, ""))
                _name_logs(digest, logs, texts[member], member, as_prefix=True)
            page = bundle_page(bundle, texts, place)
    except OSError as error:
        raise SettingsError(f"{error.filename or names[0]}: {reason_of(error)}.") from None
    digest.transfer_terms |= share_transfers(list(texts.values()))
    digest.troubles[", ".join(names)] = page
    digest.files += page.read
    digest.skipped.update(page.skipped)


def _read(digest: LogDigest, chunks: Iterator[bytes]) -> tuple[PastedText, list[Log]]:
    """Add a text to the timeline; as several logs if several pods or hosts wrote it."""
    saved = [SavedLog()]
    logs = [digest.begin("", saved[0].reader.tally)]

    def read(part: int, text: bytes) -> None:
        if part == len(saved):
            saved.append(SavedLog())
            saved[part].reader.dated = saved[0].reader.dated  # a journal says its year once
            logs.append(digest.begin("", saved[part].reader.tally))
        digest.read(logs[part], saved[part].events(text))

    sorter = OriginSorter(read)
    sorter.read(chunks)
    for log, own in zip(logs, saved, strict=True):
        digest.read(log, own.end())
        log.dated = bool(own.reader.dated)
    return sorter.combined, logs


def _member_name(path: str, text: PastedText, *, ambiguous: bool) -> str:
    """Return the member of a file whose own name, such as current.log, does not show it."""
    if (location := container_at(str(Path(path).absolute()))) and location.is_etcd:
        return location.member
    return min(text.names) if (ambiguous or text.sections) and len(text.names) == 1 else ""


def _name_logs(
    digest: LogDigest, logs: list[Log], text: PastedText, name: str, *, as_prefix: bool
) -> None:
    name = name.encode(errors="replace").decode()  # a file's name need not be UTF-8
    for log, origin in zip(logs, text.parts or [""], strict=True):
        wanted = f"{name}/{origin}" if origin and as_prefix else origin or name
        log.name = _free(wanted, {other.name for other in digest.logs})


def _free(name: str, taken: Collection[str]) -> str:
    numbered = (f"{name} ({number})" for number in count(2))
    return next(one for one in chain([name], numbered) if one not in taken)


def _troubles(whole: PastedText, names: list[str], place: str) -> dict[str, ManualPage]:
    """Return the trouble of each member by its log, the gravest first.

    Parts of one member's log are judged together: the later one may show the repair.
    """
    for text in (whole, *whole.parts.values()):
        text.runs_in, text.is_etcd_log = place, True
    if not (main := pasted(whole)):
        return {}
    pages = zip(names, map(pasted, whole.parts.values()), strict=False)
    own = {name: page for name, page in pages if page}
    first = next((name for name, page in own.items() if page.name == main.name), names[0])
    return {first: main} | (own if whole.has_several_logs else {})
