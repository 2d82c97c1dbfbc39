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

from scaler import assets
from scaler.model.inventory import DEFAULT_PYTHON

_DOCUMENTATION = re.compile(r'^DOCUMENTATION = r"""(.*?)"""', re.MULTILINE | re.DOTALL)
_IMPORT = re.compile(r"^(?:from|import) (scaler_\w+)", re.MULTILINE)
# Any Python reads this as far as the check of its version.
_PROGRAM = """\
import sys
sys.path[:] = [path for path in sys.path if path]  # without the login's directory
import json, types
if sys.version_info < (3, 6):
    sys.exit("%s is Python %d.%d, and scaler needs 3.6 or newer" % ((sys.executable,) + sys.version_info[:2]))
sources, request = json.loads({data})
for name, source in sources:
    module = sys.modules[name] = types.ModuleType(name)
    exec(compile(source, name + ".py", "exec"), module.__dict__)
sys.modules["scaler_module"].TIMEOUT_FACTOR = request.get("timeout_factor", 1)
module.main(sys.modules["scaler_module"].Module(request))
"""
# RHEL 8 always has the second one, and the first only with the package python3.
_ANY_PYTHON = f'"$(command -v {DEFAULT_PYTHON} || command -v /usr/libexec/platform-python || echo python3)"'


@cache
def options(module: str) -> dict[str, dict[str, Any]]:
    """Return the options in the documentation of ``module``."""
    (documentation,) = _DOCUMENTATION.findall(_sources("library", module)[module])
    return dict(yaml.safe_load(documentation)["options"])


def request(module: str, args: dict[str, Any], *, check_mode: bool = False, diff: bool = False) -> dict[str, Any]:
    """Return what ``module`` is called with: ``args``, validated and completed by its options."""
    validated = ArgumentSpecValidator(options(module)).validate(args)
    if validated.error_messages:
        raise AnsibleActionFail(f"{module}: {'; '.join(validated.error_messages)}")
    return {"params": validated.validated_parameters, "check_mode": check_mode, "diff": diff}


def program(module: str, called_with: dict[str, Any]) -> str:
    """Return one program, in ASCII, that runs ``module`` with the result of ``request``."""
    return _PROGRAM.format(data=ascii(json.dumps([list(_sources("library", module).items()), called_with])))


@cache
def _sources(directory: str, module: str) -> dict[str, str]:
    """Return the sources of ``module`` and of the module_utils that it needs, by name, each after its imports."""
    source = (assets.PLAYBOOKS / directory / f"{module}.py").read_text(encoding="utf-8")
    return {
        **{name: text for each in _IMPORT.findall(source) for name, text in _sources("module_utils", each).items()},
        module: source,
    }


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
        except (IndexError, ValueError):
            why = done["stderr"].strip() or f"exit status {done['rc']}"
            return {"failed": True, "msg": f"{self.module} did not finish: {why}"}
        for warning in result.pop("warnings", ()):
            Display().warning(str(warning))
        return result
