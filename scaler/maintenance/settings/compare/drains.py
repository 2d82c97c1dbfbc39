"""Decide whether a node is drained for its new settings. Pods survive a restart of the kubelet or of containerd."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.drain.forecast import readmission
from scaler.maintenance.settings.compare.facts import CNI_CONFIGURATION
from scaler.maintenance.settings.compare.lines import have_same_effect
from scaler.maintenance.settings.compare.values import EffectiveValues
from scaler.model import reservations
from scaler.model.resources import ONE, Resources, amount

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.maintenance.settings.compare.files import HostFiles
    from scaler.model.pods import Pod
    from scaler.model.state import Node

PROXY_MODE = ("--proxy-mode", "mode")
# Settings that pods get only when they start: the service, the flag and the field, and the default.
_AT_POD_START = (
    ("kubelet", ("--topology-manager-policy", "topologyManagerPolicy"), "none"),
    ("kubelet", ("--topology-manager-scope", "topologyManagerScope"), "container"),
    ("kubelet", ("podLogsDir",), "/var/log/pods"),
    ("containerd", ("containerd.default_runtime_name",), "runc"),
    ("kube-proxy", PROXY_MODE, "iptables"),
)
_RUNTIME_FIELD = re.compile(r"containerd\.runtimes\.(.+)\.runtime_type")
_UNSAFE_SYSCTLS = ("--allowed-unsafe-sysctls", "allowedUnsafeSysctls")
_RESERVED_CPUS = ("--reserved-cpus", "reservedSystemCPUs")
_DEFAULT_EVICTION = {"memory.available": "100Mi", "nodefs.available": "10%"}
_EVICTED_RESOURCES = {"memory.available": "memory", "nodefs.available": "ephemeral-storage"}


class DrainCheck:
    """Compare the new settings of a node with those in ``old_texts``, with which its pods may have started."""

    def __init__(self, files: HostFiles, old_texts: Mapping[str, str], node: Node | None) -> None:
        self._old: dict[str, EffectiveValues] = {}
        self._new: dict[str, EffectiveValues] = {}
        for service in ("kubelet", "containerd", "kube-proxy"):
            self._old[service] = EffectiveValues.of_unit(files.installed.unit(service, old_texts))
            self._new[service] = EffectiveValues.of_unit(files.installed.unit(service, files.new_texts))
        self._capacity = Resources.from_quantities(node.status.allocatable | node.status.capacity if node else {})
        networks = (texts.get(CNI_CONFIGURATION, "") for texts in (old_texts, files.new_texts))
        self._has_same_network = have_same_effect(CNI_CONFIGURATION, *networks)

    def stale_state_files(self) -> list[str]:
        """Return the checkpoints with which the kubelet would refuse to start."""
        old = self._old["kubelet"]
        new = self._new["kubelet"]
        directory = new.first("--root-dir", default="/var/lib/kubelet")
        managers = {"cpu_manager_state": _cpu_manager, "memory_manager_state": _memory_manager}
        return [f"{directory}/{name}" for name, settings_of in managers.items() if settings_of(old) != settings_of(new)]

    def reason(self) -> str:
        """Return why the node is drained, whichever pods it has; empty if there is no such reason."""
        if self.stale_state_files():
            return "the kubelet's CPU or memory manager changes"
        for service, names, default in _AT_POD_START:
            if self._old[service].first(*names, default=default) != self._new[service].first(*names, default=default):
                return f"{names[-1]} of {service} changes"
        for name, value in self._old["containerd"].items():
            runtime = _RUNTIME_FIELD.fullmatch(name)
            if runtime and self._new["containerd"].get(name) != value:
                return f"containerd's runtime {runtime[1]} changes"
        allowed = self._new["kubelet"].first(*_UNSAFE_SYSCTLS).split(",")
        if set(self._old["kubelet"].first(*_UNSAFE_SYSCTLS).split(",")) - {"", *allowed}:
            return "the kubelet allows fewer sysctls"
        return "" if self._has_same_network else "the configuration of the pod network changes"

    def lowered(self) -> dict[str, int]:
        """Return the new allocatable amount of each resource that the node has less of."""
        before = _allocatable(self._old["kubelet"], self._capacity)
        after = _allocatable(self._new["kubelet"], self._capacity)
        return {name: max(0, value) for name, value in after.items() if value < before[name]}


def rejection_reason(allocatable: Mapping[str, int], pods: Iterable[Pod]) -> str:
    """Return why a restarted kubelet, which admits all ``pods`` again, would reject some; empty if they fit."""
    exceeded = readmission.exceeded_resources(allocatable, pods)
    return f"its pods exceed the new allocatable {' and '.join(exceeded)}" if exceeded else ""


def _cpu_manager(kubelet: EffectiveValues) -> object:
    policy = kubelet.first("--cpu-manager-policy", "cpuManagerPolicy", default="none")
    if policy == "none":
        return None
    options = kubelet.entries("--cpu-manager-policy-options", "cpuManagerPolicyOptions")
    return policy, options, kubelet.first(*_RESERVED_CPUS), _reserved(kubelet)["cpu"]


def _memory_manager(kubelet: EffectiveValues) -> object:
    policy = kubelet.first("--memory-manager-policy", "memoryManagerPolicy", default="None")
    return None if policy == "None" else (policy, kubelet.first("--reserved-memory", "reservedMemory"))


def _reserved(kubelet: EffectiveValues) -> Resources:
    reserved = Resources.from_quantities(kubelet.entries("--system-reserved", "systemReserved"))
    reserved.add(Resources.from_quantities(kubelet.entries("--kube-reserved", "kubeReserved")))
    # A list like 0-1,4 replaces both reservations.
    if cpu_ranges := re.findall(r"([0-9]+)(?:-([0-9]+))?", kubelet.first(*_RESERVED_CPUS)):
        reserved["cpu"] = ONE * sum(int(last or first) - int(first) + 1 for first, last in cpu_ranges)
    return reserved


def _allocatable(kubelet: EffectiveValues, capacity: Resources) -> Resources:
    allocatable = Resources(capacity)
    allocatable.add(_reserved(kubelet), -1)
    thresholds = kubelet.entries("--eviction-hard", "evictionHard") or _DEFAULT_EVICTION
    for signal, resource in _EVICTED_RESOURCES.items():
        allocatable[resource] -= reservations.threshold(thresholds.get(signal, "0"), capacity[resource])
    allocatable["pods"] = amount(kubelet.first("--max-pods", "maxPods", default="110"))
    if per_core := amount(kubelet.first("--pods-per-core", "podsPerCore")):
        allocatable["pods"] = min(allocatable["pods"], per_core * capacity["cpu"] // ONE)
    return allocatable
