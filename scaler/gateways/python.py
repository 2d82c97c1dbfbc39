"""Explain why a script did not run on a host, if the reason is the host's Python."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.errors import PreflightError
from scaler.model import systems

if TYPE_CHECKING:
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
