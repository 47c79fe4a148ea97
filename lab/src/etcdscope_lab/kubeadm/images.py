"""The images that kubeadm asks for, made of this machine's programs: no registry is needed."""

import hashlib
import io
import json
import platform
import re
import subprocess
import tarfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

# The name of a registry that cannot exist (RFC 2606).
REPOSITORY: Final = "images.invalid"


def write_image(
    archive: Path, name: str, programs: Mapping[str, Path], entrypoint: Sequence[str] = ()
) -> None:
    """Write an archive for `ctr images import`.

    Like Kubernetes' own images it has the programs in /usr/local/bin, their libraries and no shell.
    """
    files = {f"/usr/local/bin/{called}": path for called, path in programs.items()}
    files |= {str(library): library for path in programs.values() for library in _libraries(path)}
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", dereference=True) as packed:
        for inside, path in files.items():
            packed.add(path, inside.lstrip("/"))
    settings = {"Env": ["PATH=/usr/local/bin"], "Entrypoint": list(entrypoint)}
    write_archive(archive, f"{REPOSITORY}/{name}", layer.getvalue(), settings)


def write_archive(archive: Path, tag: str, layer: bytes, settings: Mapping[str, object]) -> None:
    """Write an image of one layer in the format of `docker save`."""
    config = {
        "architecture": _architecture(),
        "os": "linux",
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "config", "RepoTags": [tag], "Layers": ["layer"]}]
    with tarfile.open(archive, "w") as packed:
        for file, data in (
            ("layer", layer),
            ("config", json.dumps(config).encode()),
            ("manifest.json", json.dumps(manifest).encode()),
        ):
            entry = tarfile.TarInfo(file)
            entry.size = len(data)
            packed.addfile(entry, io.BytesIO(data))


def _libraries(program: Path) -> list[Path]:
    # With /bin/sh for its loader, which ldd does not list for Go's programs, though they need it.
    listed = subprocess.run(
        ["ldd", program, "/bin/sh"], capture_output=True, text=True, check=False
    )
    return [Path(path) for path in re.findall(r"(/\S+) \(0x", listed.stdout)]


def _architecture() -> str:
    return {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
