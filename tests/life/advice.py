"""An operator who knows only what scaler prints after ``next:`` and ``later:``.

Commands are pasted. Of advice in words, the operator understands: wait, repeat the command, add an option, power a host
on, start its services, correct a setting that an error names, revert the edit of a host or list it on standby, and
review a plan. Of several ways the first is taken, and the next one if the same advice is printed again.
"""

from __future__ import annotations

import re
from collections import Counter
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from tests.life.edits import Editor, broken_value_in

if TYPE_CHECKING:
    from collections.abc import Iterator

ROUNDS = 12
# How many refusals in a row are followed before status is asked again.
DEPTH = 3
_COMMAND = re.compile(r"(?<![\w/-])scaler ((?:[^;,()\n]|,(?=\S))*--cluster(?:[^;,()\n]|,(?=\S))*)")
_ONLY_READS = re.compile(r"(status|verify|lint|runs (show|list)|certs list|kubectl .* (get|describe|logs))\b")
_PLACEHOLDER = re.compile(r"\b[A-Z]{3,}\b")
_OPTION = re.compile(r"--(?:allow-pending|allow-even|skip-unhealthy|allow-untested|dead-hosts [a-z0-9,]+)\b")
_POWER_ON = re.compile(r"powered on|\b(start|bring|repair|fix|boot)\b|sshd|is running")
_START = re.compile(r"\bstart (the|them|it)\b|systemctl (status|start|restart|enable --now)|journalctl -u")
_REVERT = re.compile(r"(revert|undo) [^;]*\bedit\b[^;]*|list it under|if it is a master, put it under")
_RUN = re.compile(r"\d{8}-\d{6}-\w{4}")


class Result(NamedTuple):
    """A command line without ``scaler``, and its JSON output, which is empty if it was killed."""

    line: str
    envelope: dict[str, Any]

    @property
    def code(self) -> int | None:
        return self.envelope.get("exit_code")

    @property
    def data(self) -> dict[str, Any]:
        return self.envelope.get("data") or {}

    @property
    def later(self) -> dict[str, str]:
        return self.data.get("later") or {}

    @property
    def error(self) -> dict[str, str]:
        return self.envelope.get("error") or {"message": "", "hint": ""}

    def describe(self) -> list[str]:
        """Return the lines that show how the command ended."""
        lines = []
        if self.code:
            lines += [f"exit {self.code}: {self.error['message']}", f"next: {self.error['hint']}"]
        lines += [f"later: {name}: {advice}" for name, advice in self.later.items()]
        return "\n".join(lines).splitlines()


class Site(Protocol):
    """A cluster, and what an operator can do there."""

    editor: Editor

    def run(self, line: str) -> Result:
        """Run a command of scaler, and confirm its plan."""

    def status(self) -> Result:
        """Run ``scaler status``."""

    def is_off(self, name: str) -> bool:
        """Return whether ``name`` is a host that is off."""

    def bring_back(self, name: str) -> bool:
        """Power a host on, unless it is lost or runs; return whether that was done."""

    def start_services(self, name: str) -> bool:
        """Start the stopped services of a host; return whether there were any."""

    def restart(self, name: str, unit: str) -> None:
        """Restart a unit on a host."""

    def sleep(self, seconds: int) -> None:
        """Wait."""


class Operator:
    def __init__(self, site: Site) -> None:
        self._site = site
        self._tried = Counter[str]()

    def recover(self, *results: Result) -> Result:
        """Follow the advice of ``results``, then that of status until none is left; return the last status."""
        for result in results:
            self._follow(result, DEPTH)
        for _ in range(ROUNDS):
            status = self._site.status()
            if not self._follow_status(status):
                return status
        return self._site.status()

    def _follow_status(self, status: Result) -> bool:
        problems = status.data.get("problems", ())
        powered_on = [self._power_on(problem["message"], problem["next"]) for problem in problems]
        if any(powered_on):
            return True
        # An unfinished run explains other problems, so it comes first.
        problems = sorted(problems, key=lambda problem: "scaler runs resume" not in problem["next"])
        commands: list[str] = []
        for problem in problems:
            commands += self._commands(problem["next"])
        if all(self._tries(command) for command in commands):
            started = [self._start_services(problem["message"], problem["next"]) for problem in problems]
            if any(started):
                return True
        return self._run_one(commands, DEPTH)

    def _follow(self, result: Result, depth: int) -> None:
        for name, advice in result.later.items():
            if "powered on" in advice:
                self._site.bring_back(name)
            for unit in re.findall(r"systemctl restart (\S+\.service)", advice):
                self._site.restart(name, unit)
            for task in re.split(r"; (?!or |otherwise)", advice):
                self._run_one(list(self._commands(task)), depth)
        if result.code:
            self._follow_error(result, depth)

    def _follow_error(self, result: Result, depth: int) -> None:
        message, hint = result.error["message"], result.error["hint"]
        if broken_value_in(message) or "correct the inventory, then" in f"{message} {hint}":
            self._site.editor.correct()
        option = _OPTION.search(_COMMAND.sub("", hint))
        if self._power_on(message, hint) or self._start_services(message, hint) or self._revert(message, hint):
            self._run_one([result.line], depth)
        elif option and option[0] not in result.line and not result.line.startswith("runs"):
            self._run_one([f"{result.line} {option[0]}"], depth)
        elif wait := re.search(r"try again in (\d+) s", hint):
            self._site.sleep(int(wait[1]) + 1)
            self._run_one([result.line], depth)
        elif changing_role := re.search(r"(\w+): left out: it is .* first list it only under 'standby'.*", message):
            self._site.editor.edit(f"{changing_role[1]}=standby")
            self._run_one(list(self._commands(changing_role[0])), depth)
        elif "--allow-outdated" in hint:
            line = result.line if result.line.startswith("apply") else "apply"
            self._run_one([f"{line} --allow-outdated"], depth)
        elif "scaler unlock" in hint:
            self._run_one(list(self._commands(hint))[:1], depth)
            self._run_one([result.line], depth)
        else:
            again = [result.line] if "same command again" in hint else []
            self._run_one([*again, *self._commands(hint)], depth)

    def _run_one(self, commands: list[str], depth: int) -> bool:
        """Run the command that was tried least often, and follow its advice."""
        if not commands or not depth:
            return False
        command = min(commands, key=self._tries)
        self._tried[_RUN.sub("", command)] += 1
        self._follow(self._site.run(command), depth - 1)
        return True

    def _tries(self, command: str) -> int:
        return self._tried[_RUN.sub("", command)]

    def _commands(self, advice: str) -> Iterator[str]:
        """Yield the complete commands in ``advice`` that change something; those for lost hosts only if one is off."""
        for command in _COMMAND.findall(advice):
            if _ONLY_READS.match(command) or _PLACEHOLDER.search(command):
                continue
            if "--dead" not in command or any(map(self._site.is_off, _hosts_in(command))):
                yield command.replace(" --plan", "").strip()

    def _revert(self, message: str, advice: str) -> bool:
        """Give up the edit of a host, once the same error has advised that twice."""
        revert = _REVERT.search(advice)
        if not revert:
            return False
        self._tried[message] += 1
        return self._tried[message] > 1 and self._site.editor.move_back(_hosts_in(revert[0]) or _hosts_in(message))

    def _power_on(self, message: str, advice: str) -> bool:
        hosts = _hosts_in(f"{message} {advice}") if _POWER_ON.search(advice) else []
        return bool([name for name in hosts if self._site.bring_back(name)])

    def _start_services(self, message: str, advice: str) -> bool:
        hosts = _hosts_in(f"{message} {advice}") if _START.search(advice) else []
        return bool([name for name in hosts if self._site.start_services(name)])


def _hosts_in(text: str) -> list[str]:
    return sorted(set(re.findall(r"\b(?:m|e|w|n|lb)\d\b", text)))


def command_line(line: str, cluster: str, output: str = "json") -> list[str]:
    """Return the arguments for ``line``, with the cluster, the confirmation and the format of the output."""
    argv = line.split()
    if argv[0] == "kubectl":
        return argv
    if "--cluster" not in argv:
        argv += ["--cluster", cluster]
    if not line.startswith(("status", "snapshot", "unlock", "runs list", "certs approve")):
        argv.append("--yes")
    return [*argv, "--output", output]
