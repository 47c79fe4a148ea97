"""One status for each member, which every detector, rule, screen and operation reads.

``direct``, ``pods`` and ``scraped`` say what the latest polls indicate. ``machine`` has the table
that turns an indication into a condition, and ``service`` says what the member's clients get.
Begin with ``members.py``.
"""
