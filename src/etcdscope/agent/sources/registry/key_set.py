"""A compact set of keys that uses eight bytes per key."""

import numpy as np
import numpy.typing as npt

Hashes = npt.NDArray[np.int64]


class KeySet:
    """A set of 64-bit hashes, stored as sorted runs that are each at least twice the next in size.

    With a million keys, a hash collision occurs once in tens of millions of scans.
    """

    def __init__(self) -> None:
        self._runs: list[Hashes] = []

    def __len__(self) -> int:
        return sum(len(run) for run in self._runs)

    def new(self, hashes: Hashes) -> npt.NDArray[np.bool_]:
        """Add a batch, and return a mask of the hashes that were seen for the first time."""
        is_first = np.zeros(len(hashes), dtype=np.bool_)
        unique, first_indexes = np.unique(hashes, return_index=True)
        is_new = ~self.has(unique)
        is_first[first_indexes[is_new]] = True
        if is_new.any():
            self._add_run(unique[is_new])
        return is_first

    def has(self, hashes: Hashes) -> npt.NDArray[np.bool_]:
        found = np.zeros(len(hashes), dtype=np.bool_)
        for run in self._runs:
            found |= run[np.minimum(np.searchsorted(run, hashes), len(run) - 1)] == hashes
        return found

    def _add_run(self, run: Hashes) -> None:
        while self._runs and len(self._runs[-1]) < 2 * len(run):
            run = np.concatenate([self._runs.pop(), run])
            run.sort(kind="stable")  # merges sorted runs
        self._runs.append(run)
