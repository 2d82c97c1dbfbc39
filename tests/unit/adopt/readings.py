"""What the probe reports of a small cluster, from the command lines of its components."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.adopt import variables
from scaler.adopt.model import AdoptionFacts, ClusterReading, HostReading
from scaler.clients.probes.components.collect import ApiServer, SetUp, Unit
from scaler.clients.probes.components.model import HostProperties
from scaler.setup.existing import ApiReading, parse_api

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.adopt.model import Variable

APISERVER = (
    "/opt/kube/bin/kube-apiserver --etcd-servers=https://10.0.0.1:2379 --service-cluster-ip-range=10.68.0.0/16 "
    "--secure-port=6443"
)
MANAGER = "/opt/kube/bin/kube-controller-manager --cluster-cidr=172.20.0.0/16 --node-cidr-mask-size=24"
ETCD = (
    "/opt/kube/bin/etcd --cert-file=/ssl/etcd.pem --key-file=/ssl/etcd-key.pem --trusted-ca-file=/ssl/ca.pem "
    "--listen-client-urls=https://10.0.0.1:2379,http://127.0.0.1:2379"
)
KUBELET = "/opt/kube/bin/kubelet --config=/var/lib/kubelet/config.yaml"
KUBELET_CONFIG = "kind: KubeletConfiguration\nclusterDNS: [169.254.20.10]\nclusterDomain: cluster.local.\n"


def error_of(work: Callable[[], object]) -> Exception | None:
    """Return the error that ``work`` raises, if it does."""
    try:
        work()
    except Exception as e:  # noqa: BLE001 - the test says which ones may be
        return e
    return None


def host(name: str, number: int, *commands: str, server: str = "", **facts: Any) -> HostReading:
    """Return a host on which the components of ``commands`` run; its kubelet uses the API at ``server``."""
    units = []
    for command in commands:
        argv = tuple(command.split())
        component = argv[0].rpartition("/")[2]
        kubelet = component == "kubelet"
        api = (
            ApiServer(path="/etc/kubernetes/kubelet.kubeconfig", line=5, server=server) if kubelet and server else None
        )
        configs = {"/var/lib/kubelet/config.yaml": KUBELET_CONFIG} if kubelet else {}
        versions = {"etcd": "3.6.1"}
        version = versions.get(component, "1.36.2")
        units.append(
            Unit(component=component, files=(), configs=configs, argv=argv, api=api, version=version, running=version)
        )
    binaries = {unit.component: {"path": unit.argv[0], "sha256": "0" * 64} for unit in units} | facts.pop(
        "binaries", {}
    )
    own = AdoptionFacts.model_validate({"hostname": name, "machine_id": name * 3, "binaries": binaries, **facts})
    return HostReading(
        name=name, address=f"10.0.0.{number}", set_up=SetUp(units=tuple(units), machine=HostProperties()), facts=own
    )


def api(**kinds: Any) -> ApiReading:
    """Return an API with the Nodes m1 and n1, Services, and ``daemonsets``."""
    objects: list[dict[str, Any]] = [
        {
            "kind": "Node",
            "metadata": {"name": name, "labels": {"kubernetes.io/arch": "amd64"}},
            "spec": {"podCIDR": f"172.20.{number}.0/24", "unschedulable": number == 1},
            "status": {
                "addresses": [{"type": "InternalIP", "address": f"10.0.0.{number}"}],
                "images": [{"names": ["easzlab.io.local:5000/busybox:1.36", f"only-on-{name}/busybox:1"]}],
            },
        }
        for name, number in (("m1", 1), ("n1", 2))
    ]
    for namespace, name, address in (("default", "kubernetes", "10.68.0.1"), ("kube-system", "kube-dns", "10.68.0.2")):
        metadata = {"name": name, "namespace": namespace}
        port = 443 if name == "kubernetes" else 53
        objects.append(
            {"kind": "Service", "metadata": metadata, "spec": {"clusterIP": address, "ports": [{"port": port}]}}
        )
    objects += [{"kind": "DaemonSet", "metadata": {"name": name}} for name in kinds.get("daemonsets", ())]
    return parse_api("v1.36.2+vendor", objects)


def cluster(
    *, apiserver: str = APISERVER, manager: str = MANAGER, etcd: str = ETCD, server: str = "", **more: Any
) -> ClusterReading:
    """Return a cluster of the master m1 and the worker n1."""
    master = host("m1", 1, apiserver, manager, etcd, KUBELET, server=server, **more.get("master", {}))
    worker = host("n1", 2, KUBELET, server=server, **more.get("worker", {}))
    return ClusterReading(api=more.get("api") or api(), masters=(master,), etcd=(master,), workers=(worker,))


def found(snapshot: ClusterReading) -> dict[str, Variable]:
    return {each.name: each for each in variables.discover("prod", snapshot)}


def value(snapshot: ClusterReading, name: str) -> Any:
    return found(snapshot)[name].value
