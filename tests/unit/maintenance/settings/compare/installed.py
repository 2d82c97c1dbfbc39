"""A cluster whose hosts have the files of a join, in memory."""

from __future__ import annotations

import hashlib
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ansible import templates
from scaler.clients.local.store import Store
from scaler.errors import PreflightError, UnreachableError
from scaler.install import credentials
from scaler.inventory import role_files
from scaler.maintenance.settings.compare.hosts import compare_hosts, files_to_write
from scaler.model.inventory import Settings
from scaler.pki.certificates import SERVER, issue, new_ca
from tests.fakes.session import facts
from tests.fakes.ssh import request_of, returned
from tests.unit import examples, workloads

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.ssh import SshResult
    from scaler.inventory.role_files import BundleName, RoleFile
    from scaler.model.inventory import Cluster, Host

KUBELET = "/var/lib/kubelet/config.yaml"
VERSION = "1.30.4"
NOW = datetime.now(UTC)
ENCRYPTION = templates.render("kube-apiserver/encryption.yaml.j2", secret="A" * 43 + "=")
_BUNDLES: dict[str, tuple[BundleName, ...]] = {"m1": ("master", "worker"), "w1": ("worker",), "lb1": ("loadbalancer",)}
_NUMBERS = {"m1": 11, "w1": 21, "lb1": 9}
# What the joins and later changes have chosen; none of it follows from the inventory.
_CHOSEN = {
    "node_pod_cidr": "10.244.7.0/24",
    "cni_masquerade": False,
    "reserve_resources": False,
    "kube_proxy_mode": "ipvs",
    "kube_proxy_ipvs_scheduler": "lc",
    "etcd_initial_cluster": "m0=https://192.0.2.1:2380,m1=https://192.0.2.11:2380",
    "etcd_initial_cluster_state": "existing",
    "etcd_config": {"quota-backend-bytes": 4 << 30},
    "kube_apiserver_etcd_servers": ["https://192.0.2.11:2379", "https://192.0.2.1:2379"],
    "_kube_controller_manager_has_chain": True,
    "lb_masters": [{"name": "m9", "address": "192.0.2.19"}, {"name": "m1", "address": "192.0.2.11"}],
    "keepalived_peers": ["192.0.2.8", "192.0.2.7"],
    "keepalived_priority": 148,
    "keepalived_interface": "ens5",
    "keepalived_python": "/opt/python",
    "pod_routes_python": "/opt/python",
}


class InstalledCluster:
    """The master m1, the worker w1 and the load balancer lb1; it answers as SSH and as the API."""

    def __init__(self, directory: Path, chosen: dict[str, Any] | None = None, **variables: Any) -> None:
        self.directory = directory
        self.variables = {
            "kubernetes_version": VERSION,
            "etcd_version": "3.5.21",
            "vip": "192.0.2.10",
            "pki_dir": directory,
            "admin_kubeconfig": self.local_file("admin", examples.KUBECONFIG),
            "binaries": str(directory),
            "binaries_manifest": self.local_file("manifest", ""),
            **variables,
        }
        self.pods: list[dict[str, Any]] = []
        # What the probe finds on a host, beside the facts of one that passes preflight.
        self.facts: dict[str, dict[str, Any]] = {}
        self.hosts: dict[str, dict[str, Any]] = {}
        cluster = self.inventory()
        for host in cluster.hosts().values():
            self._install(cluster, host, _CHOSEN | (chosen or {}))
        ca = new_ca("kubernetes", NOW)
        serving = issue(ca, credentials.apiserver_subject(cluster, cluster.masters[0]), [SERVER], NOW)
        self.local_file("ca.crt", ca.certificate.decode())
        self.local_file("encryption.yaml", ENCRYPTION)
        self.write("m1", "/etc/kubernetes/pki/ca.crt", ca.certificate.decode())
        self.write("m1", "/etc/kubernetes/pki/apiserver.crt", serving.certificate.decode())
        self.write("m1", "/etc/kubernetes/encryption.yaml", ENCRYPTION, mode="0600")

    def _install(self, cluster: Cluster, host: Host, chosen: dict[str, Any]) -> None:
        api = {"path": "kubeconfig", "line": 1, "server": f"https://{cluster.settings.api_endpoint}"}
        self.hosts[host.name] = {
            "setup": {"units": [{"component": "kubelet", "files": [], "version": VERSION, "api": api}], "machine": {}},
            "machine_id": host.name,
            "profile": chosen.get("scaler_profile", "cis"),
            "python": "/opt/python",
            "receipts": {},
            "files": {},
        }
        for name in _BUNDLES[host.name]:
            bundle = role_files.render(cluster, host, name, chosen)
            self.hosts[host.name]["receipts"][name] = [*bundle.unrendered_paths, *(file.path for file in bundle.files)]
            for path in bundle.unrendered_paths:
                self.hosts[host.name]["files"][path] = {"sha256": "0" * 64, "mode": "0600"}
            for file in bundle.files:
                self._place(host.name, file)

    def _place(self, name: str, file: RoleFile) -> None:
        attributes = {"mode": file.mode, "owner": file.owner, "group": file.group, "secret": file.secret}
        self.write(name, file.path, file.content.decode(), edited=False, **attributes)

    def local_file(self, name: str, text: str) -> str:
        (self.directory / name).write_text(text)
        return str(self.directory / name)

    def write(self, name: str, path: str, text: str, **attributes: object) -> None:
        file = self.hosts[name]["files"].setdefault(path, {"mode": "0644"})
        file.update(text=text, sha256=hashlib.sha256(text.encode()).hexdigest(), **attributes)

    def text(self, name: str, path: str) -> str:
        return str(self.hosts[name]["files"][path]["text"])

    def edit(self, name: str, path: str, old: str, new: str) -> None:
        """Change a file by hand."""
        file = self.hosts[name]["files"][path]
        assert old in file["text"]
        record = {} if file["edited"] else {"last_text": file["text"], "last_sha256": file["sha256"]}
        self.write(name, path, file["text"].replace(old, new), edited=True, **record)

    def kubelet(self, name: str) -> Any:
        return self.hosts[name]["setup"]["units"][0]

    def inventory(self, **changes: Any) -> Cluster:
        given = self.variables | changes
        settings = {name: given.pop(name) for name in given.keys() & Settings.model_fields.keys()}
        master, worker, balancer = (
            examples.host(name, number).model_copy(update={"variables": given}) for name, number in _NUMBERS.items()
        )
        groups = {"masters": [master], "etcd": [master], "workers": [worker], "loadbalancers": [balancer]}
        return examples.cluster(settings=examples.settings(**settings), standby=(), **groups)

    def run(self, host: Host, argv: list[str], *, stdin: str = "", **_: object) -> SshResult:
        if host.name not in self.hosts:
            raise UnreachableError(f"{host.name}: timed out")
        state = self.hosts[host.name]
        if argv == ["true"]:
            return returned()
        if argv[2] == "probe.read":
            return returned(**facts(host, time=0, **self.facts.get(host.name, {})))
        if argv[2] == "settings.read_files":
            paths = state["files"].keys() & request_of(stdin)["paths"]
            return returned(files={path: state["files"][path] for path in paths})
        paths = state["files"].keys() & set().union(*state["receipts"].values())
        return returned(**state | {"files": {path: state["files"][path] for path in paths}})

    def get(self, _resource: object, *, fields: str) -> list[dict[str, Any]]:
        return [pod for pod in self.pods if fields == f"spec.nodeName={pod['spec']['nodeName']}"]

    def compare(self, **changes: Any) -> dict[str, Any]:
        cluster = self.inventory(**changes)
        session: Any = SimpleNamespace(cluster=cluster, ssh=self, kube=self, store=Store(cluster.settings))
        state = examples.state(workloads.node("m1"), workloads.node("w1"), version=VERSION)
        return compare_hosts(session, state, list(cluster.hosts().values()), lambda _: None)

    def refusal(self, **changes: Any) -> str:
        with pytest.raises(PreflightError) as raised:
            self.compare(**changes)
        return raised.value.with_hint

    def apply(self, planned: dict[str, Any], **changes: Any) -> None:
        cluster = self.inventory(**changes)
        ssh: Any = self
        for name, host in cluster.hosts().items():
            change = planned[name].change
            for group in change.restarts:
                for file in files_to_write(cluster, ssh, host, change, group):
                    self._place(name, file)
            for planned_file in change.files:
                if planned_file.action == "delete":
                    self.hosts[name]["files"].pop(planned_file.path, None)

    def must_be_equal(self, **changes: Any) -> None:
        for result in self.compare(**changes).values():
            assert (result.change.files, result.change.restarts, result.warnings, result.conflicts) == ((), {}, (), ())


@pytest.fixture
def cluster(tmp_path: Path) -> InstalledCluster:
    return InstalledCluster(tmp_path)
