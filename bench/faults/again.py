"""Judges recorded trials with the present code: a change is tried on all faults in minutes."""

import json
from pathlib import Path

from bench.faults.facts import Trial
from bench.faults.observer import NAME, TOLD, notice
from bench.watcher import Line
from etcdscope.agent.store.recording import open_recording
from etcdscope.model.public.contract import line
from etcdscope.model.records import replace
from etcdscope.tools.replay.recorded import Replayer


def judged_again(trial: Trial, recordings: Path) -> Trial:
    """Return the trial with what etcdscope reports of its recording now; without one, as it is.

    The polls are those of the code that ran then, and so is the time for which the fault lasted.
    """
    if not trial.recording:
        return trial
    replayer, lines = Replayer({}), list[Line]()
    for evaluation in open_recording(recordings / trial.recording):
        events = replayer.evaluate(evaluation)
        lines += (Line(event.at, json.loads(line(event))) for event in events)
    notices = tuple(notice(one) for one in lines if one.event in TOLD)
    ours = replace(trial.observers[NAME], notices=notices)
    return replace(trial, observers=trial.observers | {NAME: ours})
