"""Why a run, or one key, cannot go on. The messages are whole sentences and quote no value."""


class UndeleteError(Exception):
    """The run cannot go on."""


class UnknownStateError(UndeleteError):
    """It is unknown whether the run may go on."""


class KeyRejectedError(Exception):
    """One key cannot be created; the run goes on with the others."""
