"""The person on call, who reads the chat and `check`, and does exactly what they say."""

import asyncio
import re
import time

from tests.system.drill import backups, words
from tests.system.drill.reading import Step, first_advice, first_step, restore_steps
from tests.system.drill.site import AGENT
from tests.system.drill.transcript import Failed

# After a repair, `check` may name what is left, such as a second member that is down.
ROUNDS = 4
# For so long after the last step, the person waits for its effect.
PATIENCE_S = 60.0
RETRIES, RETRY_S = 6, 10.0
# The time that a person takes to read the output of a command, and to copy the next one.
READING_S = 2.0
_QUOTED = re.compile(r"'[^']*'")
_PLACEHOLDER = re.compile(r"(?<![\w$={-])(?!CORRUPT|NOSPACE|ETCD)[A-Z][A-Z_]{3,}(?![\w=])")


class OnCall:
    """``commands``: the printed ones that were run. ``read``: all text that the person has seen."""

    def __init__(self, site, facts, transcript):
        self._site, self._facts, self._transcript = site, facts, transcript
        self._checks_in = self._pastes_into = None
        self._logins = {}
        self._instruction = ""
        self._knows_data_dirs = False
        self._finds_units_by = self._stop_check = None
        self._check = site.check_command
        self.commands, self.read = [], []
        self.was_warned_of_loss = False
        self.last_step_at = None

    async def respond(self, message):
        """Follow the steps until `check` finds no fault."""
        setup = self._site.setup
        self._checks_in = await self._site.open_shell(variables=setup.variables)
        self._pastes_into = await self._site.open_shell() if setup.new_shell else self._checks_in
        if setup.from_chat:
            if (step := first_step(message.text)) is None:
                raise Failed(f"The message has no step: {message.title}")
            await self._follow(step)
            self.last_step_at = time.monotonic()
        result = await self._first_look()
        if self._needs_agent(result):
            self._check = f"etcdscope check --agent {AGENT}"
            result = await self._first_look()
            # The agent needs some seconds to confirm what the step in the chat has done.
            while result.code != 0 and self.commands and self._is_patient():
                await asyncio.sleep(READING_S)
                result = await self._first_look()
        if result.code == 0 and self.commands:  # the step in the chat was enough
            return
        if result.code == 0:
            raise Failed("The chat reports a fault, but `check` finds none.")
        for _ in range(ROUNDS):
            advice, steps = await self._choose(result)
            for step in steps:
                await self._follow(step)
            self.last_step_at = time.monotonic()
            result = await self._look_again(advice)
            if result.code == 0:
                return
        raise Failed(f"`check` still has steps after {ROUNDS} rounds.")

    def _needs_agent(self, result):
        """Only an agent sees a past event, or knows where stopped members keep their data."""
        restores = self._site.setup.backups
        if restores and result.code and "restore a backup" not in result.output:
            raise Failed("`check` does not lead to the restore.")
        return restores or result.code == 0

    async def _look_again(self, followed):
        """Return the first result of `check` that does not repeat the advice."""
        proof = next((step.run for step in followed.proof if step.run), "")
        if words.Fact.NEW_ADDRESSES in self._facts:
            proof = ""  # it was printed with the former endpoints
        while True:
            pasted = proof and await self._run(self._pastes_into, "check", f"{proof} --verbose")
            result = pasted or await self.check()
            advice = first_advice(result.output)
            if result.code == 0 or (advice and advice.steps != followed.steps):
                return result
            if not self._is_patient():
                headline = " ".join(result.output.split())[:200]
                raise Failed(f"The steps have not repaired it: {headline}")
            await asyncio.sleep(READING_S)

    def _is_patient(self):
        return time.monotonic() <= self.last_step_at + PATIENCE_S

    async def _first_look(self):
        """Read the short text, and the long one only if that has something for this case."""
        result = await self._run(self._checks_in, "check", self._check)
        advice = first_advice(result.output)
        if advice and (advice.has_more or self._fitting(advice)):
            return await self.check()
        return result

    def _fitting(self, advice):
        return [case for case in advice.alternatives if words.applies(case.say, self._facts)]

    async def check(self):
        return await self._run(self._checks_in, "check", f"{self._check} --verbose")

    async def _choose(self, result):
        """Return the advice, and its main steps or those of the last alternative that applies."""
        advice = first_advice(result.output)
        if advice is None:
            raise Failed(f"`check` exits with {result.code}, and has no step.")
        if not (fitting := self._fitting(advice)):
            return advice, advice.steps
        self._transcript.add("person", f"chooses: {fitting[-1].say}")
        self._remember(fitting[-1].say)
        return advice, fitting[-1].steps

    async def _follow(self, step):
        if not words.applies(step.say, self._facts):
            self._transcript.add("person", f"skips: {step.say}")
            return
        self._transcript.add("person", f"follows: {step.say}")
        self._remember(step.say)
        if step.run.startswith("etcdscope backup restore "):
            await self._restore(step)
            return
        if not step.say.startswith("Do the same for"):
            self._instruction = step.say
        hosts, actions = words.hosts_in(self._site, step.where), words.actions_in(self._instruction)
        if words.BEFORE_EACH_RESTART.search(step.say):
            self._stop_check, step = step, Step(step.say, "")
            if not actions:
                return
        if not (step.run or actions):
            raise Failed(f"The person does not understand this step: {step.say}")
        if step.where and not hosts:
            raise Failed(f"The person cannot tell on which host to run `{step.run}`.")
        task = words.Task(
            self._site,
            step.say,
            hosts or words.hosts_in(self._site, step.say),
            before_restart=self._check_before_restart,
        )
        for action, match in actions:
            self._transcript.add("by hand", match[0])
            await action(task, match)
        if step.run:
            await self._paste_on([one for one in hosts or [None] if one not in task.skipped], step)
        self._stop_check = None

    async def _restore(self, offer):
        """Get the plan, and follow it."""
        if not backups.EXPLAINS_SOURCE.search(offer.say):
            raise Failed(f"The person does not know how to name the backups: {offer.say}")
        command = self._site.backups.filled_in(offer.run)
        plan = await self._run(self._pastes_into, "shell", command)
        if words.Fact.NEW_ADDRESSES in self._facts:
            if not backups.EXPLAINS_ADDRESSES.search(plan.output):
                raise Failed("The person does not know how to give the new addresses.")
            hosts = self._site.hosts.values()
            command += " --initial-cluster " + ",".join(
                f"{h.name}={h.spare_peer_url}" for h in hosts
            )
            plan = await self._run(self._pastes_into, "shell", command)
        self.commands.append(command)
        if plan.code or not (steps := restore_steps(plan.output)):
            raise Failed(f"`{offer.run}` prints no steps: {plan.output[-300:]}")
        for step in steps:
            await self._follow(step)

    async def _paste_on(self, hosts, step):
        for host in hosts:
            if host and "the same AWS_* variables" in self._instruction:
                await self._run(await self._shell_on(host), host.name, self._site.backups.export)
            if host and "restart" in step.run:
                await self._check_before_restart(host)
            await self._paste(await self._filled_in(step, host), host)

    async def _check_before_restart(self, host):
        if check := self._stop_check:
            await self._paste(Step(check.say, check.run.replace("MEMBER", host.name)), None)

    async def _filled_in(self, step, host):
        run = step.run
        if host and self._knows_data_dirs:
            run = run.replace("DATA_DIR", str(host.member.data_dir))
        if host and self._finds_units_by and "UNIT" in run:
            run = run.replace("UNIT", await self._unit_on(host))
        return Step(step.say, run)

    async def _unit_on(self, host):
        listing, port = self._finds_units_by
        shell = await self._shell_on(host)
        for unit in (await self._run(shell, host.name, listing)).output.split():
            if f":{port}" in (await self._run(shell, host.name, f"systemctl cat {unit}")).output:
                return unit
        raise Failed(f"No unit on {host.name} has the port {port}.")

    async def _shell_on(self, host):
        if host.name not in self._logins:
            self._logins[host.name] = await self._site.log_in(host)
        return self._logins[host.name]

    def _remember(self, text):
        self.was_warned_of_loss |= bool(words.WARNS_OF_LOSS.search(text))
        self._knows_data_dirs |= bool(words.EXPLAINS_DATA_DIR.search(text))
        if explained := words.EXPLAINS_UNIT.search(text):
            self._finds_units_by = explained.groups()

    async def _paste(self, step, host):
        if blank := _PLACEHOLDER.search(_QUOTED.sub("", step.run)):
            raise Failed(f"The person does not know what {blank[0]} is in `{step.run}`.")
        if host and host.cut:
            raise Failed(f"The person cannot log in to {host.name}, to run `{step.run}`.")
        shell = await self._shell_on(host) if host else self._pastes_into
        who = host.name if host else "shell"
        self.commands.append(step.run)
        result = await self._run(shell, who, step.run)
        for _ in range(RETRIES if words.ALLOWS_RETRY.search(step.say) else 0):
            if result.code != 0:
                await asyncio.sleep(RETRY_S)
                result = await self._run(shell, who, step.run)
        if result.code != 0:
            last = "".join(result.output.strip().splitlines()[-1:])
            raise Failed(f"`{step.run}` exits with {result.code}: {last}")
        await asyncio.sleep(READING_S)

    async def _run(self, shell, who, command):
        self._transcript.add(who, f"$ {command}")
        result = await shell.run(command)
        self.read += (command, result.output)
        self._transcript.add(who, f"{result.output}[exit code {result.code}]")
        return result
