"""Diagnoses pasted text: logs, errors, metrics and the output of etcdctl.

``cleanup`` and ``reading`` parse the text, ``matching`` and ``outputs`` find problems in it,
``ranking`` orders them, and ``diagnosis`` builds the result. To recognize a new problem, add an
entry to ``core/reference/situations/``.
"""
