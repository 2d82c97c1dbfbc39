"""Load the sysctls and kernel modules of scaler's files; systemd's units also fail for a bad line in any other file."""

import os
import re
from typing import Collection, Dict, List, NamedTuple

from scaler.host.programs import error_of, run, systemctl
from scaler.host.read.boot import configuration, lines
from scaler.host.read.units import SYSCTL_LOADER, properties

# Pods lose their network if one of these is switched off.
_FORWARDING = re.compile(r".*/(ip_forward|forwarding|bridge-nf-call-\w+)")


class _Assignment(NamedTuple):
    path: str
    value: str


def load(unit: str, paths: Collection[str]) -> str:
    """Load those of scaler's ``paths`` that ``unit`` reads at boot; return the error, or an empty string."""
    name = os.path.splitext(unit)[0]
    program = re.search(r"path=(\S+/%s) " % name, properties(unit, "ExecStart").get("ExecStart", ""))
    if not program:
        # The unit is masked, or runs another program.
        return error_of(systemctl("restart", unit))
    command = ["env", "SYSTEMD_LOG_TARGET=console", program.group(1)]
    if unit == SYSCTL_LOADER:
        return _load_sysctls(command, paths)
    # The unit comes first, since it knows whether this host can load modules at all.
    if systemctl("restart", unit).returncode == 0:
        return ""
    return _load_files(command, _own_files("/modules-load.d", paths))


def _load_sysctls(command: List[str], paths: Collection[str]) -> str:
    error = _load_files(command, _own_files("/sysctl.d", paths))
    # A later file wins, as it does at boot.
    prefixes = ["--prefix=" + key for key in _overrides(paths) if not _FORWARDING.fullmatch(key)]
    if prefixes:
        run([*command, *prefixes])
    return error


def _load_files(command: List[str], files: List[str]) -> str:
    # Without arguments, the program would load all files.
    return error_of(run([*command, *files])) if files else ""


def override_warnings(paths: Collection[str]) -> List[str]:
    """Return a warning for each sysctl of scaler's ``paths`` to which a later file gives another value."""
    warnings = []
    for key, later in _overrides(paths).items():
        effect = "pods may lose their network" if _FORWARDING.fullmatch(key) else "scaler's value has no effect"
        setting = "%s sets %s to %s at boot" % (later.path, key.replace("/", "."), later.value)
        warnings.append("%s: %s unless you remove that line" % (setting, effect))
    return warnings


def _own_files(directory: str, paths: Collection[str]) -> List[str]:
    """Return scaler's files in their order at boot; /etc/sysctl.conf and /etc/modules are read through links."""
    return [path for path in configuration(directory) if path in paths or os.path.realpath(path) in paths]


def _overrides(paths: Collection[str]) -> Dict[str, _Assignment]:
    own = _assignments(_own_files("/sysctl.d", paths))
    at_boot = _assignments(configuration("/sysctl.d"))
    return {key: at_boot[key] for key in own if at_boot[key].value != own[key].value}


def _assignments(files: List[str]) -> Dict[str, _Assignment]:
    """Return the last assignment of each sysctl, by its path below /proc/sys."""
    assignments = {}
    for path in files:
        for line in lines(path):
            name, has_value, value = line.partition("=")
            if has_value:
                assignments[sysctl_path(name.strip(" \t-"))] = _Assignment(path, " ".join(value.split()))
    return assignments


def sysctl_path(name: str) -> str:
    """Return the path of a sysctl below /proc/sys."""
    # sysctl.d(5): if the first separator is a dot, dots and slashes are interchanged.
    return name if re.match(r"[^.]*/", name) else name.translate(str.maketrans("./", "/."))
