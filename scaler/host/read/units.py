"""Read the state of systemd units."""

import contextlib
import time
from typing import Dict, List

from scaler.host.programs import systemctl

SYSCTL_LOADER = "systemd-sysctl.service"
# The state of these units says nothing about scaler's files: they load those of the whole host.
LOADERS = ("systemd-modules-load.service", SYSCTL_LOADER)


def properties(unit: str, *names: str) -> Dict[str, str]:
    """Return the properties called ``names``, as far as systemd reports them."""
    lines = systemctl("show", "--property=" + ",".join(names), unit).stdout.splitlines()
    return dict(line.split("=", 1) for line in lines if "=" in line)


def main_pid(unit: str) -> int:
    """Return the main process of ``unit``; 0 if it has none."""
    return int(properties(unit, "MainPID").get("MainPID") or 0)


def load_state(unit: str) -> str:
    return properties(unit, "LoadState").get("LoadState", "")


def is_active(unit: str) -> bool:
    return systemctl("is-active", "--quiet", unit).returncode == 0


def is_enabled(unit: str) -> bool:
    return systemctl("is-enabled", "--quiet", unit).returncode == 0


def read_active(units: List[str]) -> Dict[str, List[str]]:
    """Return the ``units`` that run or are enabled."""
    return {"units": [unit for unit in units if is_active(unit) or is_enabled(unit)]}


def read_restarted(unit: str, seconds: float) -> Dict[str, bool]:
    """Return whether systemd has restarted ``unit`` within the last ``seconds``."""
    state = properties(unit, "NRestarts", "ExecMainStartTimestampMonotonic")
    # systemd's counter never goes down, so the age of the process decides.
    age = time.monotonic() - int(state["ExecMainStartTimestampMonotonic"]) / 1e6
    return {"restarted": int(state.get("NRestarts") or 0) > 0 and age < seconds}


def read_states(units: List[str]) -> Dict[str, object]:
    """Return for each unit whether it is ``up``, its main process, and how often systemd has restarted it."""
    states = {}
    for unit in units:
        state = properties(unit, "ActiveState", "Type", "MainPID", "NRestarts")
        has_completed = state.get("Type") == "oneshot" and state.get("ActiveState") == "inactive"
        states[unit] = {
            "up": state.get("ActiveState") == "active" or has_completed or unit in LOADERS,
            "pid": int(state.get("MainPID") or 0),
            "restarts": int(state.get("NRestarts") or 0),
        }
    return {"states": states}


def read_stored(unit: str) -> Dict[str, int]:
    """Return how many bytes the main process of ``unit`` has sent to storage (proc(5)); 0 if it does not run."""
    with contextlib.suppress(OSError), open("/proc/%d/io" % main_pid(unit)) as file:
        for line in file:
            if line.startswith("write_bytes:"):
                return {"size_bytes": int(line.split()[1])}
    return {"size_bytes": 0}
