"""Run scaler's playbooks with ansible-runner: one run for all hosts, with a fork and a result for each host.

Each run has its own inventory with only the hosts of the run, written from the validated model. So its cost does not
grow with the cluster, and Ansible never takes an operator's value for a template (all values are ``!unsafe``). Secrets
are files in a private directory that is removed after the run, never variables.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import sys
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from ruamel.yaml import YAML
from ruamel.yaml.comments import TaggedScalar
from ruamel.yaml.scalarstring import DoubleQuotedScalarString

from scaler import assets
from scaler.clients.ansible import orphans
from scaler.clients.ansible.launcher import Launcher
from scaler.clients.local.process import LOCALE
from scaler.clients.ssh import openssh
from scaler.clients.ssh.hops import with_real_login
from scaler.clients.ssh.typed_passwords import TYPED
from scaler.clients.timeouts import factor, scaled_int
from scaler.errors import ScalerError
from scaler.model.logs import cause

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from scaler.model.inventory import Host

# With a tag Ansible would read these as none, booleans, dates or numbers in spite of quotes. None can be a template.
_OTHER_TYPE = re.compile(
    r"(?i)(|[~=!&*]|<<|null|yes|no|on|off|true|false|[-+]?\.(inf|nan)|[-+.]?\d[\w:+ -]*(\.[\w:+ -]*)?)\n?"
)
# OpenSSH and Ansible report their timeouts only as text.
_TIMED_OUT = re.compile(r"(via|over) ssh: .*(timed out|not responding)|Timeout \(\d+s\) waiting", re.DOTALL)

# What Ansible, Python and OpenSSH need of scaler's environment. The rest may be secrets, like the keys of a cloud.
_INHERITED = re.compile(
    r"HOME|USER|LOGNAME|SHELL|TZ|LANG|LC_\w+|XDG_\w+|LD_LIBRARY_PATH|PYTHON\w+|OPENSSL_\w+|SSH_AUTH_SOCK"
    r"|KRB5CCNAME|KRB5_CONFIG|OBJC_DISABLE_INITIALIZE_FORK_SAFETY|SCALER_\w+_DIR|RUNNER_(OMIT|ONLY_FAILED)_EVENTS"
    # In the container image, ssh finds its user by these.
    r"|LD_PRELOAD|NSS_WRAPPER_\w+"
    r"|ANSIBLE_(?!\w*(PASS|TOKEN|SECRET))\w+"
)


class Lost(str):
    """The reason why it is unknown what was done on a host: it was unreachable, or its result was lost."""

    __slots__ = ()


UNREACHABLE = "the host was lost"
NO_RESULT = Lost("Ansible has no result for this host")


@dataclass(frozen=True)
class HostRun:
    """The result of a playbook on one host: the results of its tasks by name, and the reason if it failed."""

    changed: bool = False
    failure: str = ""
    results: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)

    @property
    def lost(self) -> bool:
        """Return whether the host or its result was lost: it is unknown what was done there."""
        return is_lost(self.failure)


def is_lost(failure: str) -> bool:
    """Return whether ``failure`` means that the host was unreachable or its result was lost."""
    return isinstance(failure, Lost)


class Playbooks(Protocol):
    """The interface to Ansible for steps."""

    def run(
        self,
        playbook: str,
        hosts: Iterable[Host],
        variables: Mapping[str, Any],
        *,
        group: str,
        host_variables: Mapping[str, Mapping[str, Any]] | None = None,
        progress: Callable[[str], None] | None = None,
        check: bool = False,
    ) -> dict[str, HostRun]:
        """Run ``playbook`` on ``hosts`` as members of ``group``; return each host's result."""


class RunnerPlaybooks:
    """Run playbooks, also from several threads, below the directory ``private``, which only this user can read."""

    def __init__(self, known_hosts: Path, private: Path) -> None:
        self._known_hosts, self._private = known_hosts, private
        # SSH's control sockets. All runs share them.
        self._control = private / "cp"
        self._launcher = Launcher(self._environment(), private)

    def start(self) -> None:
        """Load Ansible in the background, so that the first playbook does not wait for that."""
        self._launcher.start()

    def close(self) -> None:
        """End Ansible, with the playbooks that still run, and its connections."""
        self._launcher.close()
        openssh.disconnect(self._control)

    def run(
        self,
        playbook: str,
        hosts: Iterable[Host],
        variables: Mapping[str, Any],
        *,
        group: str,
        host_variables: Mapping[str, Mapping[str, Any]] | None = None,
        progress: Callable[[str], None] | None = None,
        check: bool = False,
    ) -> dict[str, HostRun]:
        """Run ``playbook`` on ``hosts`` as members of ``group``; return each host's result.

        With ``check``, Ansible runs in check mode. Raises ScalerError if Ansible itself did not run: an internal error,
        not a failure of a host.
        """
        import ansible_runner  # noqa: PLC0415 - only commands that change something need it

        hosts, variables = list(hosts), {**variables, "timeout_factor": factor()}
        logins = openssh.prepare(hosts, self._known_hosts, self._control, {orphans.VARIABLE: orphans.mark()})
        own = {name: {**login, **(host_variables or {}).get(name, {})} for name, login in logins.variables.items()}
        private = Path(tempfile.mkdtemp(prefix=f"{Path(playbook).stem}-", dir=self._private))
        try:
            inventory = private / "inventory.yml"
            with inventory.open("w", encoding="utf-8") as file:
                _yaml().dump(_inventory(group, hosts, variables, own), file)
            seen = _Results(progress)
            arguments = [*(["--check"] if check else []), str(assets.PLAYBOOKS / playbook)]
            binary, *command = self._launcher.command(arguments)
            environment = self._environment()
            done = ansible_runner.interface.init_runner(
                private_data_dir=str(private),
                ident=Path(playbook).stem,
                binary=binary,
                cmdline=shlex.join(command),
                inventory=str(inventory),
                forks=logins.forks,
                envvars=environment,
                suppress_env_files=True,
                quiet=True,
                event_handler=seen.on_event,
                cancel_callback=lambda: False,
            )
            # ansible-runner adds all variables of this process, and writes them to a file.
            inherited = {name for name, value in os.environ.items() if done.config.env.get(name) == value}
            for name in inherited - environment.keys():
                del done.config.env[name]
            done.run()
            with done.stdout as stdout:
                output = Path(stdout.name).read_text(encoding="utf-8", errors="replace")
        finally:
            shutil.rmtree(private, ignore_errors=True)
        results = {host.name: seen.result_for(host.name) for host in hosts}
        silent = not seen.heard or (done.rc != 0 and not any(result.failure for result in results.values()))
        if silent:
            raise ScalerError(f"playbook {playbook} did not run:\n" + "\n".join(output.splitlines()[-15:]))
        return results

    def _environment(self) -> dict[str, str]:
        python_path = [str(assets.PLAYBOOKS.parent), os.environ.get("PYTHONPATH", "")]
        return {
            # For sudo. The operator's own value replaces it.
            "ANSIBLE_TIMEOUT": str(scaled_int(10)),
            **{name: value for name, value in os.environ.items() if _INHERITED.fullmatch(name)},
            **LOCALE,
            orphans.VARIABLE: orphans.mark(),
            # Use the Ansible of scaler's own Python environment, not another one in PATH.
            "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
            "PYTHONPATH": os.pathsep.join(p for p in python_path if p),
            "ANSIBLE_CONFIG": str(assets.PLAYBOOKS / "ansible.cfg"),
            "ANSIBLE_INVENTORY_ENABLED": "yaml",
            "ANSIBLE_NOCOLOR": "1",
            # Ansible needs a writable directory.
            "ANSIBLE_LOCAL_TEMP": str(self._private),
            # A fork, or a playbook that is killed, does not remove its temporary files.
            "TMPDIR": str(self._private),
            "ANSIBLE_SSH_CONTROL_PATH_DIR": str(self._control),
        }


class _Results:
    """Collects each host's outcome from the runner's events."""

    def __init__(self, progress: Callable[[str], None] | None) -> None:
        self._progress = progress
        self._results: dict[str, dict[str, Mapping[str, Any]]] = {}
        self._changed: set[str] = set()
        self._failures: dict[str, str] = {}
        self._succeeded: set[str] = set()

    def on_event(self, event: Mapping[str, Any]) -> bool:
        data = event.get("event_data", {})
        host, kind = data.get("host"), event["event"]
        if kind == "playbook_on_stats":
            self._succeeded = set(data.get("ok") or {}) - {*(data.get("failures") or {}), *(data.get("dark") or {})}
        if not host or not kind.startswith("runner_on_"):
            return False
        result = data.get("res") or {}
        task = str(data.get("task"))
        if kind == "runner_on_ok":
            self._results.setdefault(host, {})[task] = result
            if result.get("changed"):
                self._changed.add(host)
            if self._progress:
                self._progress(f"{host}: {task}")
        elif kind in {"runner_on_failed", "runner_on_unreachable"} and not data.get("ignore_errors"):
            why = f"{task}: {_message(result)}"
            if _TIMED_OUT.search(why):
                why += f"; {openssh.describe_timeouts()}"
            self._failures[host] = Lost(f"{UNREACHABLE}: {why}") if kind == "runner_on_unreachable" else why
        return False

    @property
    def heard(self) -> bool:
        """Return whether any host has a result."""
        return bool(self._results or self._failures)

    def result_for(self, host: str) -> HostRun:
        # ansible-runner can lose events (runner#1330), also that of a failure. So only the stats at the end confirm
        # that a host has succeeded.
        if host not in self._failures and not (host in self._results and host in self._succeeded):
            return HostRun(host in self._changed, NO_RESULT, self._results.get(host, {}))
        return HostRun(host in self._changed, self._failures.get(host, ""), self._results.get(host, {}))


def _message(result: Mapping[str, Any]) -> str:
    if failed := [item for item in result.get("results", ()) if item.get("failed") or item.get("unreachable")]:
        return _message(failed[0])
    parts = [*(result.get(key) for key in ("msg", "stderr", "module_stderr")), cause(result.get("log") or "")]
    return "\n".join(str(part).strip() for part in parts if part) or json.dumps(result)[:500]


def _yaml() -> YAML:
    yaml = YAML()
    yaml.width = 10_000
    return yaml


def _inventory(
    group: str,
    hosts: Iterable[Host],
    variables: Mapping[str, Any],
    host_variables: Mapping[str, Mapping[str, Any]],
) -> dict[str, Any]:
    return {
        "all": {
            "vars": _unsafe(dict(variables)),
            "children": {
                group: {
                    "hosts": {
                        host.name: _unsafe({**_of_host(host), **host_variables.get(host.name, {})}) for host in hosts
                    }
                }
            },
        }
    }


def _of_host(host: Host) -> dict[str, Any]:
    connection = TYPED.completed(with_real_login(host).connection)
    facts: dict[str, Any] = {
        "node_ip": host.address,
        "ansible_host": connection.address,
        "ansible_user": connection.user,
        "ansible_port": connection.port,
        "ansible_python_interpreter": connection.python,
        "ansible_become": connection.needs_sudo,
    }
    if connection.key:
        facts["ansible_ssh_private_key_file"] = str(connection.key)
    if connection.password:
        facts["ansible_password"] = connection.password.get_secret_value()
    if connection.sudo_exe:
        facts["ansible_become_exe"] = connection.sudo_exe
    if connection.sudo_password:
        facts["ansible_become_password"] = connection.sudo_password.get_secret_value()
    return facts


def _unsafe(value: Any) -> Any:  # noqa: ANN401 - any JSON value
    """Mark every string in ``value`` as data, so that Ansible never takes it for a template."""
    if isinstance(value, dict):
        return {key: _unsafe(inner) for key, inner in value.items()}
    if isinstance(value, list | tuple):
        return [_unsafe(inner) for inner in value]
    if isinstance(value, str) and _OTHER_TYPE.fullmatch(value):
        return DoubleQuotedScalarString(value)
    if isinstance(value, str | Path):
        return TaggedScalar(str(value), style='"', tag="!unsafe")
    return value
