"""The fakes of all commands as one cluster: a host that joins gets what each of them knows of a host."""

from __future__ import annotations

import hashlib
import json
import re
import shutil
from typing import TYPE_CHECKING, Any

from scaler.clients.ssh import SshResult
from scaler.model.component_versions import VARIABLES
from scaler.model.upgrade import CONTROL_PLANE, MEMBER, NODE, project_of
from tests.fakes.certificates import FILES, CertifiedCluster
from tests.fakes.control_plane import APISERVER, CONTROLLERS, ETCD, KEEPALIVED, FakeControlPlane, Machine, parse_yaml
from tests.fakes.endpoint import CLIENTS, MovingCluster
from tests.fakes.ssh import request_of, returned
from tests.fakes.upgrades import Software, UpgradingCluster
from tests.life.world.members import Members
from tests.life.world.nodes import KUBELET, Nodes
from tests.life.world.settings import ServiceSettings

if TYPE_CHECKING:
    from collections.abc import Collection
    from pathlib import Path

    from scaler.model.inventory import Host, Settings

NODE_UNITS = (KUBELET, "kube-proxy.service")
WORKER_RECEIPT = "/var/lib/scaler/worker.json"


class LivingCluster(MovingCluster, UpgradingCluster, Members):  # type: ignore[misc]  # two bases have hosts that are off
    def __init__(self, directory: Path, **shape: Any) -> None:
        super().__init__(directory, **shape)
        self.nodes = Nodes(self)
        self.service_settings = ServiceSettings(self)
        self._shared_certificate = (self.place("m1") / "shared.crt").read_bytes()
        self._ca_text = (self.settings.pki_dir / "ca.crt").read_text()
        self.kube.add("Namespace", "site")
        self.kube.add_dns()
        self.kube.before_get = [self.nodes.reconcile, self.scheduler._schedule]
        self.kube.kubelet_fails = lambda name: "" if self.nodes.reports(name) else "no route to host"
        self.fakes.ssh.programs[:0] = [self.nodes.answer, self._answer_first]
        self.fakes.playbooks.installed = [self._joined]
        self.fakes.playbooks.programs["worker_remove.yml"] = self._remove_node
        vars(self.reboots)["reboot"] = self._reboot
        for name in self.software:
            self._complete_first_host(self.machines[name])
        self.settle()

    def settle(self) -> None:
        """Let the controllers act."""
        self._report()
        self.nodes.reconcile()
        self.kube._allocate()

    @property
    def serves(self) -> bool:
        """Whether any API server takes writes."""
        return any(self.ready(machine.host.address) for machine in self.machines.values())

    def ready(self, address: str) -> bool:
        return UpgradingCluster.ready(self, address)

    def inventory_versions(self) -> dict[str, str]:
        variables = parse_yaml(self.variables.read_text())
        return {project: variables[name] for project, name in VARIABLES.items() if name in variables}

    # What people do.

    def power_off(self, name: str) -> None:  # type: ignore[override]
        machine = self.machines[name]
        self.off[name] = set(machine.units)
        for unit in sorted(machine.units):
            self._stop(machine, unit)
        self.nodes.bridge(name).clear()
        self._set_power(name, on=False)

    def power_on(self, name: str) -> None:
        for unit in sorted(self.off.pop(name)):
            self._start(self.machines[name], unit, changed=False)
        if name in self.balancers:
            self.balancers[name].drained.clear()
        self._set_power(name, on=True)

    def stopped_units(self, name: str) -> list[str]:
        """Return the units that are installed on a running host, and do not run."""
        if name in self.off:
            return []
        components = self.software[name].installed if name in self.software else ()
        installed = {f"{component}.service" for component in components} & {ETCD, APISERVER, *CONTROLLERS, *NODE_UNITS}
        if name in self.lb_hosts.vrrp:
            installed.add(KEEPALIVED)
        return sorted(installed - self.machines[name].units)

    def _running(self, machine: Machine) -> dict[str, Any]:
        stopped = [unit for unit in self.stopped_units(machine.host.name) if unit in CONTROLLERS]
        return {**super()._running(machine), "stopped_controllers": stopped}

    def restart(self, name: str, unit: str) -> str:
        self._stop(self.machines[name], unit)
        return self._start(self.machines[name], unit, changed=False)

    def reinstall(self, name: str) -> None:
        """Give a host a new operating system."""
        host = self.host(name)
        self.off.pop(name, None)
        self._remove_node(host)
        self._remove(host, {}, check=False)
        self._front_removed(host, {}, check=False)
        self.fences.pop(name, None)
        self.files_on_hosts.wipe(name)
        self._set_power(name, on=True)

    def set_server(self, name: str, client: str, server: str) -> None:
        path = self.place(name) / f"{client}.kubeconfig"
        path.write_text(re.sub(r"https://[\d.:]+", server, path.read_text()))

    def _set_power(self, name: str, *, on: bool) -> None:
        self.fakes.ssh.machines[name].unreachable = not on
        if name in self.balancers:
            self.balancers[name].runs = on

    def _reboot(self, name: str) -> None:
        # Its unit is still enabled.
        self.reboots.start_stopped_member(name)
        self.power_off(name)
        self.reboots.log.append(name)
        self.power_on(name)

    # Installation and removal.

    def _issue(self, host: Host, *, etcd_only: bool = False) -> dict[str, bytes]:
        """Bypass the certificates that other tests share: in a life, the endpoint and the time change."""
        return FakeControlPlane._issue(self, host, etcd_only=etcd_only)

    def _complete_first_host(self, machine: Machine) -> None:
        name = machine.host.name
        claim = {"cluster": "prod", "node": name, "ca": hashlib.sha256(self._ca_text.encode()).hexdigest()}
        if machine.units:
            machine.claim = claim
        if name in self.nodes.kubelets:
            machine.units.update(NODE_UNITS)
            machine.files[WORKER_RECEIPT] = json.dumps({"claim": claim, "first_run": "before-this-life"})
        if name in self.groups()["workers"]:
            self.kube.of("Node")[name]["metadata"]["labels"]["scaler.dev/pool"] = "web"

    def _add_components(self, host: Host, components: Collection[str], variables: dict[str, Any]) -> None:
        software = self.software.setdefault(host.name, Software({}, {}))
        for component in components:
            variable = VARIABLES[project_of(component)]
            version = variables.get(variable) or getattr(self.settings, variable)
            software.installed[component] = software.running[component] = version
            software.texts |= self.rendered(host.name, component)
        services = self.services.setdefault(host.name, [])
        new = [component for component in components if component in FILES and component not in services]
        if not new:
            return
        kept = {path: path.read_bytes() for path in self.place(host.name).glob("*.*")}
        services += new
        self._install_files(host, self._shared_certificate)
        for path, content in kept.items():
            path.write_bytes(content)
        self.date_files()
        for component in new:
            self._load(host.name, component)

    def _remove_components(self, name: str, components: Collection[str]) -> None:
        if name not in self.software:
            return
        software = self.software[name]
        for component in components:
            for known in (software.installed, software.running, software.previous, self.machines[name].kubeconfigs):
                known.pop(component, None)
            self.loaded.pop((name, component), None)
        self.services[name] = [service for service in self.services[name] if service not in components]
        if not software.installed:
            del self.software[name], self.services[name]
            shutil.rmtree(self.place(name))

    def _install(self, host: Host, variables: dict[str, Any], check: bool) -> str:  # noqa: FBT001 - as playbooks pass it
        # The files come before the services start.
        playbook = "master_install.yml" if self.adds_to == "masters" else "etcd_install.yml"
        self.files_on_hosts._follow_playbook(playbook, host.name)
        if variables["etcd_wanted"]:
            self._add_components(host, MEMBER, variables)
        if self.adds_to == "masters":
            self._add_components(host, CONTROL_PLANE[1:], variables)
            shutil.copy(f"{variables['kube_apiserver_pki']}/apiserver.crt", self.place(host.name))
            if APISERVER not in self.machines[host.name].units:
                self._load(host.name, "kube-apiserver")
        return super()._install(host, variables, check)

    def _joined(self, playbook: str, name: str) -> None:
        self.files_on_hosts._follow_playbook(playbook, name)
        machine, placed = self.machines[name], self.fakes.playbooks.hosts[name]
        bootstrap = placed.files["kubelet_bootstrap_kubeconfig"]
        (server,) = re.findall(r"https://[\d.:]+", bootstrap)
        self._add_components(machine.host, NODE, placed.variables)
        # A kubelet keeps the kubeconfig that it wrote at its first start.
        for client in ("kube-proxy",) if name in self.nodes.kubelets else CLIENTS:
            self.set_server(name, client, server)
        claim = placed.variables["scaler_claim"]
        first_run = json.loads(machine.files.get(WORKER_RECEIPT, "{}")).get("first_run", claim["run"])
        machine.files[WORKER_RECEIPT] = json.dumps({"claim": claim, "first_run": first_run})
        self.nodes.install(name, placed.variables["node_pod_cidr"], bootstrap)
        for unit in NODE_UNITS:
            self.restart(name, unit)

    def _remove_node(self, host: Host, *_: object) -> str:
        machine = self.machines[host.name]
        machine.units.difference_update(NODE_UNITS)
        machine.files.pop(WORKER_RECEIPT, None)
        self.fakes.playbooks.hosts.pop(host.name, None)
        self.nodes.uninstall(host.name)
        self._remove_components(host.name, NODE)
        return ""

    def _remove(self, host: Host, variables: dict[str, Any], check: bool) -> str:  # noqa: FBT001 - as playbooks pass it
        """Remove the control plane, and keep the host's node."""
        machine = self.machines[host.name]
        receipt, units = machine.files.get(WORKER_RECEIPT), machine.units & set(NODE_UNITS)
        failure = super()._remove(host, variables, check)
        self._remove_components(host.name, CONTROL_PLANE)
        machine.units |= units
        if receipt:
            machine.files[WORKER_RECEIPT] = receipt
        return failure

    # Units.

    def _settings_of_units(self, machine: Machine) -> Settings:
        """An upgrade gives the units the flags of the new version."""
        settings = super()._settings_of_units(machine)
        if APISERVER not in machine.units or machine.host.name not in self.software:
            return settings
        version = self.software[machine.host.name].running["kube-apiserver"]
        return settings.model_copy(update={"kubernetes_version": version})

    def _start(self, machine: Machine, unit: str, *, changed: bool) -> str:
        """Start a unit with the binary, the settings and the certificates that are installed now."""
        name, component = machine.host.name, unit.removesuffix(".service")
        was_running = unit in machine.units
        starts = not was_running or (changed and unit == APISERVER)
        if starts and (failure := self.service_settings.load(name, component)):
            self._stop(machine, unit)
            return failure
        failure = super()._start(machine, unit, changed=changed)
        if failure or was_running or name not in self.software:
            return failure
        software = self.software[name]
        if component in software.installed:
            software.running[component] = software.installed[component]
            self._report()
        if component in self.services[name]:
            self.date_files()
            self._load(name, component)
        if unit == KUBELET and name in self.nodes.kubelets:
            self.nodes.kubelets[name].registers = True
        return ""

    def _restart_component(self, host: str, name: str, unit: str, **_: object) -> dict[str, str]:
        self.restarts.append((host, name))
        return {"error": self.restart(host, unit)}

    def _report(self) -> None:
        """Let members and API servers report their versions; ``Nodes`` does that for kubelets."""
        for member in self.etcd.all:
            if member.runs:
                member.version = self.software[member.name].running["etcd"]
        for name, versions in self.running("kube-apiserver").items():
            if APISERVER in self.machines[name].units:
                self.kube.kubernetes = min(versions)

    # Scripts.

    def _answer_first(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        machine = self.machines[host.name]
        match argv:
            case [_, "-", "probe.read"]:
                self._inspect(machine)
            case [_, "-", "components.read"]:
                return SshResult(0, json.dumps(self._read_components(host.name)), "")
            case [_, "-", "upgrade.installed.read"] if host.name not in self.software:
                # The inventory lists the host, and no apply has added it yet.
                found = {"setup": self._read_components(host.name), "foreign": sorted(request_of(stdin)["files"])}
                return returned(
                    **found, machine_id=f"machine-{host.name}", profile="", unfinished=[], edited=[], free={}
                )
            case [_, "-", "existing.read"]:
                return SshResult(0, json.dumps(self._traces(machine)), "")
            case [_, "-", function] if function.startswith(("certificates.", "renewal.")):
                return CertifiedCluster._run_script(self, host, argv, stdin)
        return None

    def _inspect(self, machine: Machine) -> None:
        super()._inspect(machine)
        if WORKER_RECEIPT in machine.files:
            facts = self.fakes.ssh.machines[machine.host.name].facts
            facts["receipt"] = json.loads(machine.files[WORKER_RECEIPT])["claim"]

    def _read_components(self, name: str) -> dict[str, Any]:
        """Return the units with their versions; those of etcd and the API server name their real files."""
        if name not in self.software:
            return {"units": [], "machine": {}}
        found = self._set_up(name)
        with_files = {unit["component"]: unit for unit in self._units(name)}
        for unit in found["units"]:
            unit.update(with_files.get(unit["component"], {}), version=unit["version"])
        return found

    def _traces(self, machine: Machine) -> dict[str, Any]:
        claim = {key: machine.claim.get(key, "") for key in ("cluster", "ca")}
        return {
            "ca": self._ca_text if machine.claim else "",
            "claims": {"master": claim, "etcd": claim} if machine.claim else {},
            "processes": [],
            "listeners": [{"port": port, "program": ""} for port in machine.listens],
            "data": "",
            "kubeconfigs": {},
            "endpoint": {"answers": self.serves, "trusted": True},
        }

    def _listen(self, machine: Machine, variables: dict[str, Any]) -> SshResult:
        """Keep listening after the script's end: in a life, its clients come after it and not beside it."""
        machine.listening = tuple(variables["ports"])
        return SshResult(0, '{"clients": []}', "")

    def _hears(self, _machine: Machine, target: Machine, port: int) -> bool:
        return port in target.listening and target.host.name not in self.off
