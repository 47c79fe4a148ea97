"""The notification policy: which faults are worth a person's attention, and when.

A *thread* is what one receiver gets about one problem: a first message, updates, and an end. It can
span several incidents. ``starting``, ``updating`` and ``ending`` each have a list of named rules,
and ``agent/sinks/policy_stage.py`` applies them. In the reason of a decision, "it" is the fault.
"""
