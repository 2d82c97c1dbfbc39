"""Decide which units of a bundle are started, reloaded and stopped, and in which order."""

import os
from pathlib import Path
from typing import Any, Callable, Dict, List, NoReturn, Set, Tuple

from scaler_pods import remove_containers, remove_docker_containers

from scaler.host.change import files, written
from scaler.host.change.loaders import load
from scaler.host.change.units import begin_job, reload_or_start, run_job
from scaler.host.common import digest, read_bytes
from scaler.host.programs import run, systemctl
from scaler.host.read.records import written_entries
from scaler.host.read.units import LOADERS
from scaler.host.unit_paths import is_unit_file


class PreviousFiles:
    """The files of reloadable units before a change. A file that fails a reload would also fail the next start."""

    def __init__(self, units: List[Dict[str, Any]], changed: List[Dict[str, Any]], records: str) -> None:
        self._records = records
        self._entries = written_entries(records)
        self._contents: Dict[str, Dict[str, bytes]] = {unit["name"]: {} for unit in units if unit.get("reload")}
        for file in changed:
            for name in self._contents.keys() & set(file["units"]):
                if Path(file["dest"]).is_file():
                    self._contents[name][file["dest"]] = read_bytes(file["dest"])

    def restore_from(self, unit: str) -> None:
        """Restore the files of ``unit`` and of the later units, which the next run would otherwise not reload."""
        names = list(self._contents)
        for name in names[names.index(unit) :]:
            for path, content in self._contents[name].items():
                files.write(os.path.realpath(path), content)
                written.set_entry(path, self._entries.get(path, {"sha256": digest(path)}), self._records)


def unit_states(units: List[Dict[str, Any]]) -> Dict[str, Tuple[bool, bool]]:
    """Return whether each unit is active and whether it is enabled, with one call of systemctl."""
    names = [unit["name"] for unit in units]
    shown = systemctl("show", "--property=ActiveState", "--property=UnitFileState", *names).stdout if names else ""
    blocks = [dict(line.split("=", 1) for line in block.splitlines()) for block in shown.strip().split("\n\n")]
    return {
        name: (block.get("ActiveState") == "active", block.get("UnitFileState") == "enabled")
        for name, block in zip(names, blocks)
    }


def units_differ(units: List[Dict[str, Any]], running: List[Dict[str, Any]]) -> bool:
    """Return, for check mode, whether a unit would be started or enabled."""
    now = unit_states(units)
    started = any(not now[u["name"]][0] for u in running if u.get("state", "started") == "started")
    return started or any(not now[u["name"]][1] for u in running if u.get("enabled", True))


def run_units(
    units: List[Dict[str, Any]],
    running: List[Dict[str, Any]],
    restart: Set[str],
    changed: List[str],
    fail: Callable[..., NoReturn],
    previous: PreviousFiles,
) -> List[str]:
    """Enable and start or restart the ``running`` units in order; return the names of the units that changed."""
    if any(map(is_unit_file, changed)):
        systemctl("daemon-reload")
    acted = []
    now = unit_states(units)
    names = [unit["name"] for unit in running if unit.get("enabled", True)]
    if not all(now[name][1] for name in names):
        done = systemctl("enable", "--no-reload", *names)
        if done.returncode != 0:
            fail(f"units cannot be enabled: {done.stderr.strip()}")
        acted += names
    for unit in running:
        name = unit["name"]
        active = now[name][0]
        if unit.get("state", "started") == "placed" or (active and name not in restart):
            continue
        # Only a restart applies a changed unit file. A unit that is still starting is not interrupted.
        reload = unit.get("reload") and f"/etc/systemd/system/{name}" not in changed
        verb = "start" if name not in restart else "reload" if active and reload else "restart"
        acted.append(name)
        if verb == "reload":
            _reload(name, previous, fail)
            continue
        seconds = float(unit.get("start_seconds", 0))
        why = begin_job(verb, name, seconds) if seconds else run_job(verb, name)
        if why and not unit.get("may_fail"):
            fail(f"{name} does not start: {why}", log=log_of(name))
    return acted


def _reload(unit: str, previous: PreviousFiles, fail: Callable[..., NoReturn]) -> None:
    error = run_job("reload", unit)
    if not error:
        return
    previous.restore_from(unit)
    second_error = reload_or_start(unit)["error"]
    result = f"its previous files fail too: {second_error}" if second_error else "it has its previous files back"
    fail(f"{unit} does not load its files: {error}; {result}")


def stop_units(units: List[Dict[str, Any]], *, pods: bool) -> Set[str]:
    """Stop the units in reverse order; with ``pods``, remove the pods' containers too and return their IDs."""
    names = [unit["name"] for unit in reversed(units)]
    containers = set()
    if not names:
        return containers
    if pods:
        # Docker may require flanneld, and would stop with it.
        runtime = [name for name in names if name.startswith(("containerd", "docker", "flannel"))]
        run_job("stop", *[name for name in names if name not in runtime])
        containers = remove_containers()
        if any(name.startswith("docker") for name in runtime):
            containers |= remove_docker_containers()
    run_job("stop", *names)
    systemctl("disable", "--no-reload", *[unit["name"] for unit in units if not unit["enabled"]])
    return containers


def start_again(units: List[Dict[str, Any]], foreign: List[str]) -> List[str]:
    """Start the ``units`` that ran before the bundle, and restart the running ``foreign`` ones; return what fails."""
    for unit in units:
        if unit["active"]:
            run_job("start", unit["name"])
    errors = {name: run_job("try-restart", name) for name in foreign}
    return [f"{name} does not start without its worker_files: {error}" for name, error in errors.items() if error]


def run_loaders(units: List[Dict[str, Any]], paths: List[str], fail: Callable[..., NoReturn]) -> List[str]:
    """Load the kernel modules and sysctls in the files ``paths``, if ``units`` has their loader; return faults.

    Unchanged files are loaded too, since an earlier run may have ended after it wrote them.
    """
    faults = []
    for unit in units:
        error = load(unit["name"], paths) if unit["name"] in LOADERS else ""
        if not error:
            continue
        message = f"{unit['name']} cannot load the node's settings: {' '.join(error.splitlines())}"
        if not unit.get("may_fail"):
            fail(message)
        faults.append(message)
    return faults


def without_loaders(units: List[Dict[str, Any]]) -> List[Dict[str, Any]]:
    """Return the ``units`` that a bundle starts and stops."""
    return [unit for unit in units if unit["name"] not in LOADERS]


def log_of(unit: str) -> str:
    """Return the end of the unit's log."""
    return run(["journalctl", "-u", unit, "-n", "300", "--no-pager", "-o", "cat"]).stdout
