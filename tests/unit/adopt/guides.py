"""A cluster in memory with the facts of a public guide: the objects of its API, and what scripts read on its hosts."""

from __future__ import annotations

import base64
import json
from dataclasses import dataclass, field
from datetime import UTC, datetime
from fnmatch import fnmatch
from ipaddress import ip_network
from typing import TYPE_CHECKING, Any

from scaler.clients.kube import kubeconfig
from scaler.clients.ssh import SshResult
from scaler.pki.certificates import SERVER, CertificateSubject, issue
from tests.certificates import create_ca
from tests.fakes.networks import ObjectsApi, node
from tests.fakes.session import facts
from tests.fakes.ssh import FakeMachine, FakeSsh, request_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from scaler.model.inventory import Host

NUMBERS = {"m1": 1, "n1": 2, "n2": 3, "n3": 4, "lb": 5}
M1, N3, LB, VIP = "192.0.2.1", "192.0.2.4", "192.0.2.5", "192.0.2.99"
NODES = ("m1", "n1", "n2")
CA, ETCD_CA = create_ca("kubernetes"), create_ca("etcd")
CNI_KEY = "/etc/calico/ssl/calico-key.pem"
Json = dict[str, Any]


@dataclass(frozen=True)
class Guide:
    """``network`` is a DaemonSet, or empty for a bridge; ``server`` is in the kubeconfigs of the workers."""

    version: str
    proxy: str
    network: str
    pods: str = "10.244.0.0/16"
    services: str = "10.96.0.0/16"
    server: str = "127.0.0.1:6443"
    masters_server: str = ""
    # The hosts on which HAProxy or nginx is a service.
    balancers: tuple[str, ...] = NODES
    nodes: tuple[str, ...] = NODES
    docker: bool = False
    port: int = 6443
    user: str = "root"
    signer: str = "/ssl/ca.pem"
    certified: tuple[str, ...] = (M1,)
    # A further name in the API server's certificate, and the tls-server-name of the kubelets.
    api_name: str = "kubernetes"
    server_name: str = ""
    has_ca_key: bool = True
    manager_flags: str = ""
    # The hosts whose routes to pods are only in the kernel.
    routed_by_hand: tuple[str, ...] = ()
    etcd_tls: bool = True
    own_etcd_ca: bool = False
    etcd_address: str = M1
    node_mask: int = 24
    proxy_cidr: str = ""
    hosts: str = ""
    cloud_init: bool = False
    reload: str = "systemctl reload lb"
    # More files of each node, and more flags of the kubelet on n2.
    files: dict[str, str] = field(default_factory=dict)
    odd_flags: str = ""
    # The files of a node that the new host has already.
    on_new_host: tuple[str, ...] = ()
    # The content of the key that the CNI configuration names; {} is the name of the node.
    cni_key: str = ""

    def pod_cidrs(self, name: str) -> list[str]:
        masks = zip(map(ip_network, self.pods.split(",")), (self.node_mask, 120), strict=False)
        return [f"{pods[NUMBERS[name] << (pods.max_prefixlen - mask)]}/{mask}" for pods, mask in masks]

    def gateways(self, name: str) -> dict[str, str]:
        peers = [node for node in self.nodes if node != name and name in self.routed_by_hand]
        return {self.pod_cidrs(peer)[0]: self.addresses(peer)[0] for peer in peers}

    def addresses(self, name: str) -> list[str]:
        return [f"192.0.2.{NUMBERS[name]}", *[f"2001:db8::{NUMBERS[name]}"] * ("," in self.pods)]

    def api(self) -> ObjectsApi:
        api = ObjectsApi([*map(self._node, self.nodes), *self._objects()])
        api.kubernetes = self.version
        return api

    def _node(self, name: str) -> Json:
        found, cidrs = node(name, NUMBERS[name]), self.pod_cidrs(name)
        found["spec"] = {"podCIDR": cidrs[0], "podCIDRs": cidrs} if self.network else {}
        found["status"]["addresses"] = [{"type": "InternalIP", "address": each} for each in self.addresses(name)]
        runtime = "docker://20.10.24" if self.docker else "containerd://1.7.27"
        found["status"]["nodeInfo"] = {"containerRuntimeVersion": runtime}
        return found

    def _objects(self) -> Iterator[Json]:
        def item(kind: str, name: str, namespace: str = "kube-system", **more: Any) -> Json:
            return {"kind": kind, "metadata": {"name": name, "namespace": namespace}, **more}

        services = ip_network(self.services.partition(",")[0])
        yield item("Service", "kubernetes", "default", spec={"clusterIP": str(services[1])})
        yield item("Service", "kube-dns", spec={"clusterIP": str(services[10]), "ports": [{"port": 53}]})
        if self.network:
            containers = [{"name": name, "image": f"{self.network}:v3.26.0"} for name in _CONTAINERS]
            yield item("DaemonSet", self.network, spec={"template": {"spec": {"containers": containers}}})
        flannel = {"Network": self.pods, "Backend": {"Type": "vxlan"}}
        yield item("ConfigMap", "kube-flannel-cfg", data={"net-conf.json": json.dumps(flannel)})
        yield item("ConfigMap", "cilium-config", data={"ipam": "kubernetes"})
        for number, pods in enumerate(self.pods.split(",")):
            yield item("IPPool", f"pool-{number}", "", spec={"cidr": pods, "ipipMode": "Never" if number else "Always"})


_CONTAINERS = ("calico-node", "kube-flannel", "cilium-agent")


class Hosts(FakeSsh):
    """The hosts of a guide's cluster, and the new host n3, which reaches only addresses that the network has."""

    def __init__(self, guide: Guide) -> None:
        super().__init__({name: FakeMachine({}, proxy_mode=guide.proxy) for name in (*NUMBERS, M1, LB)})
        self.guide = guide
        self.programs.append(self._answer)
        self._names = tuple(dict.fromkeys(("kubernetes", guide.api_name)))
        subject = CertificateSubject("kubernetes", "system:masters", dns=self._names, addresses=guide.certified)
        etcd_ca = ETCD_CA if guide.own_etcd_ca else CA
        api, etcd = (issue(ca, subject, [SERVER], datetime.now(UTC)) for ca in (CA, etcd_ca))
        self._ssl = {
            f"/ssl/{name}{suffix}.pem": pem.decode()
            for name, pair in {"ca": CA, "etcd-ca": etcd_ca, "api": api, "etcd": etcd}.items()
            for suffix, pem in zip(("", "-key"), pair, strict=True)
        }
        if not guide.has_ca_key:
            del self._ssl["/ssl/ca-key.pem"]
        self._certificates = {path: [pem] for path, pem in self._ssl.items() if "key" not in path}
        ca = base64.b64encode(CA.certificate).decode()
        admin = kubeconfig.render(f"https://{guide.server}", ca, kubeconfig.embedded_user(*api)).decode()
        self.administrators = [{"path": "/root/.kube/config", "text": admin}]

    def close(self) -> None:
        pass

    def _answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        name = next(name for name, number in NUMBERS.items() if host.address.endswith(f".{number}"))
        scripts: dict[str, Callable[[str, Json], Json]] = {
            "adopt.read": self._adopt,
            "balancer.read": self._balancer,
            "certificates.read_keys": lambda _, request: {
                "keys": [self._ssl.get(path, "") for path in request["paths"]]
            },
            "components.read": lambda *args: self._adopt(*args)["set_up"],
            "files.read": self._files,
            "node.cloud_init.read": lambda *_: {"rewrites": self.guide.cloud_init, "template": "/hosts.tmpl"},
            "identity.read": lambda *_: {"hostname": name, "files": {}},
            "node.routes.read": self._routes,
            "pod_files.read": self._pod_files,
            "pod_files.contents": lambda *_: {"files": {CNI_KEY: {"text": self.guide.cni_key}}},
        }
        match argv:
            case [_, "-", script] if script in scripts:
                return SshResult(0, json.dumps(scripts[script](name, request_of(stdin))), "")
            case [_, "-", "running.read"] if name == "m1":
                running = {"components": self._commands(name), "certificates": self._certificates}
                return SshResult(0, json.dumps({**running, "proxy_mode": self.guide.proxy}), "")
            case ["uname", "-n"]:
                return SshResult(0, name, "")
            case ["ip", "route", *_]:
                return SshResult(0, "172.17.0.0/16 dev docker0\n" * self.guide.docker, "")
            case ["ip", *options] if "-json" not in options:
                own = [*self.guide.addresses(name), *[VIP] * (name == "m1")]
                own = [f"inet6 {each}/64" if ":" in each else f"inet {each}/24" for each in own]
                return SshResult(0, "".join(f"2: eth0    {each} scope global eth0\n" for each in own), "")
            case [_, "-", "probe.read"]:
                self.machines[name].facts = self._new_host(host, request_of(stdin))
        return None

    def _new_host(self, host: Host, request: Json) -> Json:
        guide = self.guide
        own = [f"{each}/{64 if ':' in each else 24}" for each in guide.addresses(host.name)]
        components = {"names": list(self._commands("n1")), "paths": [], "secrets": False}
        of_nodes = self._files("n1", components)["files"]
        return facts(
            host,
            addresses=guide.addresses(host.name),
            reach=[{"endpoint": each, "error": self._handshake(each, request)} for each in request["endpoints"]],
            links=[
                {"name": "eth0", "mtu": 1500, "addresses": own},
                *[{"name": "docker0", "mtu": 1500, "addresses": ["172.17.0.1/16"]}] * guide.docker,
            ],
            routes=["default", "192.0.2.0/24", *["172.17.0.0/16"] * guide.docker],
            files=[path for path in request["files"] if path not in of_nodes or path in guide.on_new_host],
        )

    def _handshake(self, endpoint: str, request: Json) -> str:
        """Return the error of the new host's connection to ``endpoint``."""
        guide = self.guide
        target = request.get("targets", {}).get(endpoint, {})
        host, _, port = endpoint.rpartition(":")
        address = target.get("address") or host
        if (address, int(port)) == (M1, guide.port):
            return "" if (target.get("name") or host) in {*self._names, *guide.certified} else "wrong certificate"
        return "" if endpoint == guide.server and address in {LB, VIP, "kubernetes"} else "refused"

    def _commands(self, name: str) -> dict[str, list[str]]:
        guide, flags = self.guide, dict[str, str]()
        if name == "m1":
            tls = "--{0}cert-file=/ssl/etcd.pem --{0}key-file=/ssl/etcd-key.pem --{0}trusted-ca-file=/ssl/etcd-ca.pem "
            flags["etcd"] = (tls.format("") + tls.format("peer-")) * guide.etcd_tls + (
                f"--data-dir=/etcd --initial-advertise-peer-urls=https://{guide.etcd_address}:2380 "
                f"--advertise-client-urls=https://{guide.etcd_address}:2379"
            )
            flags["etcd"] += " --listen-client-urls=http://127.0.0.1:2379" * (not guide.etcd_tls)
            flags["kube-apiserver"] = (
                f"--secure-port={guide.port} --service-cluster-ip-range={guide.services} --client-ca-file=/ssl/ca.pem "
                f"--tls-cert-file=/ssl/api.pem --etcd-servers=https://{M1}:2379 --etcd-cafile=/ssl/etcd-ca.pem "
                "--etcd-certfile=/ssl/etcd.pem --etcd-keyfile=/ssl/etcd-key.pem "
                "--kubelet-preferred-address-types=InternalIP"
            )
            flags["kube-controller-manager"] = (
                f"--cluster-cidr={guide.pods} --cluster-signing-cert-file={guide.signer} "
                f"--cluster-signing-key-file={guide.signer.replace('.', '-key.')} {guide.manager_flags}"
            ) + " --allocate-node-cidrs=true" * bool(guide.network)
            flags["kube-scheduler"] = ""
        if name in guide.nodes:
            flags["dockerd" if guide.docker else "containerd"] = ""
            flags["kubelet"] = f"--kubeconfig=/k/kubeconfig --node-ip={','.join(guide.addresses(name))} "
            flags["kubelet"] += guide.odd_flags * (name == "n2")
            flags["kube-proxy"] = f"--cluster-cidr={guide.proxy_cidr or guide.pods}"
        return {component: [f"/bin/{component}", *line.split()] for component, line in flags.items()}

    def _server(self, name: str) -> str:
        return f"https://{(name == 'm1' and self.guide.masters_server) or self.guide.server}"

    def _adopt(self, name: str, _: Json) -> Json:
        api = {"path": "/k/kubeconfig", "line": 1, "server": self._server(name)}
        version = {"etcd": "3.5.21", "containerd": "1.7.27"}.get
        units = [
            {"component": each, "files": [], "argv": argv, "api": api, "version": version(each, self.guide.version)}
            for each, argv in self._commands(name).items()
            if each != "dockerd"
        ]
        own = {
            "hostname": name,
            "machine_id": name,
            "proxy_mode": self.guide.proxy,
            "listeners": [{"address": "::", "port": self.guide.port, "program": "kube-apiserver", "unit": ""}]
            * (name == "m1" and bool(self.guide.masters_server)),
            "certificates": self._certificates,
            "gateways": self.guide.gateways(name),
            "administrators": self.administrators,
        }
        return {"set_up": {"units": units, "machine": {}}, "facts": own}

    def _files(self, name: str, request: Json) -> Json:
        guide = self.guide
        commands = {each: argv for each, argv in self._commands(name).items() if each in request["names"]}
        user = "root" if "kubelet" in commands else guide.user
        texts = {f"/units/{each}.service": f"User={user}\nExecStart={' '.join(commands[each])}\n" for each in commands}
        if "kubelet" in commands:
            texts |= guide.files
            if name in guide.balancers and guide.server.startswith("127."):
                texts["/lb.conf"] = f"listen {guide.server};\n"
            if not guide.network:
                texts["/etc/cni/net.d/10-bridge.conf"] = json.dumps({"subnet": guide.pod_cidrs(name)[0]})
        named = [*request["paths"], *(word.partition("=")[2] for argv in commands.values() for word in argv)]
        texts |= {
            path: text for path, text in (self._ssl | guide.files).items() if any(fnmatch(path, n) for n in named)
        }
        return {
            "units": [path.rpartition("/")[2] for path in texts if path.endswith(".service")],
            "commands": commands,
            "hosts": guide.hosts,
            "gateways": guide.gateways(name),
            "files": {
                path: {"text": None if "-key" in path and not request["secrets"] else texts[path]} for path in texts
            },
            "kubeconfigs": {"/k/kubeconfig": {"server": self._server(name), "server_name": guide.server_name}},
        }

    def _routes(self, name: str, _: Json) -> Json:
        kernel = {cidr: [gateway] for cidr, gateway in self.guide.gateways(name).items()}
        return {"kernel": kernel, "links": ["192.0.2.0/24"]}

    def _pod_files(self, name: str, _: Json) -> Json:
        key = {"installed": False, "is_pem": True, "has_key": True, "certificates": [], "has_own_values": False}
        files = {CNI_KEY: {**key, "digest": self.guide.cni_key.format(name)}} if self.guide.cni_key else {}
        return {"named": list(files), "files": files}

    def _balancer(self, name: str, _: Json) -> Json:
        running = {"unit": "lb.service", "files": {"/lb.conf": f"server {M1}:{self.guide.port};"}, "check": []}
        return {"running": [{**running, "reload": self.guide.reload}] * (name in self.guide.balancers)}
