"""Machines of a fake control plane that reboot."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from scaler.clients.ssh import SshResult
from scaler.errors import UnreachableError
from scaler.host.change import power
from tests.fakes.control_plane import APISERVER, ETCD
from tests.fakes.ssh import request_of, returned

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.model.inventory import Host
    from tests.fakes.control_plane import FakeControlPlane

BOOT_SECONDS = 90
# The Node stays Ready for this long after its host has booted, before its kubelet reports.
KUBELET_SECONDS = 5
# After this time, a timer starts a member that was stopped for a reboot.
TIMER_SECONDS = 60


@dataclass
class FakeReboots:
    """Lets the hosts of ``plane`` reboot.

    ``log`` has the hosts in the order of their reboots, ``harm`` what a reboot did to the cluster. Hosts in ``stuck``
    do not boot, those in ``sick`` boot and are not Ready. ``facts`` are added to what a host reports about its boot.
    ``heard`` is called with ``VERB HOST`` before a command and after a reboot request.
    """

    plane: FakeControlPlane
    log: list[str] = field(default_factory=list)
    harm: list[str] = field(default_factory=list)
    commands: list[tuple[str, str]] = field(default_factory=list)
    most_down: int = 0
    stuck: set[str] = field(default_factory=set)
    sick: set[str] = field(default_factory=set)
    off: set[str] = field(default_factory=set)
    facts: dict[str, dict[str, Any]] = field(default_factory=dict)
    results: dict[str, SshResult] = field(default_factory=dict)
    heard: Callable[[str], None] = lambda _: None
    _down: dict[str, tuple[float, set[str]]] = field(default_factory=dict)
    _stopped_members: dict[str, float] = field(default_factory=dict)
    _held_until: dict[str, float] = field(default_factory=dict)
    _reports_at: dict[str, float] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.kube, self.clock = self.plane.fakes.kube, self.plane.fakes.clock
        self.plane.fakes.ssh.programs.insert(0, self._answer)
        self.kube.before_get.append(self._pass_time)
        for name, node in self.kube.of("Node").items():
            node["status"]["nodeInfo"]["bootID"] = self.boot_id(name)

    def boot_id(self, name: str) -> str:
        return f"{name}-boot-{self.log.count(name)}"

    def cordoned(self) -> set[str]:
        return {name for name, node in self.kube.of("Node").items() if node["spec"].get("unschedulable")}

    def set_ready(self, name: str, status: str) -> None:
        condition = {"type": "Ready", "status": status, "message": "PLEG is down"}
        self.kube.of("Node")[name]["status"]["conditions"] = [
            {**condition, "lastTransitionTime": self.clock.now().isoformat()}
        ]

    def reboot(self, name: str) -> None:
        machine, etcd = self.plane.machines[name], self.plane.etcd
        moving = [pod for pod in self.kube.of("Pod").values() if pod["spec"].get("nodeName") == name]
        state = etcd.inspect()
        harms = {
            "had pods": any(pod["metadata"]["ownerReferences"][0]["kind"] != "DaemonSet" for pod in moving),
            "led etcd": state.leader is not None and state.leader.name == name,
            "held the VIP": bool(self.plane.settings.vip) and self.plane.holder == name,
        }
        self.harm += [f"{name} {harm}" for harm, done in harms.items() if done]
        self.log.append(name)
        self._held_until.pop(name, None)
        enabled = machine.units | ({ETCD} if name in self._stopped_members else set())
        self._stopped_members.pop(name, None)
        self._down[name] = self.clock.monotonic() + BOOT_SECONDS, enabled
        self.most_down = max(self.most_down, len(self._down))
        for unit in machine.units & {APISERVER, ETCD}:
            self.plane._stop(machine, unit)

    def _stop_member(self, name: str) -> None:
        leader = self.plane.etcd.inspect().leader
        if leader is not None and leader.name == name:
            self.harm.append(f"{name} led etcd")
        if ETCD in self.plane.machines[name].units:
            self._stopped_members[name] = self.clock.monotonic() + TIMER_SECONDS

    def start_stopped_member(self, name: str) -> None:
        """Start etcd, if it was stopped for a reboot."""
        if self._stopped_members.pop(name, None) is not None:
            machine = self.plane.machines[name]
            machine.units.add(ETCD)
            self.plane.etcd.start(name, machine.host.address)

    def _fire_timers(self) -> None:
        for name, at in list(self._stopped_members.items()):
            if self.clock.monotonic() >= at:
                self.start_stopped_member(name)

    def _pass_time(self) -> None:
        self._fire_timers()
        now = self.clock.monotonic()
        for name, (at, units) in list(self._down.items()):
            if now >= at and name not in self.stuck | self.off:
                self._down.pop(name, None)
                self._reports_at[name] = now + KUBELET_SECONDS
                machine = self.plane.machines[name]
                machine.units |= units - ({APISERVER} if name in self.plane.starts.held else set())
                if ETCD in units:
                    self.plane.etcd.start(name, machine.host.address)
                if name in self.plane.starts.held:
                    self._held_until[name] = now + self.plane.starts.held[name]
        for name, at in list(self._held_until.items()):
            if name not in self.plane.starts.held:
                self._held_until.pop(name, None)
            elif now >= at:
                self.plane.starts.release(name)
        for name, at in list(self._reports_at.items()):
            if now >= at and (node := self.kube.of("Node").get(name)):
                self._reports_at.pop(name, None)
                node["status"]["nodeInfo"]["bootID"] = self.boot_id(name)
                self.set_ready(name, "False" if name in self.sick else "True")

    def _answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        name = host.name
        self._pass_time()
        if name in self._down or name in self.off:
            raise UnreachableError(f"{name}: SSH does not answer: no answer")
        match argv:
            case ["cat", power.BOOT_ID]:
                return SshResult(0, f"{self.boot_id(name)}\n", "")
            case [_, "-", "boot.current"]:
                found = {"boot_id": self.boot_id(name), "machine_id": f"machine-{name}", "required": False}
                found |= self.facts.get(name, {})
                return SshResult(0, json.dumps(found | ({} if request_of(stdin)["ask"] else {"required": None})), "")
            case [_, "-", "power.run_command"]:
                self.heard(f"run {name}")
                self.commands.append((name, request_of(stdin)["command"]))
                result = self.results.get(f"run {name}", SshResult(0, "", ""))
                return returned(status=result.status, output=result.out + result.err)
            case ["systemctl", "--no-block", *_, "stop", "etcd.service"]:
                self._stop_member(name)
            case [_, "-", "units.start"]:
                self.start_stopped_member(name)
            case [_, "-", "power.reboot"]:
                self.heard(f"request {name}")
                if request_of(stdin)["boot_id"] == self.boot_id(name) and f"reboot {name}" not in self.results:
                    self.reboot(name)
                    self.heard(f"reboot {name}")
                return self.results.get(f"reboot {name}", SshResult(0, "", ""))
        return None
