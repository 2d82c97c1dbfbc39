"""Find the flags and feature gates that the new binaries of Kubernetes refuse, by running them on this machine.

The tables of ``scaler lint`` have only the common ones. With --help or --version, a binary starts no server.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.clients.local import process
from scaler.errors import ScalerError
from scaler.install import component_files
from scaler.lint.rules.values import feature_gates

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.local.process import Completed
    from scaler.clients.local.store import Binary, Store
    from scaler.clients.probes.components.model import Component
    from scaler.model.inventory import Settings

# These check their gates only when they start. The API server knows all of their gates.
_GATES_CHECKED_BY = {"kubelet": "kube-apiserver", "kube-proxy": "kube-apiserver"}


class NewBinaries:
    """Run the verified binaries of ``store``, each command line once. One that cannot run here refuses nothing."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._results: dict[tuple[Binary, tuple[str, ...]], Completed | None] = {}

    def refusals(self, component: Component, settings: Settings) -> list[str]:
        """Return why ``component`` would not start in the version and the architecture of ``settings``."""
        return [*self._unknown_flags(component, settings), *self._refused_gates(component, settings)]

    def _unknown_flags(self, component: Component, settings: Settings) -> Iterator[str]:
        (binary,) = _binaries_named(component.name, settings)
        usage = self._run(binary, "--help")
        if usage is None or usage.status:
            return
        listed = re.findall(r"(?m)^ {2,6}(?:-\w, )?--([\w-]+)", usage.out)
        for flag in component.flags:
            if flag.source != "flag" or flag.name in listed:
                continue
            # The help hides some deprecated flags. The value is left out, since it may be a secret.
            result = self._run(binary, "--help", f"--{flag.name}=")
            if result and "unknown flag" in result.err:
                yield f"{flag.place}: {component.name} {binary.version} has no flag {flag.display_name}"

    def _refused_gates(self, component: Component, settings: Settings) -> Iterator[str]:
        """Try all gates together, since one may need another. The help lacks those that are generally available."""
        gates = [(name, value, place) for name, value, place in feature_gates(component) if name]
        if not gates:
            return
        (binary,) = _binaries_named(_GATES_CHECKED_BY.get(component.name, component.name), settings)
        options = ["--version"]
        if emulated := component.flag("emulated-version"):
            options.append(f"--emulated-version={emulated.value}")
        without_gates = self._run(binary, *options)
        if without_gates is None or without_gates.status:
            return
        # Flags come first in the list, and take precedence.
        values = {name: value for name, value, _ in reversed(gates)}
        option = "--feature-gates=" + ",".join(f"{name}={value}" for name, value in values.items())
        result = self._run(binary, *options, option)
        if result and result.status > 0:
            _, _, place = gates[0]
            yield f"{place}: {component.name} {binary.version} refuses its feature gates: {_reason(result.err)}"

    def _run(self, binary: Binary, *options: str) -> Completed | None:
        key = (binary, options)
        if key not in self._results:
            try:
                self._results[key] = process.run([str(self._store.path(binary)), *options], check=False)
            except ScalerError:
                self._results[key] = None
        return self._results[key]


def _binaries_named(name: str, settings: Settings) -> list[Binary]:
    return [binary for binary in component_files.binaries(settings, [name]) if binary.name == name]


def _reason(stderr: str) -> str:
    """Return the error without the prefix of its log line, and without the usage."""
    found = re.search(r'(?m)err="(.*)"$|^Error: (.*)', stderr)
    if found is None:
        return stderr.strip().rpartition("\n")[2]
    return found[1] or found[2]
