"""The model of a worker: what a reference node has, with placeholders for its name and addresses.

Texts are bytes decoded as Latin-1, so that a file in any encoding keeps its exact bytes.
"""

from __future__ import annotations

import posixpath
import re
from typing import TYPE_CHECKING, Annotated, Any, Literal, NamedTuple

import yaml
from pydantic import AfterValidator, Field

from scaler.host.routed import ROUTES_UNIT
from scaler.host.unit_files import ParsedUnit, parse_unit
from scaler.model import backend_lines
from scaler.model.base import Value
from scaler.model.endpoints import API_SERVER_PORT
from scaler.model.state import Taint

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

PLACEHOLDER = re.compile(r"\{\{ *scaler\.(\w+) *\}\}")
# A line with these is written once for every other node.
PEER_FIELDS = ("peer_ip", "peer_pod_cidr", "peer_ip6", "peer_pod_cidr6")


def is_plain_path(path: str) -> bool:
    """Return whether a model can have ``path``."""
    return bool(re.fullmatch(r"(/[\w.@+:=-]+)+", PLACEHOLDER.sub("x", path))) and not {".", ".."} & set(path.split("/"))


def _normal(path: str) -> str:
    if not is_plain_path(path):
        raise ValueError("is not a plain absolute path")
    return path


HostPath = Annotated[str, AfterValidator(_normal)]
_Unit = Annotated[str, Field(pattern=r"^\w[\w.@-]*\.(service|socket)$")]
_Owner = Annotated[str, Field(pattern=r"^[\w-]+:[\w-]+$")]


class NodeValues(NamedTuple):
    """The values of the placeholders for one node."""

    node_name: str
    node_ip: str
    node_ip6: str = ""
    pod_cidr: str = ""
    pod_cidr6: str = ""

    @property
    def routes(self) -> dict[str, str]:
        """The node's pod CIDRs, by its address in the same family."""
        pairs = ((self.node_ip, self.pod_cidr), (self.node_ip6, self.pod_cidr6))
        return {address: cidr for address, cidr in pairs if address and cidr}

    def fill(self, text: str) -> str:
        """Return ``text`` with these values."""
        return fill_placeholders(text, self._asdict())


class ModelFile(Value):
    """A text file. The operator provides a ``secret`` one; without ``compare`` it may differ from running nodes."""

    mode: str = Field(default="0644", pattern=r"^0[0-7]{3}$")
    secret: bool = False
    compare: bool = True
    crlf: bool = False


class PodFile(Value):
    """A file that pods need from the host: ``copied`` from a running node at each join, or else only named.

    Without a ``required`` one, no pod gets a network.
    """

    needed_by: str
    copied: bool = True
    required: bool = False


class Program(Value):
    """A binary that is copied from a running node."""

    sha256: str = Field(pattern=r"^[0-9a-f]{64}$")
    compare: bool = True


class Client(Value):
    """A kubeconfig that is written with a new certificate."""

    kubeconfig: HostPath
    server: str = Field(pattern=r"^https://\S")
    user: str
    group: str = ""
    # The kubeconfig's tls-server-name.
    server_name: str = ""


class Serving(Value):
    """The kubelet's serving certificate, where its configuration names one; ``names`` has addresses, too."""

    certificate: HostPath
    key: HostPath
    names: tuple[str, ...]


class Kubelet(Client):
    """The kubelet's credentials and directories; with ``uses_hostname`` its Node has the host's own name."""

    config: HostPath | None = None
    cert_dir: HostPath = "/var/lib/kubelet/pki"
    root_dir: HostPath = "/var/lib/kubelet"
    serving: Serving | None = None
    requests_serving: bool = False
    uses_hostname: bool = False


class ControlPlane(Value):
    """What the control plane does for a new node; ``needs_names``: API servers find kubelets by name."""

    needs_names: bool = False
    allocates_pod_cidrs: bool = False
    network_daemonset: bool = False
    # The masters have static routes to pods, although they are no nodes.
    needs_routes: bool = False
    certificate_days: int = Field(default=365, ge=0, le=1_000_000)
    api_port: int = API_SERVER_PORT


class WorkerModel(Value):
    """``index.yml`` of a model, and the ``texts`` of its files."""

    version: Literal[1]
    reference: str
    verified: tuple[str, ...] = ()
    undecided: tuple[str, ...] = ()
    # Started before ``units``. They set rules in the kernel and end, which systemd may count as a failure.
    setup_units: tuple[_Unit, ...] = ()
    units: tuple[_Unit, ...]
    kubelet: Kubelet
    kube_proxy: Client | None = None
    control_plane: ControlPlane = ControlPlane()
    labels: dict[str, str] = Field(default={})
    taints: tuple[Taint, ...] = ()
    annotations: dict[str, str] = Field(default={})
    hosts: tuple[str, ...] = ()
    # The names in ``hosts`` that are, or were, those of nodes.
    nodes: tuple[str, ...] = ()
    directories: tuple[HostPath, ...] = ()
    packages: dict[HostPath, str] = Field(default={})
    programs: dict[HostPath, Program] = Field(default={})
    files: dict[HostPath, ModelFile] = Field(default={})
    owners: dict[HostPath, _Owner] = Field(default={})
    pod_files: dict[HostPath, PodFile] = Field(default={})
    ignored: tuple[HostPath, ...] = ()
    # Never part of a plan's output or a journal: the operator may have provided secrets.
    texts: dict[str, str] = Field(default={}, exclude=True, repr=False)

    def uses(self, field: str) -> bool:
        """Return whether a file, or the serving certificate, has the placeholder ``field``."""
        names = self.kubelet.serving.names if self.kubelet.serving else ()
        return any(field in PLACEHOLDER.findall(text) for text in (*self.texts.values(), *names))

    @property
    def lacks_routes(self) -> bool:
        """Whether each node has a pod CIDR, and neither a unit nor a DaemonSet sets the routes to the others."""
        has_daemon = self.control_plane.network_daemonset or ROUTES_UNIT in self.units
        return self.uses("pod_cidr") and not self.uses("peer_ip") and not has_daemon

    @property
    def has_static_pods(self) -> bool:
        """Whether one of the files is the manifest of a pod."""
        return any(re.search(r"kind\W+Pod\b", text) for text in self.texts.values())

    def paths_on(self, node: NodeValues) -> list[str]:
        """Return where ``node`` gets the files."""
        return [node.fill(path) for path in self.files]

    def path_of(self, program: str) -> str:
        """Return where the nodes have ``program``; empty if they do not have it."""
        return next((path for path in (*self.programs, *self.packages) if path.endswith(f"/{program}")), "")

    @property
    def kubelet_config(self) -> dict[str, Any]:
        """The kubelet's configuration file, with the flags that decide whether it starts on a host."""
        try:
            found = yaml.safe_load(PLACEHOLDER.sub("x", readable(self.texts.get(self.kubelet.config or "", ""))))
        except yaml.YAMLError:
            found = None
        flags = {"failSwapOn": "--fail-swap-on=false", "failCgroupV1": "--fail-cgroupv1=false"}
        off = {field: False for field, flag in flags.items() if any(flag in text for text in self.texts.values())}
        return (found if isinstance(found, dict) else {}) | off

    @property
    def leftovers(self) -> list[str]:
        """The files that the units would read, although they are not in the model."""
        optional: set[str] = set()
        for text in self.texts.values():
            values = parse_unit(text).values("EnvironmentFile")
            optional.update(value.removeprefix("-") for value in values if value.startswith("-/"))
        return [self.kubelet.kubeconfig, *sorted(optional - {*self.files, *self.ignored})]

    @property
    def node_names(self) -> set[str]:
        """The names that the model knows as names of present or former nodes."""
        return {*self.nodes, *self.verified, self.reference}

    def parsed_unit(self, name: str) -> ParsedUnit:
        """Return the unit ``name`` with its drop-ins."""
        paths = [path for path in self.texts if path.endswith(f"/{name}")]
        drop_ins = [path for path in self.texts if f"/{name}.d/" in path]
        paths += sorted(drop_ins, key=posixpath.basename)
        return parse_unit(*(self.texts[path] for path in paths))

    def with_nodes(self, names: Iterable[str]) -> WorkerModel:
        """Return the model that also knows ``names`` as those of nodes, as far as ``hosts`` has them."""
        listed = {name for line in self.hosts for name in line.lower().split()}
        return self.model_copy(update={"nodes": tuple(sorted(listed & {*self.nodes, *names}))})

    def with_masters(self, masters: Mapping[str, str]) -> WorkerModel:
        """Return the model whose local load balancer has ``masters``, which are addresses by name."""
        texts, port = {}, self.control_plane.api_port
        for path, text in self.texts.items():
            # Each present backend counts as a master, so it is removed unless ``masters`` has it.
            present = {host: host for host in backend_lines.hosts(text, port)}
            texts[path] = backend_lines.with_backends(text, {**present, **masters}, masters, port=port)
        return self.model_copy(update={"texts": texts})

    def rendered(self, values: NodeValues, routes: Mapping[str, str]) -> dict[str, str]:
        """Return the files of a node by their paths in the model; ``routes`` are pod CIDRs by their node's address."""
        own_addresses = {values.node_ip, values.node_ip6}
        peers = [peer_values(address, cidr) for address, cidr in routes.items() if address not in own_addresses]
        return {path: _render(text, values, peers) for path, text in self.texts.items()}


def _render(text: str, values: NodeValues, peers: Sequence[dict[str, str]]) -> str:
    """Fill the placeholders of a file. A line for peers is repeated for each peer of its address family."""
    lines = []
    for line in text.split("\n"):
        if is_for_peers(line):
            same_family = [peer for peer in peers if is_for_peers(line, peer)]
            lines += [fill_placeholders(line, values._asdict() | peer) for peer in same_family]
        else:
            lines.append(values.fill(line))
    return "\n".join(lines)


def placeholder(field: str) -> str:
    """Return the placeholder for ``field``."""
    return f"{{{{ scaler.{field} }}}}"


def fill_placeholders(text: str, values: Mapping[str, str]) -> str:
    """Return ``text`` with ``values`` for its placeholders. Nothing else in it has a meaning."""
    return PLACEHOLDER.sub(lambda found: values.get(found[1], found[0]), text)


def peer_values(address: str, cidr: str) -> dict[str, str]:
    """Return the values of the placeholders for the route to another node's pods, in the family of ``address``."""
    return dict(zip(PEER_FIELDS[2:] if ":" in address else PEER_FIELDS[:2], (address, cidr), strict=True))


def is_for_peers(line: str, fields: Iterable[str] = PEER_FIELDS) -> bool:
    """Return whether ``line`` is written once for every other node, with one of ``fields``."""
    return not set(fields).isdisjoint(PLACEHOLDER.findall(line))


def readable(text: str) -> str:
    """Return the text of a file for people and parsers."""
    return text.encode("latin-1").decode(errors="replace")
