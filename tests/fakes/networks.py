"""An API that has a network's objects and nothing else, and hosts that answer commands by a table."""

from __future__ import annotations

import copy
import re
from typing import TYPE_CHECKING, Any, cast

from scaler.clients.kube.resources import Resource
from scaler.clients.ssh import SshResult
from scaler.network.cni import CniClients
from scaler.network.cni.calico.objects import GROUP
from tests.fakes.clock import FakeClock
from tests.fakes.etcd import FakeEtcd
from tests.fakes.kube import FakeKube
from tests.unit.examples import M1, cluster

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from scaler.model.inventory import Host

JsonObject = dict[str, Any]
_CALICO = (
    *("IPPool", "BGPConfiguration", "FelixConfiguration", "BGPPeer", "GlobalNetworkPolicy"),
    *("BlockAffinity", "IPAMBlock", "IPAMConfig"),
)


class ObjectsApi(FakeKube):
    """An API server that has ``listed`` and ``pods`` as a test has left them; with ``kinds``, it has Calico's CRDs."""

    def __init__(self, objects: Iterable[JsonObject], *, kinds: bool = True) -> None:
        super().__init__(FakeClock())
        self.listed = [copy.deepcopy(each) for each in objects]
        self.pods: list[JsonObject] = []
        self.custom.append(Resource("cilium.io", "ciliumnodes", "v2", "CiliumNode"))
        for kind in _CALICO if kinds else ():
            self.custom.append(Resource(GROUP, re.sub("y$", "ie", kind.lower()) + "s", "v1", kind))
        self.before_get.append(self._publish)
        self._publish()

    def _publish(self) -> None:
        self.objects.clear()
        for each in (*self.listed, *self.pods):
            self.objects[each["kind"], each["metadata"].get("namespace", ""), each["metadata"]["name"]] = each

    def _allocate(self) -> None:
        """Leave the Nodes as the test has set them."""

    def _start_pods(self) -> None:
        """Leave the pods in the state that the test has set."""

    def run_pod(self, daemonset: str, node: str, *, ready: bool = True) -> None:
        condition = {"type": "Ready", "status": str(ready)}
        self.pods.append(
            {
                "kind": "Pod",
                "metadata": {
                    "namespace": next(x["metadata"]["namespace"] for x in self.listed if x["kind"] == "DaemonSet"),
                    "name": f"{daemonset}-{node}",
                    "ownerReferences": [{"kind": "DaemonSet", "name": daemonset}],
                },
                "spec": {"nodeName": node},
                "status": {"phase": "Running", "conditions": [condition]},
            }
        )


class TableSsh:
    """Hosts that respond with the result of ``answer``."""

    def __init__(
        self, answer: Callable[[Host, Sequence[str]], SshResult] = lambda _host, _argv: SshResult(0, "", "")
    ) -> None:
        self._answer = answer

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        del stdin, timeout
        return self._answer(host, argv)


def clients(
    api: ObjectsApi, *, etcd: FakeEtcd | None = None, ssh: TableSsh | None = None, **settings: Any
) -> CniClients:
    known = cluster(**settings) if settings else cluster()
    return CniClients(known, api, cast("Any", ssh or TableSsh()), cast("Any", etcd or FakeEtcd.of(M1.name)))


def node(name: str, number: int, *, ready: bool = True, cidr: str = "", **more: Any) -> JsonObject:
    address = {"type": "InternalIP", "address": f"192.0.2.{number}"}
    return {
        "kind": "Node",
        "metadata": {"name": name, "annotations": more.get("annotations", {}), "labels": more.get("labels", {})},
        "spec": {"podCIDR": cidr} if cidr else {},
        "status": {"addresses": [address], "conditions": [{"type": "Ready", "status": str(ready)}]},
    }
