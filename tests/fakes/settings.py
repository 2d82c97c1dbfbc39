"""The files of the roles on the hosts of a fake cluster, and services that read them when they start."""

from __future__ import annotations

import base64
import hashlib
from collections import defaultdict
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from scaler.inventory import role_files
from scaler.model.component_versions import VARIABLES
from tests.fakes.control_plane import APISERVER, ETCD
from tests.fakes.ssh import request_of, returned

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.clients.ssh import SshResult
    from scaler.model.inventory import Cluster, Host
    from tests.fakes.control_plane import FakeControlPlane

_UPGRADED = set(VARIABLES.values()) - {"cni_plugins_version"}
# Other commands change these settings in the inventory and on the hosts together.
_FOLLOWED_SETTINGS = (*_UPGRADED, "api_endpoint", "vip", "loadbalancer", "runtime_source")
_RESTARTED_BY_OTHER_FAKES = {
    ETCD,
    APISERVER,
    "kube-controller-manager.service",
    "kubelet.service",
    "kube-proxy.service",
}


@dataclass(frozen=True)
class PlacedFile:
    """A file that scaler wrote from ``inventory``; ``edit`` is its text if a person has changed it."""

    written: role_files.RoleFile
    bundle: Any
    inventory: Cluster
    edit: str | None = None

    @property
    def text(self) -> str:
        return self.edit or self.written.content.decode()

    def is_read_by(self, unit: str) -> bool:
        # The role restarts no running member for its configuration.
        return unit in self.written.units or (unit == ETCD and self.written.path.startswith("/etc/etcd/"))

    def facts(self) -> dict[str, Any]:
        facts = {key: getattr(self.written, key) for key in ("mode", "owner", "group", "secret")}
        facts |= {"text": self.text, "sha256": hashlib.sha256(self.text.encode()).hexdigest()}
        if self.edit:
            last = self.written.content
            facts |= {"edited": True, "last_text": last.decode(), "last_sha256": hashlib.sha256(last).hexdigest()}
        return facts


@dataclass
class KeptFiles:
    files: dict[str, PlacedFile | None] = field(default_factory=dict)
    units: list[str] = field(default_factory=list)
    may_be_in_use: bool = False
    edited: dict[str, Any] = field(default_factory=dict)


class FilesOnHosts:
    """A host's files are rendered when they are first read, from the inventory that it was installed with.

    ``log`` has each restart and reload as HOST SERVICE. A service crashes if one of its files has a ``fatal`` text.
    ``acted`` are called after each change of a host.
    """

    def __init__(self, plane: FakeControlPlane) -> None:
        self._plane = plane
        self.log: list[str] = []
        self.fatal: set[str] = set()
        self.acted: list[Callable[[], None]] = []
        self.kept: dict[str, dict[str, KeptFiles]] = defaultdict(dict)
        self._files: dict[str, dict[str, PlacedFile]] = defaultdict(dict)
        # The text of each file at the last start of its service.
        self._loaded: dict[tuple[str, str], str] = {}
        self._bundles: dict[str, dict[Any, Cluster]] = defaultdict(dict)
        cluster = plane.context.cluster
        keys = (cluster.settings.pki_dir / "encryption.yaml").read_bytes()
        self._encryption = role_files.RoleFile(
            "/etc/kubernetes/encryption.yaml", keys, "", "0600", secret=True, units=(APISERVER,)
        )
        hosts_by_bundle = {
            "worker": (*cluster.masters, *cluster.workers),
            "master": cluster.masters,
            "etcd": () if cluster.has_stacked_etcd else cluster.etcd,
            "loadbalancer": cluster.loadbalancers,
        }
        for bundle, hosts in hosts_by_bundle.items():
            for host in hosts:
                self._bundles[host.name][bundle] = cluster
        plane.fakes.ssh.programs.insert(0, self._answer)
        plane.fakes.playbooks.programs["settings.yml"] = self._write
        plane.fakes.playbooks.succeeded.append(self._follow_playbook)

    def files(self, name: str) -> dict[str, PlacedFile]:
        files = self._files[name]
        for bundle, inventory in self._bundles[name].items():
            if not any(file.bundle == bundle for file in files.values()):
                files |= self._render(name, bundle, inventory)
        for path in list(files):
            file = files[path]
            if _followed(file.inventory) != _followed(self._plane.context.cluster):
                again = self._render(name, file.bundle, file.inventory)
                alike = [other for other in again if other not in files or files[other].inventory is file.inventory]
                files |= {other: again[other] for other in alike}
        return files

    def hosts_with(self, text: str) -> set[str]:
        """Return the hosts that have ``text`` in a file."""
        names = set()
        for name in list(self._bundles):
            if any(text in file.text for file in self.files(name).values()):
                names.add(name)
        return names

    def hosts_running(self, text: str) -> set[str]:
        """Return the hosts on which a service was last restarted with ``text`` in one of its files."""
        return {name for (name, _), loaded in self._loaded.items() if text in loaded}

    def install_unverified(self, name: str, unit: str) -> None:
        """Give a host the files of the present inventory, keep no previous ones, and restart ``unit``."""
        inventory = self._plane.session().cluster
        for bundle in self._bundles[name]:
            self._files[name] |= self._render(name, bundle, inventory)
        self._load(name, unit)

    def edit(self, name: str, path: str, added_line: str) -> None:
        file = self.files(name)[path]
        self._files[name][path] = replace(file, edit=f"{file.text}{added_line}\n")

    def _render(self, name: str, bundle: Any, inventory: Cluster) -> dict[str, PlacedFile]:
        plane = self._plane
        host = inventory.hosts().get(name) or plane.host(name)
        masters = [master for master in inventory.masters if master.name != name]
        if "master" in self._bundles[name]:
            masters.append(host)
        settings = inventory.settings.model_copy(update=_followed(plane.context.cluster))
        etcd = masters if inventory.has_stacked_etcd else inventory.etcd
        inventory = inventory.model_copy(update={"settings": settings, "masters": tuple(masters), "etcd": tuple(etcd)})
        node = plane.fakes.kube.of("Node").get(name, {})
        own = {
            "node_pod_cidr": node.get("spec", {}).get("podCIDR", ""),
            "etcd_initial_cluster": f"{name}=https://{host.address}:2380",
            "kube_apiserver_etcd_servers": list(plane.machines[name].lists),
        }
        rendered = role_files.render(inventory, host, bundle, own)
        for path, binary in rendered.binaries.items():
            if binary.startswith("cni-plugins/") or binary.endswith(".tar"):
                rendered.files.append(role_files.RoleFile(path, binary.encode(), ""))
        if bundle == "master":
            rendered.files.append(self._encryption)
        return {file.path: PlacedFile(file, bundle, inventory) for file in rendered.files}

    def _follow_playbook(self, playbook: str, name: str) -> None:
        bundle, _, action = playbook.removesuffix(".yml").partition("_")
        if action not in {"install", "remove"}:
            return
        self._files[name] = {path: file for path, file in self._files[name].items() if file.bundle != bundle}
        if action == "install":
            self._bundles[name][bundle] = self._plane.context.cluster
        else:
            self.kept[name] = {
                group: kept for group, kept in self.kept[name].items() if self._bundle_of(name, group) != bundle
            }
            self._bundles[name].pop(bundle, None)

    def wipe(self, name: str) -> None:
        """Forget a host that has a new operating system."""
        for by_host in (self._files, self._bundles, self.kept):
            by_host.pop(name, None)

    def _bundle_of(self, name: str, group: str) -> str:
        if group in self._bundles[name]:
            return group
        return "worker" if group == "node" else "master"

    def _notify(self) -> None:
        for notify in list(self.acted):
            notify()

    def _write(self, host: Host, variables: dict[str, Any], _check: bool) -> str:  # noqa: FBT001 - as playbooks pass it
        for entry in variables["scaler_files"]:
            (kept,) = [kept for kept in self.kept[host.name].values() if entry["dest"] in kept.files]
            kept.may_be_in_use = True
            attributes = {key: entry[key] for key in entry.keys() & {"mode", "owner", "group", "secret", "units"}}
            # A file of the fake store contains its own path.
            content = entry["binary"].encode() if "binary" in entry else Path(entry["src"]).read_bytes()
            file = role_files.RoleFile(entry["dest"], content, "", **attributes)
            bundle = Path(variables["scaler_receipt"]).stem
            self._files[host.name][file.path] = PlacedFile(file, bundle, self._plane.context.cluster)
        self._notify()
        return ""

    def _answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        operations: dict[str, Any] = {
            "settings.read": self._read,
            "settings.read_files": self._read_files,
            "records.read_unfinished": self._read_unfinished,
            "units.read_states": self._read_states,
            "settings.keep": self._keep,
            "settings.activate": self._activate,
            "settings.restore": self._restore,
            "settings.forget": self._forget,
            "units.reload_or_start": self._load,
        }
        operation = argv[-1]
        if operation not in operations:
            return None
        request = request_of(stdin)
        if request.pop("change", "apply") != "apply":
            return None
        result = operations[operation](host.name, **request)
        if ".read" not in operation:
            self._notify()
        return returned(**result)

    def _answer_restart(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        if argv[-1] != "units.restart" or not self.kept[host.name]:
            return None
        unit = request_of(stdin)["unit"]
        self._load(host.name, unit)
        self._notify()
        return None if unit in _RESTARTED_BY_OTHER_FAKES else returned(error="")

    def _read(self, name: str, **_: object) -> dict[str, Any]:
        receipts = defaultdict(list)
        for path, file in self.files(name).items():
            receipts[file.bundle].append(path)
        return {
            "setup": {"units": [], "machine": {}},
            "machine_id": f"machine-{name}",
            "profile": "cis",
            "python": "/usr/bin/python3",
            "receipts": receipts,
            "unfinished": self._read_unfinished(name)["units"],
            "upgrading": [],
            **self._read_files(name, list(self._files[name])),
        }

    def _read_files(self, name: str, paths: list[str]) -> dict[str, Any]:
        return {"files": {path: file.facts() for path, file in self.files(name).items() if path in paths}}

    def _read_unfinished(self, name: str) -> dict[str, Any]:
        return {"units": {group: kept.units for group, kept in self.kept[name].items()}}

    def _read_states(self, name: str, units: list[str]) -> dict[str, Any]:
        """Report a crashing unit as a real one may be seen: running, but each time with another process."""
        crashing = self._plane.fakes.ssh.machines[name].crashing
        now = int(self._plane.fakes.clock.monotonic())
        return {"states": {unit: {"up": True, "pid": now if unit in crashing else 1, "restarts": 0} for unit in units}}

    def _keep(self, name: str, group: str, digests: dict[str, str], units: list[str], **more: Any) -> dict[str, str]:
        # Subclasses of the cluster have put their own programs first.
        ssh = self._plane.fakes.ssh
        ssh.programs = list(dict.fromkeys([self._answer_restart, *ssh.programs]))
        kept = self.kept[name].setdefault(group, KeptFiles())
        kept.units = list(dict.fromkeys([*units, *kept.units]))
        kept.edited = more.get("edited", {})
        for path in digests:
            kept.files.setdefault(path, self._files[name].get(path))
        return {"receipt": f"/var/lib/scaler/{self._bundle_of(name, group)}.json"}

    def _activate(self, name: str, group: str, deleted: list[str]) -> dict[str, Any]:
        for path in deleted:
            self._files[name].pop(path, None)
        kept = self.kept[name][group]
        for path, entry in kept.edited.items():
            file = self._files[name][path]
            written = replace(file.written, content=base64.b64decode(entry["text"]))
            self._files[name][path] = replace(file, written=written, inventory=self._plane.context.cluster)
        kept.may_be_in_use = True
        return {"units": kept.units, "reload": kept.units if group == "loadbalancer" else []}

    def _restore(self, name: str, group: str) -> dict[str, Any]:
        kept = self.kept[name].get(group, KeptFiles())
        kept.edited = {}
        if not kept.may_be_in_use:
            return {"untouched": True}
        self._files[name] |= {path: file for path, file in kept.files.items() if file}
        return self._activate(name, group, deleted=[path for path, file in kept.files.items() if file is None])

    def _forget(self, name: str, group: str) -> dict[str, Any]:
        self.kept[name].pop(group, None)
        return {}

    def _load(self, name: str, unit: str) -> dict[str, str]:
        self.log.append(f"{name} {unit.removesuffix('.service')}")
        loaded = "".join(file.text for file in self._files[name].values() if file.is_read_by(unit))
        self._loaded[name, unit] = loaded
        if unit == APISERVER:
            # The flags that add-master compares are those of the inventory from which the unit was written.
            inventory = self._files[name][f"/etc/systemd/system/{unit}"].inventory
            flags = inventory.variables_of(inventory.hosts()[name]).get("kube_apiserver_extra_args", {})
            self._plane.machines[name].variables["kube_apiserver_extra_args"] = flags
        crashing = self._plane.fakes.ssh.machines[name].crashing
        crashing.pop(unit, None)
        self._plane.sick.discard((name, unit))
        for text in self.fatal:
            if text in loaded:
                crashing[unit] = f"Error: invalid setting {text}"
                self._plane.sick.add((name, unit))
        self._follow_start(name, unit, loaded, runs=unit not in crashing)
        return {"error": ""}

    def _follow_start(self, name: str, unit: str, loaded: str, *, runs: bool) -> None:
        plane = self._plane
        address = plane.host(name).address
        if unit == "haproxy.service" and name in plane.balancers:
            plane.balancers[name].runs = runs
        elif unit == ETCD and runs:
            plane.etcd.start(name, address)
        elif unit == ETCD:
            plane.etcd.stop(address)
        elif unit == APISERVER and "--anonymous-auth=false" in loaded:
            plane.without_anonymous.add(address)
        elif unit == APISERVER:
            plane.without_anonymous.discard(address)


def _followed(cluster: Cluster) -> dict[str, Any]:
    return {name: getattr(cluster.settings, name, None) for name in _FOLLOWED_SETTINGS}
