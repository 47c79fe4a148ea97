"""Parses pressure stall information (PSI), an optional feature of Linux 4.20 and later."""


def stall_seconds(pressure: bytes) -> float | None:
    """Return the total seconds in which at least one task was stalled, or None without PSI."""
    for line in pressure.splitlines():
        if line.startswith(b"some "):
            _, _, total = line.rpartition(b"total=")
            return int(total) / 1e6 if total.isdigit() else None
    return None
