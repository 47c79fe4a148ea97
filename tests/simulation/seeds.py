"""Draws a scenario from a seed: the cluster, its agent, its faults, and how people respond."""

import random
from collections.abc import Callable

from tests.simulation import link_seeds
from tests.simulation.kubernetes_seeds import with_kubernetes
from tests.simulation.lag_seeds import with_lag
from tests.simulation.pages import SHUTDOWN_GRACE_SECONDS
from tests.simulation.scenario import Scenario, parse
from tests.simulation.series import with_series
from tests.simulation.world import LOOPBACK_URL

from etcdscope.model.records import replace

# The first fault begins after the agent has had time for a few scrapes.
WARM_UP_SCRAPES = 3
# The kubelet doubles its pause before each restart of a crashing container.
BACK_OFF_SECONDS = (1, 10, 20, 40)
# After the last event, the run lasts long enough for incidents to close.
TAIL_SECONDS, TAIL_SCRAPES = 65, 3


class Script:
    """The lines of a scenario while it is drawn. Each activity takes members that are free."""

    def __init__(self, dice: random.Random, members: list[str], scrape_seconds: int) -> None:
        self.dice, self.members = dice, members
        self.free = dice.sample(members, len(members))
        self.lines: list[tuple[float, str]] = []
        # Slow scrapes need longer faults, or there would be nothing to judge.
        self._lasting_seconds = 20 + 2 * scrape_seconds
        self.longest_period = 0.0
        self.running_at_first: set[object] = set()

    def at(self, time: float, text: str) -> float:
        self.lines.append((round(time, 1), text))
        return time

    def between(self, low: float, high: float) -> float:
        return self.dice.uniform(low, high)

    def lasting(self) -> float:
        return self._lasting_seconds + self.between(0, 40)

    def episodes(self, time: float, begin: str, end: str) -> float:
        """Write a fault that lasts, that is over in seconds, or that keeps returning."""
        course = self.dice.choices(("lasting", "brief", "recurring"), (5, 1, 3))[0]
        if course != "recurring":
            self.at(time, begin)
            return self.at(
                time + (self.lasting() if course == "lasting" else self.between(1, 8)), end
            )
        duration, pause = self.between(4, 14), self.between(5, 30)
        return self.repeat(time, begin, end, [(duration, pause)] * self.dice.randint(2, 4))

    def repeat(self, time: float, begin: str, end: str, turns: list[tuple[float, float]]) -> float:
        """Write episodes, each with its duration and the pause after it."""
        for duration, pause in turns:
            self.at(time, begin)
            ended = self.at(time + duration, end)
            time = ended + pause
            self.longest_period = max(self.longest_period, duration + pause)
        return ended


# An activity writes its lines from a time on, and returns the time of the last one.
Activity = Callable[[Script, float], float]


# --- faults --------------------------------------------------------------------------------------


def of_one_member(begin: str, end: str) -> Activity:
    def activity(script: Script, time: float) -> float:
        member = script.free.pop()
        return script.episodes(time, f"{member} {begin}", f"{member} {end}")

    return activity


def degradation(begin: str, end: str) -> Activity:
    def activity(script: Script, time: float) -> float:
        member = script.free.pop()
        script.at(time, f"{member} {begin}")
        return script.at(time + 30 + script.lasting(), f"{member} {end}")

    return activity


def of_the_cluster(begin: str, end: str) -> Activity:
    def activity(script: Script, time: float) -> float:
        script.at(time, begin)
        return script.at(time + 45 + script.lasting(), end)

    return activity


def short_fault(script: Script, time: float) -> float:
    """Raft absorbs a pause of a member, its disk or a link, and a crash with a quick return."""
    member, seconds = script.free.pop(), round(script.between(2, 5), 1)
    faults = [
        (f"{member} frozen", f"{member} continued"),
        (f"{member} disk-hangs", f"{member} continued  {member} stalled for={seconds}s"),
        (f"{member} killed", f"{member} started"),
    ]
    if script.free:
        link = f"{member}-{script.free.pop()}"
        faults += [
            (f"{link} cut", f"{link} repaired"),
            (f"{member} isolated", f"{member} rejoined"),
        ]
    begin, end = script.dice.choice(faults)
    script.at(time, begin)
    return script.at(time + seconds, end)


def database_fills(script: Script, time: float) -> float:
    begin = script.dice.choice(
        ("all db=2048MiB in_use=2000MiB  m1 alarm NOSPACE", "all db=1850MiB in_use=1800MiB")
    )
    return of_the_cluster(begin, "all db=30MiB in_use=24MiB  disarmed")(script, time)


def stopped_and_forgotten(script: Script, time: float) -> float:
    member = script.free.pop()
    script.at(time, f"{member} stopped")
    return script.at(time + SHUTDOWN_GRACE_SECONDS + script.lasting(), f"{member} started")


def crash_loop(script: Script, time: float) -> float:
    member, uptime = script.free.pop(), script.dice.choice((3, 10, 30, 55))
    pauses = script.dice.choice((BACK_OFF_SECONDS, (5, 5, 5, 5)))
    turns = [(pause, uptime) for pause in pauses[: script.dice.randint(3, 4)]]
    return script.repeat(time, f"{member} killed", f"{member} started", turns)


def restart_loop(script: Script, time: float) -> float:
    """A failing liveness probe makes the supervisor stop a member gracefully, again and again."""
    member, turn = script.free.pop(), (3, script.between(15, 30))
    return script.repeat(time, f"{member} stopped", f"{member} started", [turn] * 5)


def long_freeze(script: Script, time: float) -> float:
    """Clients and probes fill the listen queue of a frozen member, whose port then falls silent."""
    member = script.free.pop()
    script.at(time, f"{member} frozen")
    time = script.at(time + script.lasting(), f"{member} queue-full")
    return script.at(time + script.lasting(), f"{member} continued")


def cut_link(script: Script, time: float) -> float:
    link = f"{script.free.pop()}-{script.free.pop()}"
    return script.episodes(time, f"{link} cut", f"{link} repaired")


def majority_fails(script: Script, time: float) -> float:
    """A zone fails at once, or members fail one after the other. They return one by one."""
    members = [script.free.pop() for _ in range(len(script.members) // 2 + 1)]
    begin, end = script.dice.choice(
        (("killed", "started"), ("frozen", "continued"), ("host-lost", "host-back"))
    )
    gap = script.dice.choice((0, script.between(5, 30)))
    for member in members:
        time = script.at(time + gap, f"{member} {begin}")
    time += script.lasting()
    for member in script.dice.sample(members, len(members)):
        time = script.at(time + script.between(0, 15), f"{member} {end}")
    return time


def dead_member_is_replaced(script: Script, time: float) -> float:
    member = script.free.pop()
    script.at(time, f"{member} {script.dice.choice(('killed', 'host-lost'))}")
    return _replace(script, time + script.lasting(), member)


def new_voter_never_starts(script: Script, time: float) -> float:
    new = f"m{len(script.members) + 1}"
    script.at(time, f"{new} added")
    return script.at(time + 60 + script.lasting(), f"{new} removed")


def founding_voter_starts_late(script: Script, time: float) -> float:
    member = next(name for name in script.free if name not in script.running_at_first)
    script.at(0, f"{member} never-started")
    return script.at(time + 60 + script.lasting(), f"{member} started")


# --- planned work --------------------------------------------------------------------------------


def rolling_restart(script: Script, time: float) -> float:
    """The rollout goes on even if another member has a fault."""
    drains, down = script.dice.choice((0, 7)), script.between(2, 20)
    while script.free:
        member = script.free.pop()
        script.at(time, f"{member} stopped drains={drains}s")
        started = script.at(time + drains + down, f"{member} started")
        time = started + script.between(5, 20)
    return started


def member_is_replaced(script: Script, time: float) -> float:
    member = script.free.pop()
    script.at(time, f"{member} stopped")
    return _replace(script, time + script.between(2, 20), member)


def _replace(script: Script, time: float, member: str) -> float:
    new, as_learner = f"m{len(script.members) + 1}", script.dice.random() < 0.5
    script.at(time, f"{member} removed")
    time = script.at(time + script.between(1, 10), f"{new} added{' learner' * as_learner}")
    time = script.at(time + script.between(1, 20), f"{new} started")
    return script.at(time + script.between(2, 10), f"{new} promoted") if as_learner else time


def nothing_happens(script: Script, time: float) -> float:
    return time


UNTRUSTED = " ".join(
    f"{source}=tls-untrusted"
    for source in ("status", "raftvars", "metrics", "members", "probe", "presence", "hashes")
)
# Each activity with its weight, and the number of free members that it needs.
OF_ANY_CLUSTER: list[tuple[Activity, float, int]] = [
    (of_one_member("killed", "started"), 4, 1),
    (of_one_member("frozen", "continued"), 3, 1),
    (of_one_member("host-lost", "host-back"), 2, 1),
    (of_one_member("hidden", "visible"), 1, 1),
    (short_fault, 4, 1),
    (stopped_and_forgotten, 0.3, 1),
    (long_freeze, 1, 1),
    (crash_loop, 2, 1),
    (restart_loop, 0.5, 1),
    (degradation("fsync=300ms", "fsync=2ms"), 2, 1),
    (degradation("starved", "cpu_wait=0"), 1, 1),
    (database_fills, 3, 0),
    (of_the_cluster("all fails=80%", "all fails=0%"), 0.5, 0),
    (of_the_cluster(f"all blind {UNTRUSTED}", "all readable"), 0.5, 0),
    (rolling_restart, 3, 1),
    (nothing_happens, 0.5, 0),
]
OF_SEVERAL_MEMBERS: list[tuple[Activity, float, int]] = [
    (of_one_member("isolated", "rejoined"), 3, 1),
    (cut_link, 3, 2),
    (degradation("rtt=300ms", "rtt=0"), 1, 1),
    (degradation("bursts=1500ms", "bursts=0"), 1, 1),
]
# etcd refuses these without a quorum, so nothing else happens in their scenario.
MEMBERSHIP_CHANGES = (
    dead_member_is_replaced,
    member_is_replaced,
    new_voter_never_starts,
    founding_voter_starts_late,
)
# Ways to take a source away. A seed draws from one or two of these groups.
ONE_URL, QUOTA_0 = f"advertises {LOOPBACK_URL}", "runs 3.6.5"
LACKS = (
    ("authenticates agent=reader", "authenticates agent=roleless"),
    ("lacks /metrics", "lacks /debug/vars", "lacks http"),
    (QUOTA_0, ONE_URL),
)


def scenario_of(seed: int) -> Scenario:
    if seed >= link_seeds.FIRST_SEED:
        return with_series(link_seeds.scenario_of(seed), seed)
    drawn = with_hosts(with_lag(with_kubernetes(etcd_scenario_of(seed), seed), seed), seed)
    return with_series(drawn, seed)


def with_hosts(scenario: Scenario, seed: int) -> Scenario:
    """Let the agent read the kernels of half of the clusters in which a member lacks CPU."""
    lacks_cpu = any(event.verb == "starved" for event in scenario.events)
    is_read = random.Random(f"{seed}/hosts").random() < 0.5 and "scraped" not in scenario.settings
    return (
        replace(scenario, flags=scenario.flags | {"hosts"}) if lacks_cpu and is_read else scenario
    )


def etcd_scenario_of(seed: int) -> Scenario:
    dice = random.Random(seed)
    members = [f"m{number + 1}" for number in range(dice.choices((1, 3, 5), (1, 7, 2))[0])]
    settings, scrape_seconds = _draw_settings(dice, members)
    script = Script(dice, members, scrape_seconds)
    script.running_at_first = {settings["leader"], settings.get("endpoints")}
    start = 5 + WARM_UP_SCRAPES * scrape_seconds + script.between(0, 10)
    if "scraped" not in settings and dice.random() < 0.2:
        script.at(0, f"all far=120ms varies=40ms loss={dice.choice((0, 1))}%")
    last = _draw_activities(script, start, may_change_members="scraped" not in settings)
    _draw_agent_trouble(script, start, last)
    if "scraped" not in settings and dice.random() < 0.4:
        settings |= _draw_lacks(script, start, last, settings.get("endpoints", settings["leader"]))
    last = max(last, *(time for time, _ in script.lines), 0.0)
    end = last + TAIL_SECONDS + TAIL_SCRAPES * scrape_seconds + 2 * script.longest_period
    words = (f"{name}={value}" for name, value in {"seed": seed, **settings}.items())
    lines = (f"{time}s {text}" for time, text in sorted(script.lines, key=lambda line: line[0]))
    head = (
        f"# Seed {seed}.",
        " ".join(("cluster", *members, *words)),
        "shown" * (dice.random() < 0.2),
    )
    return parse("\n".join((*head, *lines, f"{end:.0f}s end")))


def _draw_settings(dice: random.Random, members: list[str]) -> tuple[dict[str, object], int]:
    """Return the settings of the scenario's first line, and the seconds between two scrapes."""
    settings: dict[str, object] = {
        "leader": dice.choice(members),
        "writes": f"{dice.choices((0, 50, 200), (1, 6, 2))[0]}/s",
    }
    scrape_seconds = 5
    if dice.random() < 0.25:
        settings |= {"fleet": 30, "failing": dice.choice((0, 29))}
        scrape_seconds = 10
    if dice.random() < 0.2:
        scrape_seconds = dice.choice((15, 30))
        return settings | {"scraped": f"{scrape_seconds}s"}, scrape_seconds
    if dice.random() < 0.2:
        scrape_seconds = dice.choice((15, 30))
        settings["scrape-interval"] = f"{scrape_seconds}s"
    if dice.random() < 0.5:
        settings["endpoints"] = dice.choice(members)
    return settings | {"phase": f"{dice.uniform(0, 10):.2f}s"}, scrape_seconds


def _draw_activities(script: Script, start: float, *, may_change_members: bool) -> float:
    """Write one or two activities, which may overlap, and return the time of the last line."""
    dice, several = script.dice, len(script.members) > 1
    if several and may_change_members and dice.random() < 0.1:
        return dice.choice(MEMBERSHIP_CHANGES)(script, start)
    choices = OF_ANY_CLUSTER + OF_SEVERAL_MEMBERS * several
    choices += [(majority_fails, 4, len(script.members) // 2 + 1)] * several
    last = start
    for _ in range(dice.choices((1, 2), (3, 2))[0]):
        possible = [choice for choice in choices if choice[2] <= len(script.free)]
        (chosen,) = dice.choices(possible, [weight for _, weight, _ in possible])
        if chosen[2] == 0:  # two of one kind would end each other
            choices.remove(chosen)
        last = max(last, chosen[0](script, start))
        start = script.between(start, last + 20)
    return last


def _draw_lacks(script: Script, start: float, last: float, local: object) -> dict[str, object]:
    """Take sources away from the beginning, or during the faults. Return further settings."""
    dice = script.dice
    lacks = [dice.choice(group) for group in dice.sample(LACKS, dice.choices((1, 2), (3, 1))[0])]
    # A new member would not be set up like the others.
    if any(" added" in text for _, text in script.lines):
        return {}
    for lack in lacks:
        later = lack not in (QUOTA_0, ONE_URL) and dice.random() < 0.3
        script.at(script.between(start, last) if later else 0, f"all {lack}")
    return {"beside": local} if ONE_URL in lacks else {}


def _draw_agent_trouble(script: Script, start: float, last: float) -> None:
    dice, time = script.dice, script.between(start - 5, last + 5)
    trouble = dice.choices(("", "stalls", "restarts", "killed"), (5, 2, 2, 1))[0]
    if trouble == "stalls":
        script.at(time, f"agent stalls for={dice.choice((0.5, 2, 8))}s")
    elif trouble:
        script.at(time, f"agent {trouble} down={dice.choice((1, 5, 20))}s")
