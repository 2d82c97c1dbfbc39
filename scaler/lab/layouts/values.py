"""What the templates of a layout may use, and how they are rendered."""

from __future__ import annotations

import base64
import json
from typing import TYPE_CHECKING, Any, NamedTuple

import jinja2
import yaml

from scaler.clients.ansible.templates import render
from scaler.lab import images
from scaler.lab.network import POD_NETWORK, SERVICE_NETWORK, address6
from scaler.model.versions import reached
from scaler.pki import certificates
from scaler.pki.certificates import CertificateSubject, Pair

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from datetime import datetime

    from scaler.lab.layouts import LabChoices
    from scaler.lab.layouts.model import Group, Layout
    from scaler.lab.machine import LabMachine

DNS = str(SERVICE_NETWORK[10])
POD_NETWORK6 = "fd00:2222::/112"
_DNS_CACHE = "169.254.20.10"
_BESIDE_API_SERVER = 16443
_API_NAMES = "kubernetes kubernetes.default kubernetes.default.svc kubernetes.default.svc.cluster.local"


class Placement(NamedTuple):
    """A host as the templates see it."""

    name: str
    address: str
    pod_cidr: str

    @property
    def address6(self) -> str:
        """Its second address in a dual-stack cluster."""
        return address6(self.address)


class Build(NamedTuple):
    """What all hosts of a cluster share while it is set up."""

    layout: Layout
    masters: tuple[LabMachine, ...]
    workers: tuple[LabMachine, ...]
    places: dict[str, Placement]
    cas: dict[str, Pair]
    now: datetime
    on_cgroup_v1: bool
    versions: Mapping[str, str]
    secret: bytes
    etcd: tuple[LabMachine, ...]
    balancers: tuple[LabMachine, ...]
    choices: LabChoices

    def hosts_in(self, hosts: Group) -> tuple[LabMachine, ...]:
        """Return the hosts that a data file calls ``hosts``."""
        if hosts == "nodes":
            return tuple(host for role in self.layout.nodes for host in self.hosts_in(role))
        if hosts == "all":
            return tuple(
                {each.name: each for each in (*self.masters, *self.workers, *self.etcd, *self.balancers)}.values()
            )
        return {
            "first_master": self.masters[:1],
            "masters": self.masters,
            "workers": self.workers,
            "etcd": self.etcd or self.masters,
            "balancers": self.balancers,
        }[hosts]

    def issue(self, ca: str, subject: CertificateSubject) -> Pair:
        """Return a new certificate for a server that is a client too."""
        return certificates.issue(self.cas[ca], subject, [certificates.SERVER, certificates.CLIENT], self.now)

    def filled(self, text: str, host: LabMachine) -> str:
        """Render a template for ``host``."""
        environment = jinja2.Environment(  # noqa: S701 - unit files and YAML, no HTML
            undefined=jinja2.StrictUndefined, trim_blocks=True, lstrip_blocks=True, keep_trailing_newline=True
        )
        environment.filters["service"] = _service
        return environment.from_string(text).render(**_values(self, host))


def _values(build: Build, host: LabMachine) -> dict[str, Any]:
    """Return what the templates of ``host`` may use."""
    places = [build.places[each.name] for each in build.hosts_in("nodes")]
    masters = [build.places[each.name] for each in build.masters]
    own = build.places[host.name]
    front = (*build.balancers, *build.masters)[0]
    address = front.subnet[-2] if build.balancers and "keepalived" in build.layout.balancer_units else front.address
    endpoint = build.layout.api_name or address
    port = _BESIDE_API_SERVER if build.balancers == build.masters else 6443

    def kubeconfig(server: str, user: str, organization: str = "", token: str = "") -> str:
        pair = build.issue("ca", CertificateSubject(user, organization))
        files = {"ca": build.cas["ca"].certificate, "certificate": pair.certificate, "key": pair.key}
        data = {name: base64.b64encode(pem).decode() for name, pem in files.items()}
        return render("kubeconfig.j2", cluster_name="kubernetes", server=server, user=user, token=token, **data)

    return {
        "host": own,
        "hosts": build.places.values(),
        "versions": build.versions,
        "has_containerd_2": "containerd" in build.versions and reached(build.versions["containerd"], "2.0"),
        "directory_of": build.layout.directory_of,
        "service": _service,
        "token": f"{build.secret[:3].hex()}.{build.secret[3:11].hex()}",
        "encryption_key": base64.b64encode(build.secret[-32:]).decode(),
        "initial_cluster": ",".join(f"{each.name}=https://{each.address}:2380" for each in masters),
        "etcd_servers": ",".join(f"https://{each.address}:2379" for each in masters),
        "masters": masters,
        "workers": [build.places[each.name] for each in build.workers],
        "members": [build.places[each.name] for each in build.hosts_in("etcd")],
        "balancers": [build.places[each.name] for each in build.balancers],
        "endpoint": endpoint,
        "api_port": port,
        "api": f"https://{endpoint}:{port}",
        "kubeconfig_of_files": _kubeconfig_of_files,
        "addresses": lambda each: [place.address for place in each],
        "kubeconfig": kubeconfig,
        "cas": build.cas,
        "pod_cidr": str(POD_NETWORK),
        "service_cidr": str(SERVICE_NETWORK),
        "api_service": str(SERVICE_NETWORK[1]),
        "api_names": f"{_API_NAMES} {endpoint}",
        "pod_cidr6": POD_NETWORK6,
        "dual_stack": build.layout.dual_stack,
        "proxy_mode": build.choices.proxy_mode.value,
        "runtime": build.choices.runtime.value,
        "dns_service": DNS,
        "cluster_dns": _DNS_CACHE if build.choices.dns_cache else DNS,
        "busybox_image": images.BUSYBOX_TAG,
        "coredns_image": images.COREDNS_TAG,
        "pause_image": images.PAUSE_TAG,
        "on_cgroup_v1": build.on_cgroup_v1 and not host.spec.vm,
        "vm": host.spec.vm,
        "bridge": _bridge(own),
        "routes": _routes(own, places),
    }


def _kubeconfig_of_files(server: str, ca: str, credential: str) -> str:
    """Return a kubeconfig that names its files; ``credential`` is the path of the certificate without its ending."""
    cluster = {"certificate-authority": ca, "server": server}
    user = {"client-certificate": f"{credential}.pem", "client-key": f"{credential}-key.pem"}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "kubernetes", "cluster": cluster}],
        "users": [{"name": "user", "user": user}],
        "contexts": [{"name": "default", "context": {"cluster": "kubernetes", "user": "user"}}],
        "current-context": "default",
    }
    return yaml.safe_dump(config, sort_keys=False)


def _bridge(own: Placement) -> str:
    """Return the CNI configuration of a host whose pods are behind a bridge."""
    ipam = {"type": "host-local", "ranges": [[{"subnet": own.pod_cidr}]], "routes": [{"dst": "0.0.0.0/0"}]}
    bridge = {"type": "bridge", "bridge": "cni0", "isGateway": True, "hairpinMode": True, "ipam": ipam}
    portmap = {"type": "portmap", "capabilities": {"portMappings": True}, "snat": True}
    return json.dumps({"cniVersion": "0.4.0", "name": "bridge", "plugins": [bridge, portmap]}, indent=2) + "\n"


def _routes(own: Placement, places: Iterable[Placement]) -> str:
    """Return a unit with the routes to the pods of the other hosts, and masquerading for all other targets."""
    routes = [f"ExecStart=/usr/sbin/ip route replace {p.pod_cidr} via {p.address}" for p in places if p != own]
    return "\n".join(
        [
            "[Unit]",
            "Description=Routes to the pods of other nodes",
            "After=network-online.target",
            "",
            "[Service]",
            "Type=oneshot",
            f"ExecStartPost=/usr/sbin/iptables -t nat -A POSTROUTING -s {POD_NETWORK} ! -d {POD_NETWORK} -j MASQUERADE",
            "RemainAfterExit=yes",
            *(routes or ["ExecStart=/bin/true"]),
            "",
            "[Install]",
            "WantedBy=multi-user.target",
            "",
        ]
    )


def _service(command: str) -> str:
    """Return a unit that runs ``command``, which may have several lines."""
    start = " \\\n  ".join(command.strip().splitlines())
    return f"[Service]\nExecStart={start}\nRestart=always\nRestartSec=3\n\n[Install]\nWantedBy=multi-user.target\n"
