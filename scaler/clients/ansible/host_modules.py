# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the modules in ``playbooks/library`` with the Python that a host has, from 3.6 on.

Ansible wraps a module in code that needs a newer Python. So an action plugin validates the arguments here, and sends
them with the module's source to the standard input of the host's Python. Nothing is written to its disk or its log.
"""

from __future__ import annotations

import json
import re
import shlex
from functools import cache
from typing import Any

import yaml
from ansible.errors import AnsibleActionFail
from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display

from scaler.clients import host_sources
from scaler.model.inventory import DEFAULT_PYTHON

_DOCUMENTATION = re.compile(r'^DOCUMENTATION = r"""(.*?)"""', re.MULTILINE | re.DOTALL)
_CALL = 'module.main(sys.modules["scaler_module"].Module(json.loads(REQUEST)))\n'
# RHEL 8 always has the second one, and the first only with the package python3.
_ANY_PYTHON = f'"$(command -v {DEFAULT_PYTHON} || command -v /usr/libexec/platform-python || echo python3)"'


@cache
def options(module: str) -> dict[str, dict[str, Any]]:
    """Return the options in the documentation of ``module``."""
    (documentation,) = _DOCUMENTATION.findall(host_sources.sources(module)[module])
    return dict(yaml.safe_load(documentation)["options"])


def request(module: str, args: dict[str, Any], *, check_mode: bool = False, diff: bool = False) -> dict[str, Any]:
    """Return what ``module`` is called with: ``args``, validated and completed by its options."""
    validated = ArgumentSpecValidator(options(module)).validate(args)
    if validated.error_messages:
        raise AnsibleActionFail(f"{module}: {'; '.join(validated.error_messages)}")
    return {"params": validated.validated_parameters, "check_mode": check_mode, "diff": diff}


def program(module: str, called_with: dict[str, Any]) -> str:
    """Return one program, in ASCII, that runs ``module`` with the result of ``request``."""
    loader = host_sources.loader(module, called_with.get("timeout_factor", 1))
    return f"REQUEST = {json.dumps(called_with)!a}\n{loader}{_CALL}"


class HostModule(ActionBase):  # type: ignore[misc]
    """The action plugin that runs ``module``; a subclass overrides ``act`` to do more on the controller."""

    module: str
    _supports_check_mode = True
    _supports_diff = True

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Run the task; Ansible calls this."""
        return {**super().run(tmp, task_vars), **self.act(dict(self._task.args), task_vars or {})}

    def act(self, args: dict[str, Any], variables: dict[str, Any]) -> dict[str, Any]:
        """Run the module on the host, and return its result."""
        called_with = request(self.module, args, check_mode=bool(self._task.check_mode), diff=bool(self._task.diff))
        called_with["timeout_factor"] = float(self._templar.template(variables.get("timeout_factor", 1)))
        given = str(self._templar.template(variables.get("ansible_python_interpreter") or "auto"))
        python = _ANY_PYTHON if given == DEFAULT_PYTHON or given.startswith("auto") else shlex.join(shlex.split(given))
        # Python 3.6 takes the encoding of file names from the locale.
        command = f"{self._compute_environment_string()} LC_ALL=C.UTF-8 {python} -"
        done = self._low_level_execute_command(command, in_data=program(self.module, called_with).encode())
        try:
            result: dict[str, Any] = json.loads([line for line in done["stdout_lines"] if line.startswith("{")][-1])
        except IndexError, ValueError:
            why = done["stderr"].strip() or f"exit status {done['rc']}"
            return {"failed": True, "msg": f"{self.module} did not finish: {why}"}
        for warning in (*result.pop("warnings", ()), *result.get("faults", ())):
            Display().warning(f"{variables.get('inventory_hostname')}: {warning}")
        return result
