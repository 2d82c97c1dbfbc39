"""Read a running master or etcd member as the reference for new hosts. The result is kept only in memory."""

from __future__ import annotations

import re
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.ssh.addresses import ipv6_addresses, node_ip6
from scaler.errors import PreflightError
from scaler.install.reference import permissions
from scaler.install.reference.component_files import find
from scaler.model.endpoints import API_SERVER_PORT, join_host_port
from scaler.model.etcd import client_url, peer_url
from scaler.model.names import is_address
from scaler.model.setting_lines import with_address, with_word
from scaler.model.worker_model import PLACEHOLDER, placeholder
from scaler.pki.certificates import alternative_names

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.install.reference.component_files import ComponentFiles
    from scaler.model.inventory import Host
    from scaler.model.worker_model import WorkerModel

ETCD, APISERVER = "etcd", "kube-apiserver"
CONTROL_PLANE = (APISERVER, "kube-controller-manager", "kube-scheduler")
_PAIRS = (
    ("tls-cert-file", "tls-private-key-file"),
    ("etcd-certfile", "etcd-keyfile"),
    ("kubelet-client-certificate", "kubelet-client-key"),
    ("proxy-client-cert-file", "proxy-client-key-file"),
    ("cert-file", "key-file"),
    ("peer-cert-file", "peer-key-file"),
)


class Leaf(NamedTuple):
    """The paths of a certificate and its key."""

    certificate: str
    key: str


@dataclass
class Part:
    """etcd, or the three components of the control plane, as they are set up on ``host``."""

    host: Host
    setup: ComponentFiles
    # Files that must have the same content on all hosts.
    shared: frozenset[str] = frozenset()
    # The IPv6 addresses of ``host`` and of the new hosts, by name, if the components use one.
    addresses6: Mapping[str, str] = field(default_factory=dict)

    @property
    def is_etcd(self) -> bool:
        """Whether this part is etcd, and not the control plane."""
        return ETCD in self.setup.commands

    def setting(self, flag: str, component: str = "") -> str:
        """Return a setting of ``component``, by default of etcd or the API server."""
        section, name = field_of(flag)
        field = f"{section}.{name}" if section else name
        return self.setup.setting(
            component or next(iter(self.setup.commands)), flag, field, bare="true" * ("cluster" in flag)
        )

    @property
    def api_port(self) -> int:
        """The port of the API server."""
        return int(self.setup.setting(APISERVER, "secure-port") or API_SERVER_PORT)

    @property
    def leaves(self) -> set[Leaf]:
        """The paths of the components' certificates and keys, which are issued again for each new host."""
        pairs = (
            Leaf(*(self.setting(flag, name) for flag in flags)) for name in self.setup.commands for flags in _PAIRS
        )
        return {leaf for leaf in pairs if self.setup.text(leaf.certificate)}

    @property
    def certificates(self) -> dict[str, str]:
        """The host's own certificates from files and kubeconfigs, as PEM, by path."""
        own = {path: each for path, each in self.setup.kubeconfigs.items() if path not in self.shared}
        embedded = {path: each.certificate for path, each in own.items() if each.certificate}
        return {leaf.certificate: self.setup.text(leaf.certificate) for leaf in sorted(self.leaves)} | embedded

    @property
    def tls(self) -> dict[str, str]:
        """The paths of the CA, certificate and key with which etcd or the API server connects to etcd members."""
        flags = ("peer-trusted-ca-file", *_PAIRS[-1]) if self.is_etcd else ("etcd-cafile", *_PAIRS[1])
        return dict(zip(("ca_file", "certificate", "key"), map(self.setting, flags), strict=True))

    @property
    def paths_to_reset(self) -> list[str]:
        """The directories that only etcd writes to."""
        top = self.setting("data-dir").rstrip("/")
        own = [top if "etcd" in top.rpartition("/")[2] else f"{top}/member", self.setting("wal-dir")]
        return [path for path in own if self.is_etcd and path.startswith("/")]

    @property
    def data_directories(self) -> list[str]:
        """The directories in which etcd keeps its data; it expects mode 0700."""
        return [
            path for flag in ("data-dir", "wal-dir") if self.is_etcd and (path := self.setting(flag)).startswith("/")
        ]

    def replace_identity(self, text: str, host: Host) -> str:
        """Return ``text`` with the reference's name and addresses replaced by the name and addresses of ``host``."""
        for old, new in (*self._addresses(host), (self.host.name, host.name)):
            text = with_word(text, old, new)
        return text

    def server_for(self, server: str, host: Host) -> str:
        """Return the URL for a kubeconfig on ``host``, where the reference's kubeconfig has ``server``."""
        server = with_own_server(server, self.host, host.address, self.api_port)
        renamed = self.replace_identity(server, host)
        return server if renamed == server else _without_balancer(renamed, host.address, self.api_port)

    def replace_addresses(self, text: str, host: Host) -> str:
        """Return the settings in ``text`` with the reference's own addresses replaced by the addresses of ``host``."""
        for old, new in self._addresses(host):
            text = with_address(text, old, new)
        return text

    def _addresses(self, host: Host) -> Iterator[tuple[str, str]]:
        yield self.host.address, host.address
        if host.name in self.addresses6:
            yield self.addresses6[self.host.name], self.addresses6[host.name]

    def member_name(self, host: Host) -> str:
        """Return the etcd member name for ``host``.

        If the reference's member name contains its host name or address, the new name follows the same pattern.
        Otherwise it is the name of ``host``.
        """
        name = self.replace_identity(self.setting("name"), host)
        return host.name if name == self.setting("name") else name


def field_of(flag: str) -> tuple[str, str]:
    """Return the section, if any, and the name that etcd's configuration file has for ``flag``."""
    name = flag.removeprefix("peer-")
    if not name.endswith(("-file", "client-cert-auth")):
        return "", flag
    return ("client-transport-security" if name == flag else "peer-transport-security"), name


def read(
    ssh: Ssh,
    host: Host,
    components: Sequence[str],
    files: Mapping[str, frozenset[str]] | None = None,
    *,
    secrets: bool = True,
) -> Part:
    """Read ``components`` on ``host``; raises PreflightError if scaler cannot reproduce them.

    ``files`` has further paths that each component is known to use. With ``secrets``, keys and tokens are read too.
    """
    shared = frozenset(path for name in components for path in (files or {}).get(name, ()))
    part = Part(host, find(ssh, host, components, paths=sorted(shared), secrets=secrets), shared)
    if obstacles := dict(_obstacles(part, components)):
        remedies = "; ".join(dict.fromkeys(obstacles.values()))
        raise PreflightError(
            f"{host.name}: {'; '.join(obstacles)}", hint=f"on {host.name}, {remedies}; nothing was changed"
        )
    return part


def must_serve_other_hosts(parts: Sequence[Part]) -> None:
    """Raise PreflightError unless etcd is used with TLS, at the address of its host."""
    for part in parts:
        obstacles = [] if all(part.tls.values()) else ["etcd is used without TLS"]
        urls = {"initial-advertise-peer-urls": peer_url(part.host), "advertise-client-urls": client_url(part.host)}
        for flag, url in urls.items() if part.is_etcd else ():
            if part.setting(flag).split(",")[0] != url:
                obstacles.append(f"etcd has --{flag}={part.setting(flag)}, not {url}")
        if obstacles:
            raise PreflightError(
                f"{part.host.name}: {'; '.join(obstacles)}",
                hint="if it is the only master and member: scaler add-master HOST HOST; otherwise change that on "
                "each member; nothing was changed",
            )


def host_pattern(host: Host) -> str:
    """Return a regular expression for ``host`` in a URL: its addresses, and its names with any domain."""
    names = (
        re.escape(name) if is_address(name) else rf"{re.escape(name.partition('.')[0])}(?:\.[\w.-]*)?"
        for name in sorted(host.aliases)
    )
    return rf"\[?(?:{'|'.join(names)})\]?"


def with_own_server(text: str, reference: Host, address: str, port: int) -> str:
    """Return a URL, a kubeconfig or a --master flag with ``address`` in place of the API server of ``reference``."""
    server = rf"""(?i)((?:^|\bserver"?:\s*|--master[= ]+)["']?https://){host_pattern(reference)}:{port}\b"""
    return re.sub(server, lambda found: found[1] + join_host_port(address, port), text)


def node_with_own_server(model: WorkerModel, reference: Host) -> WorkerModel:
    """Return the model of the node on the master ``reference``, so that no copy uses the reference's API server."""
    address, port = placeholder("node_ip"), model.control_plane.api_port
    texts = {path: with_own_server(text, reference, address, port) for path, text in model.texts.items()}
    clients = {}
    for name, client in (("kubelet", model.kubelet), ("kube_proxy", model.kube_proxy)):
        if client is None:
            continue
        server = with_own_server(client.server, reference, address, port)
        names_reference = with_word(server, reference.name, "") != server
        if names_reference or PLACEHOLDER.search(server):
            server = _without_balancer(server, address, port)
            master_flag = re.compile(rf"""(--master[= ]+["']?){re.escape(client.server)}(?![\w.:-])""")
            texts = {path: master_flag.sub(rf"\g<1>{server}", text) for path, text in texts.items()}
        clients[name] = client.model_copy(update={"server": server})
    return model.model_copy(update={**clients, "texts": texts})


def _without_balancer(own_url: str, address: str, port: int) -> str:
    """Return a master's ``own_url`` if it has the API's ``port``, or else the URL of the API server at ``address``.

    On the reference, another port belongs to a load balancer, which the new master may lack.
    """
    if own_url.rstrip("/").endswith(f":{port}"):
        return own_url
    return f"https://{join_host_port(address, port)}"


def with_ipv6(ssh: Ssh, part: Part, hosts: Sequence[Host]) -> Part:
    """Add the IPv6 addresses of the new ``hosts`` to ``part``, if the reference uses its own IPv6 address.

    The address may be in a setting or a certificate. Raises PreflightError if it is in a setting, and a new host has no
    IPv6 address.
    """
    texts = "\n".join(map(part.setup.text, part.setup.files))
    names = {name for each in part.certificates.values() for name in alternative_names(each)}
    own = [each for each in ipv6_addresses(ssh, part.host) if each != part.host.address]
    listens = [each for each in own if with_address(texts, each, "") != texts]
    old = next(iter(listens or [each for each in own if each in names]), "")
    if not old:
        return part
    new = {host.name: node_ip6(ssh, host, old) for host in hosts if listens or ipv6_addresses(ssh, host)}
    return replace(part, addresses6={part.host.name: old, **new})


def _obstacles(part: Part, components: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield each reason why ``part`` cannot be copied, with the remedy."""
    setup = part.setup
    for name in components:
        if name not in setup.commands or f"{name}.service" not in setup.units:
            yield f"no {name} runs as {name}.service", f"start {name}.service, or give its unit that name"
    yield from permissions.obstacles(setup)
    # The settings of etcd or the API server are read from its process.
    if components[0] in setup.commands:
        yield from _unsupported_settings(part)


def _unsupported_settings(part: Part) -> Iterator[tuple[str, str]]:
    if not part.is_etcd:
        for name in CONTROL_PLANE[1:]:
            if part.setup.setting(name, "leader-elect", "leaderElection.leaderElect").lower() == "false":
                cause = f"{name} runs without leader election, so a second one would work against it"
                yield cause, f"set --leader-elect or leaderElect to true, and restart {name}"
        return
    if part.setting("force-new-cluster") == "true":
        yield "etcd runs with --force-new-cluster", "delete that flag, and restart etcd"
    if not part.setting("data-dir").startswith("/"):
        yield "etcd has no absolute --data-dir", "set --data-dir to the full path of its data, and restart etcd"
