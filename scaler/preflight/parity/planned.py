"""Work out how a new master or etcd member would run, before anything is installed on it."""

from __future__ import annotations

import posixpath
import shlex
from typing import TYPE_CHECKING

from scaler.clients.probes.components import unit_files
from scaler.clients.probes.components.model import Text
from scaler.host.read import parity
from scaler.preflight.parity import setups
from scaler.preflight.parity.setups import ControlPlaneSettings, Invocation, Setup

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence
    from pathlib import Path

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

_UNITS = "/etc/systemd/system"


def planned_command(component: str, files: Mapping[str, bytes], environment: Mapping[str, str]) -> Invocation:
    """Return what the unit of ``component`` among ``files`` starts, if systemd gives all units ``environment``."""
    texts = {path: content.decode(errors="replace") for path, content in files.items()}
    path = f"{_UNITS}/{component}.service"
    drop_ins = sorted(each for each in texts if each.startswith(f"{path}.d/") and each.endswith(".conf"))
    unit = [Text(path=each, text=texts[each]) for each in (path, *drop_ins)]
    start = unit_files.resolve_command(unit, texts)
    program, arguments = unit_files.program(start.words)
    variables = {**environment, **{name: word.text.replace("%%", "%") for name, word in start.environment.items()}}
    argv, command = [program, *(word.text for word in arguments)], "\n".join(each.text for each in unit)
    return Invocation.model_validate(parity.process_of(argv, variables, command, files.get))


def from_roles(
    ssh: Ssh, host: Host, running: Sequence[Setup], *, files: Mapping[str, bytes], sources: Mapping[str, Path]
) -> Setup:
    """Return the components of ``running`` on ``host`` with the ``files`` of scaler's own roles."""
    components = sorted({name for setup in running for name in setup.found.processes})
    present = _present(ssh, host, running)
    processes = {name: planned_command(name, files, present.environment) for name in components}
    described = {**present.files, **_described(files, host)}
    found = present.model_copy(update={"processes": processes, "files": described})
    return Setup(host, found, planned=True, from_variables=True, sources=sources)


def from_copy(
    ssh: Ssh,
    host: Host,
    running: Sequence[Setup],
    source: Host,
    *,
    files: Mapping[str, bytes],
    programs: Iterable[str],
    moved: Callable[[str], str],
) -> Setup:
    """Return the components on ``host`` with ``files``, and the commands and ``programs`` of the running ``source``.

    ``moved`` returns settings of ``source`` with the addresses of ``host``.
    """
    original = next(setup for setup in running if setup.host.name == source.name).found
    processes = {
        name: Invocation(
            argv=tuple(shlex.split(moved(shlex.join(each.argv)))),
            environment={key: moved(f"{key}={value}").partition("=")[2] for key, value in each.environment.items()},
            config=moved(each.config),
        )
        for name, each in original.processes.items()
    }
    present = _present(ssh, host, running)
    copies = {path: original.files[path] for path in programs if path in original.files}
    described = {**present.files, **copies, **_described(files, host)}
    return Setup(host, present.model_copy(update={"processes": processes, "files": described}), planned=True)


def _present(ssh: Ssh, host: Host, running: Iterable[Setup]) -> ControlPlaneSettings:
    """Read the files of the running hosts that ``host`` has already; another tool may have installed them."""
    return setups.read(ssh, host, (), {path for setup in running for path in setup.found.files}).found


def _described(files: Mapping[str, bytes], host: Host) -> dict[str, setups.FileDigests]:
    def listed(directory: str) -> list[str]:
        return sorted(path for path in files if posixpath.dirname(path) == directory)

    found = parity.follow(files, setups.own_words(host), files.get, listed)
    return {path: setups.FileDigests.model_validate(each) for path, each in found.items()}
