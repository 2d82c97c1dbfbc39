"""A whole cluster whose components have versions, and whose inventory has these versions in a file."""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

import yaml

from scaler.clients.ansible.payload import CACHE
from scaler.clients.local.store import read_manifest
from scaler.clients.parallel import catch_error
from scaler.clients.ssh import SshResult
from scaler.errors import ScalerError
from scaler.install import component_files
from scaler.maintenance.upgrade.hosts import render_files
from scaler.model.component_versions import VARIABLES
from scaler.model.upgrade import COMPONENTS, CONTROL_PLANE, GROUPS, MEMBER, NODE, project_of
from scaler.model.versions import minor
from tests.fakes.control_plane import APISERVER, ETCD
from tests.fakes.ssh import request_of
from tests.fakes.whole_cluster import WholeCluster

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.model.inventory import Host
    from scaler.model.settings_change import ServiceGroup

VERSIONS = {"kubernetes": "1.26.3", "etcd": "3.5.26", "containerd": "1.7.20", "runc": "1.1.15"}
# The versions that the manifest has besides.
STORED = {
    "kubernetes": ("1.26.9", "1.27.4", "1.28.2"),
    "etcd": ("3.5.30", "3.6.12"),
    "containerd": ("2.1.9",),
    "runc": ("1.3.7",),
}


@dataclass
class Software:
    """The components of one host: versions, text files, and what an upgrade has kept and cached."""

    installed: dict[str, str]
    running: dict[str, str]
    texts: dict[str, str] = field(default_factory=dict)
    previous: dict[str, tuple[str, dict[str, str]]] = field(default_factory=dict)
    cache: set[str] = field(default_factory=set)
    edited: set[str] = field(default_factory=set)
    foreign: set[str] = field(default_factory=set)
    free: int = 1 << 40


class UpgradingCluster(WholeCluster):
    """``log`` has each restart as HOST COMPONENT VERSION, and ``harm`` each one that was out of order.

    ``crashes`` are restarts, in the same form, after which the component does not run. ``acted`` are called after each
    change of a host. ``timeouts`` are restarts that succeed, and report an error.
    """

    def __init__(self, directory: Path, *, versions: dict[str, str] | None = None, **shape: Any) -> None:
        super().__init__(directory, **shape)
        versions = VERSIONS | (versions or {})
        self.variables = directory / "group_vars" / "all.yml"
        self.variables.parent.mkdir()
        self.variables.write_text("".join(f'{VARIABLES[k]}: "{v}"  # pinned\n' for k, v in versions.items()))
        self.change_settings(runtime_source="store", binaries=str(directory))
        self.context.cluster = self._read()
        self.log: list[str] = []
        self.harm: list[str] = []
        self.crashes: set[str] = set()
        self.timeouts: set[str] = set()
        # The version of the etcd cluster; no member starts with an older minor.
        self.etcd_minor = minor(versions["etcd"])
        self.acted: list[Callable[[], None]] = []
        self.software = {name: self._installed(name, versions) for name in self._names()}
        paths = {
            binary.path
            for project, own in STORED.items()
            for version in (*own, versions[project])
            for binary in component_files.binaries(
                self.settings.model_copy(update={VARIABLES[project]: version}), (*CONTROL_PLANE, *NODE)
            )
        }
        lines = (f"{hashlib.sha256(path.encode()).hexdigest()}  {path}\n" for path in sorted(paths))
        self.settings.binaries_manifest.write_text("".join(lines))
        self.fakes.ssh.programs.insert(0, self._run_script)
        self._write_settings = self.fakes.playbooks.programs["settings.yml"]
        self.fakes.playbooks.programs["settings.yml"] = self._play
        self.kube.kubelet_fails = lambda name: (
            "connection refused" if name in self.software and not self.software[name].running["kubelet"] else ""
        )
        self._report()

    def change_settings(self, **values: object) -> None:
        self.context.cluster = self.context.cluster.model_copy(
            update={"settings": self.settings.model_copy(update=values)}
        )

    def inventory_versions(self) -> dict[str, str]:
        found = yaml.safe_load(self.variables.read_text())
        return {project: found[name] for project, name in VARIABLES.items() if name in found}

    def running(self, *components: str) -> dict[str, set[str]]:
        """Return the versions with which ``components`` run, by host."""
        found = {name: {v for c, v in own.running.items() if c in components} for name, own in self.software.items()}
        return {name: versions for name, versions in found.items() if versions}

    def set_version(self, name: str, component: str, version: str) -> None:
        self.software[name].installed[component] = self.software[name].running[component] = version
        self._report()

    def _names(self) -> list[str]:
        return list(dict.fromkeys(name for group in ("etcd", "masters", "workers") for name in self.groups()[group]))

    def _read(self) -> Any:
        cluster = super()._read()
        if not hasattr(self, "variables"):
            return cluster
        versions = {VARIABLES[project]: version for project, version in self.inventory_versions().items()}
        if image := yaml.safe_load(self.variables.read_text()).get("coredns_image"):
            versions["coredns_image"] = image
        return cluster.model_copy(update={"settings": cluster.settings.model_copy(update=versions)})

    def _installed(self, name: str, versions: dict[str, str]) -> Software:
        groups = self.groups()
        names = [*(MEMBER if name in groups["etcd"] else ()), *(CONTROL_PLANE[1:] if name in groups["masters"] else ())]
        installed = {each: versions[project_of(each)] for each in (*names, *(() if name.startswith("e") else NODE))}
        texts = {path: text for component in installed for path, text in self.rendered(name, component).items()}
        return Software(installed, dict(installed), texts)

    def rendered(self, name: str, component: str) -> dict[str, str]:
        """Return the unit and the configuration that a new host gets, by path."""
        own = {"kube_proxy_mode": "ipvs", "reserve_resources": False}
        paths = component_files.text_files(component)
        files = render_files(self.context.cluster, self.host(name), component, paths, {}, own)
        return {file.path: file.content.decode() for file in files}

    def _report(self) -> None:
        """Let the Nodes and etcd's members report the versions that run."""
        nodes = self.kube.of("Node")
        for name, own in self.software.items():
            if own.running.get("kubelet") and (node := nodes.get(name)):
                node["status"]["nodeInfo"]["kubeletVersion"] = f"v{own.running['kubelet']}"
            if own.running.get("etcd") and (member := self.etcd.at(f"https://{self.host(name).address}:2380")):
                member.version = own.running["etcd"]
        members = [minor(own.running["etcd"]) for own in self.software.values() if "etcd" in own.running]
        self.etcd_minor = max(self.etcd_minor, min(members, default=()))
        self.kube.kubernetes = min(v for own in self.running("kube-apiserver").values() for v in own) or "1.26.0"

    def _done(self) -> None:
        for notify in self.acted:
            notify()

    def _play(self, host: Host, variables: dict[str, Any], check: bool) -> str:  # noqa: FBT001 - as playbooks pass it
        entries = variables["scaler_files"]
        programs = {Path(entry["dest"]).name: entry.get("binary") for entry in entries}
        if not any(programs.get(component) for component in COMPONENTS):
            return str(self._write_settings(host, variables, check))
        own = self.software[host.name]
        needed = {entry["binary"] for entry in entries if "binary" in entry}
        if missing := needed - read_manifest(self.settings.binaries_manifest).keys():
            return f"the manifest of binaries has no digest for {min(missing)}"
        if variables.get("scaler_state") == "cached":
            own.cache = needed
        elif edited := ({entry["dest"] for entry in entries} & own.edited) - set(variables["overwrite_files"]):
            return f"{min(edited)} was changed by hand, and scaler has a new version"
        else:
            self.harm += [f"{host.name} lacked {path}" for path in needed - own.cache]
            for name in own.installed.keys() & programs.keys():
                own.installed[name] = programs[name].split("/")[1].removeprefix("v")
            own.texts |= {entry["dest"]: Path(entry["src"]).read_text() for entry in entries if "src" in entry}
            own.running |= {"runc": own.installed["runc"]} if "runc" in programs else {}
        self._done()
        return ""

    def _run_script(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        scripts: dict[str, Any] = {
            "components.read": self._set_up,
            "upgrade.installed.read": self._inspect_software,
            "upgrade.cluster_version.read": self._cluster_version,
            "settings.keep": self._keep,
            "settings.activate": self._activate,
            "settings.restore": self._restore,
            "settings.forget": self._forget,
            "files.remove_directory": self._delete_cache,
            "units.restart": self._restart_component,
        }
        if argv[-1] not in scripts or host.name not in self.software:
            return None
        request = request_of(stdin)
        if request.pop("change", "upgrade") != "upgrade" or request.get("path", CACHE) != CACHE:
            return None
        result = scripts[argv[-1]](host.name, **request)
        if not argv[-1].endswith(".read"):
            self._done()
        return SshResult(0, json.dumps(result or {}), "")

    def _set_up(self, host: str) -> dict[str, Any]:
        own, units = self.software[host], []
        for name in own.installed.keys() - {"runc"}:
            unit, *configs = component_files.text_files(name)
            files = {"files": [{"path": unit, "text": own.texts[unit]}], "configs": {p: own.texts[p] for p in configs}}
            units.append({"component": name, "version": own.installed[name], "running": own.running[name], **files})
        machine = {name: own.installed.get(name, "") for name in ("containerd", "runc")}
        return {"units": units, "machine": {**machine, "kernel": "6.1.0", "serving": True}, "receipt": True}

    def _inspect_software(self, host: str, files: dict[str, Any], places: list[str], profile: str) -> dict[str, Any]:
        del profile
        own = self.software[host]
        return {
            "setup": self._set_up(host),
            "machine_id": f"machine-{host}",
            "profile": "cis",
            "foreign": sorted(own.foreign & files.keys()),
            "unfinished": sorted(own.previous.keys() & files.keys()),
            "previous_etcd": own.previous.get("etcd", ("",))[0],
            "edited": sorted(own.edited),
            "free": dict.fromkeys(places, own.free),
        }

    def _cluster_version(self, host: str, urls: list[str], files: dict[str, str]) -> dict[str, list[str]]:
        del host, files
        running = [name for name, versions in self.running("etcd").items() if any(versions)]
        answering = {f"https://{self.host(name).address}:2379" for name in running}
        return {"versions": ["{}.{}.0".format(*self.etcd_minor) for url in urls if url in answering]}

    def stop_member(self, name: str) -> None:
        self.software[name].running["etcd"] = ""
        self._stop(self.machines[name], ETCD)

    def _keep(self, host: str, group: ServiceGroup, digests: dict[str, str], **_: object) -> None:
        own = self.software[host]
        for name in GROUPS[group]:
            if f"{self.settings.bin_dir}/{name}" in digests:
                texts = own.previous.setdefault(name, (own.installed[name], {}))[1]
                for path in digests.keys() & component_files.text_files(name):
                    texts.setdefault(path, own.texts[path])

    def _activate(self, host: str, group: ServiceGroup, **_: object) -> dict[str, Any]:
        kept = self.software[host].previous
        return {"units": [f"{name}.service" for name in GROUPS[group] if name in kept and name != "runc"]}

    def _restore(self, host: str, group: ServiceGroup) -> dict[str, Any]:
        own = self.software[host]
        kept = own.previous.keys() & GROUPS[group]
        for name in kept:
            own.installed[name], texts = own.previous[name]
            own.texts |= texts
            own.running |= {name: own.installed[name]} if name == "runc" else {}
        return self._activate(host, group) if kept else {"untouched": True}

    def _forget(self, host: str, group: ServiceGroup) -> None:
        own = self.software[host]
        own.previous = {name: kept for name, kept in own.previous.items() if name not in GROUPS[group]}

    def _delete_cache(self, host: str, **_: object) -> None:
        self.software[host].cache = set()

    def _restart_component(self, host: str, name: str, unit: str, **_: object) -> dict[str, str]:
        own, machine = self.software[host], self.machines[host]
        version, others = own.installed[name], self.running(name)
        self.log.append(entry := f"{host} {name} {version}")
        servers = {minor(v) for each in self.running("kube-apiserver").values() for v in each if v}
        pods = [pod for pod in self.kube.of("Pod").values() if pod["spec"].get("nodeName") == host]
        leader = None if isinstance(state := catch_error(self.etcd.inspect), ScalerError) else state.leader
        harms = {
            "is newer than an API server": project_of(name) == "kubernetes"
            and unit != APISERVER
            and minor(version) > min(servers),
            "had pods": name in NODE and bool(pods) and minor(version) != minor(own.running[name] or version),
            "led etcd": unit == ETCD and len(others) > 1 and leader is not None and leader.name == host,
        }
        self.harm += [f"{entry} {harm}" for harm, done in harms.items() if done]
        raised = unit == ETCD and minor(version) < self.etcd_minor
        starts = entry not in self.crashes and not raised
        own.running[name] = version if starts else ""
        if unit in {ETCD, APISERVER}:
            self._stop(machine, unit)
            machine.units |= {unit} if starts else set()
            if starts and unit == ETCD:
                self.etcd.start(host, machine.host.address)
            self._endpoints()
        self.sick = self.sick - {(host, unit)} if starts else self.sick | {(host, unit)}
        self._report()
        if entry in self.timeouts:
            return {"error": f"Job for {unit} failed because a timeout was exceeded"}
        return {"error": "" if starts or unit not in {ETCD, APISERVER} else f"Job for {unit} failed"}
