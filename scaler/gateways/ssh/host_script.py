"""Run a script on a host, with the host's own Python, and read its output."""

from __future__ import annotations

import re
from importlib.resources import files
from typing import TYPE_CHECKING, TypeVar

from pydantic import ValidationError

from scaler.errors import PreflightError, ScalerError
from scaler.model import systems
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host


def must_be_usable(ssh: Ssh, host: Host, failed: str = "scripts cannot run") -> None:
    """Raise PreflightError if the interpreter of ``host`` is missing or too old; the hint names the package."""
    result = ssh.run(host, [host.connection.python, "--version"], timeout=20)
    # Python 2 prints its version to standard error.
    version = re.search(r"Python (\d+\.\d+\S*)", result.out + result.err) if result.status == 0 else None
    if version and not systems.is_old_python(version[1]):
        return
    release = ssh.run(host, ["cat", "/etc/os-release"], timeout=20).out
    names = dict(re.findall(r"""(?m)^(ID|VERSION_ID)=["']?([^"'\s]*)""", release))
    found = f"it is Python {version[1]}" if version else " ".join(result.err.split())[-200:] or "it prints no version"
    raise PreflightError(
        f"{host.name}: {failed} with {host.connection.python}: {found}; Python {systems.PYTHON} or newer is needed",
        hint=systems.python_remedy(names.get("ID", ""), names.get("VERSION_ID", "")),
    )


T = TypeVar("T", bound=Value)
# The exit status of a shell for a program that does not exist.
_NOT_FOUND = 127


def script(name: str) -> str:
    """Return the text of the script ``name`` in ``scaler/facts/scripts``."""
    return files("scaler").joinpath("facts", "scripts", f"{name}.py").read_text(encoding="utf-8")


def output_of(
    ssh: Ssh,
    host: Host,
    words: Sequence[str],
    model: type[T],
    *,
    failed: str,
    nonsense: str,
    stdin: str = "",
    timeout: float = 60,
) -> T:
    """Run the host's Python with ``words`` and return its output.

    Raises ScalerError: ``failed`` if it does not run, ``nonsense`` if its output is not what was expected.
    """
    result = ssh.run(host, [host.connection.python, *words], stdin=stdin, timeout=timeout)
    if result.status != 0:
        why = (result.err.strip().splitlines() or ["no output"])[-1]
        hint = "install the package python3 there, or set ansible_python_interpreter"
        raise ScalerError(f"{host.name}: {failed}: {why}", hint=hint if result.status == _NOT_FOUND else "")
    try:
        return model.model_validate_json(result.out)
    except ValidationError as e:
        raise ScalerError(f"{host.name}: {nonsense}: {e.errors(include_url=False)[0]['msg']}") from e
