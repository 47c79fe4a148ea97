"""How early leaks warn, and how often harmless months do: ``python -m bench.months``.

The forecast was tuned on seeds below 1000.
"""

import argparse
from collections import defaultdict
from dataclasses import dataclass, field
from statistics import median

from bench.months.evaluation import findings, mixin_alerts
from bench.months.generator import BEGIN, DAY, Month, draw
from etcdscope.model.finding import Severity
from etcdscope.model.signal import BASELINE


@dataclass
class Score:
    """``days_ahead``: of the first warning during each leak. ``false``: seeds without a leak."""

    days_ahead: dict[int, float] = field(default_factory=dict)
    false: dict[int, bool] = field(default_factory=dict)

    def add(self, seed: int, month: Month, warnings: list[int]) -> None:
        if month.full and month.leak_begins:
            first = min((at for at in warnings if at > month.leak_begins), default=month.full)
            self.days_ahead[seed] = (month.full - first) / DAY
        else:
            self.false[seed] = bool(warnings)

    def __str__(self) -> str:
        ahead = self.days_ahead.values()
        return (
            f"{sum(days >= 3 for days in ahead)} of {len(ahead)} | {median(ahead):.1f} days"
            f" | {sum(self.false.values())} of {len(self.false)}"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first-seed", type=int, default=5000)
    parser.add_argument("--months", type=int, default=100)
    parser.add_argument("--every", type=int, default=7, help="minutes between evaluations")
    parser.add_argument("--new-agent", action="store_true", help="begin without a history")
    flags = parser.parse_args()
    scores = defaultdict[str, Score](Score)
    for seed in range(flags.first_seed, flags.first_seed + flags.months):
        month = draw(seed)
        found = findings(month, BEGIN if flags.new_agent else 0, flags.every)
        warnings = [(at, one) for at, one in found if one.severity > Severity.INFO]
        for name, minutes in {
            "etcdscope": [at for at, _ in warnings],
            "its trend of days alone": [
                at for at, one in warnings if one.evidence[0].source == BASELINE.source
            ],
            "`quota-near` alone": [at for at, one in warnings if one.detector == "quota-near"],
            "etcd-mixin": mixin_alerts(month),
        }.items():
            scores[name].add(seed, month, minutes)
    print("| | leaks that warn three days ahead | median lead | harmless months that warn |")
    print("|---|---|---|---|")
    for name, score in scores.items():
        print(f"| {name} | {score} |")
    ours = scores["etcdscope"]
    print("Late:", {seed: round(days, 1) for seed, days in ours.days_ahead.items() if days < 3})
    print("False:", [seed for seed, warned in ours.false.items() if warned])


if __name__ == "__main__":
    main()
