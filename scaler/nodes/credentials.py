"""Find the credentials on a host, and separate the node's own, which are deleted with it, from all others."""

from __future__ import annotations

import base64
import binascii
import re
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.local import safe_yaml
from scaler.clients.ssh import host_script
from scaler.errors import InputError
from scaler.model.base import Value
from scaler.pki import bundles
from scaler.pki.certificates import is_ca
from scaler.pki.names import rights

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from cryptography import x509

    from scaler.clients.probes.node_parts import Parts
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

# Where installers put the credentials of nodes.
NODE_DIRECTORIES = (
    "/etc/kubernetes",
    "/opt/kubernetes",
    "/var/lib/kubernetes",
    "/var/lib/kube-proxy",
    "/etc/cni/net.d",
    "/root/.kube",
)
ETCD_DIRECTORIES = ("/etc/etcd", "/opt/etcd", "/etc/ssl/etcd")
# These directories are searched too, but a credential is not deleted just for being there: home directories may be
# shared with other machines, and an installer may have the only copy of the cluster's original files.
OTHER_DIRECTORIES = ("/home/*/.kube", "/etc/kubeasz", "/opt/k8s", *ETCD_DIRECTORIES, "/etc/calico")
_SECRET_FIELDS = ("client-key-data", "client-key", "token", "tokenFile", "password", "exec", "auth-provider")
_KEY_MARKER = "PRIVATE KEY-----"


class _CredentialFiles(Value):
    """Kubeconfigs, keys and certificates by path, without their secrets."""

    files: dict[str, str]
    of_network: tuple[str, ...] = ()


class Credential(NamedTuple):
    """A file that can be used to log in, and the identity that it gives."""

    path: str
    gives: str


class HostCredentials(NamedTuple):
    """The files that certainly belong to the node, and the other credentials on the host.

    ``is_of_cluster`` means that a kubeconfig of its kubelet or kube-proxy is for this cluster.
    """

    own: tuple[str, ...]
    others: tuple[Credential, ...]
    is_of_cluster: bool = False
    ca_keys: tuple[Credential, ...] = ()
    # The paths of all private keys among the others.
    keys: tuple[str, ...] = ()


class ClusterIdentity(NamedTuple):
    """The CA (PEM) and the server URL by which a cluster is recognized in kubeconfigs."""

    ca: str
    server: str

    def matches(self, clusters: Iterable[tuple[str, str]]) -> list[bool]:
        """Return for each (CA, server) pair whether it is this cluster; the server decides only without a CA."""
        return [bundles.same_cluster(ca, self.ca) if ca else server == self.server for ca, server in clusters]


class _Kubeconfig(NamedTuple):
    """A kubeconfig: CA and server of each cluster, and the certificate and files of each user that has a secret."""

    clusters: tuple[tuple[str, str], ...]
    users: tuple[tuple[str, tuple[str, ...]], ...]


def inspect(ssh: Ssh, host: Host, parts: Parts, identity: ClusterIdentity, *, spared: str = "") -> HostCredentials:
    """Return the credentials on ``host``, a node of the cluster with ``identity``.

    ``spared`` is the path of scaler's own kubeconfig, if scaler runs on this host.
    """
    found = _read(ssh, host, parts, *OTHER_DIRECTORIES)
    return classify(found.files, parts, identity, spared=spared, of_network=found.of_network)


def certificates_of(ssh: Ssh, host: Host, parts: Parts, user: str) -> set[x509.Certificate]:
    """Return the certificates of ``user`` on ``host``, in files of their own or in kubeconfigs."""
    files = _read(ssh, host, parts).files
    configs = filter(None, (_parse_kubeconfig(path, text, files) for path, text in files.items()))
    found = bundles.certificates("\n".join([*files.values(), *(pem for each in configs for pem, _ in each.users)]))
    return {each for each in found if f"CN={user}" in {name.rfc4514_string() for name in each.subject}}


def _read(ssh: Ssh, host: Host, parts: Parts, *more: str) -> _CredentialFiles:
    places = [*NODE_DIRECTORIES, *more, parts.directory, parts.certificates]
    request = {"places": list(dict.fromkeys(places)), "files": [*parts.kubeconfigs, parts.key]}
    return host_script.read(
        ssh, host, "credentials.read", request, _CredentialFiles, failed="its credentials could not be read"
    )


def classify(
    files: Mapping[str, str],
    parts: Parts,
    identity: ClusterIdentity,
    *,
    spared: str = "",
    of_network: Iterable[str] = (),
) -> HostCredentials:
    """Find the credentials among ``files``, and separate the node's own from the others.

    The node owns the kubeconfigs of its kubelet and kube-proxy, the key and token files that they refer to, the keys
    that the kubelet manages, and kubeconfigs in node directories that are for this cluster alone. It also owns the keys
    beside the CNI configuration. ``of_network`` are the files that the CNI configuration refers to; the node owns a key
    among them if the key is in a node directory or in /etc/calico.

    If a control plane or etcd also runs on the host, the node owns no file, since these components may use the same
    files.
    """
    configs = {path: config for path, text in files.items() if (config := _parse_kubeconfig(path, text, files))}
    node_configs = [configs[path] for path in parts.kubeconfigs if path in configs]
    is_of_cluster = any(any(identity.matches(config.clusters)) for config in node_configs)
    # The administrator's kubeconfig may be for a load balancer that has a CA of its own.
    identity = ClusterIdentity(
        "\n".join([identity.ca, *(ca for each in node_configs for ca, _ in each.clusters)]), identity.server
    )
    own = {path for path in parts.kubeconfigs if path in configs}
    own |= {path for config in node_configs for _, paths in config.users for path in paths}
    own |= {path for path, text in files.items() if _KEY_MARKER in text and _is_kubelet_key(path, parts)}
    copies = (path for path in files if "/cni/net.d/" in path and path not in configs)
    keys = (path for path in (*of_network, *copies) if _KEY_MARKER in files.get(path, ""))
    own |= {path for path in keys if is_below(path, NODE_DIRECTORIES) or "/etc/calico/" in path}
    others = {}
    for path, config in configs.items():
        ours = identity.matches(config.clusters)
        if config.users and any(ours) and path not in own:
            others[path] = "; ".join(dict.fromkeys(rights(pem) or "a token" for pem, _ in config.users))
            if all(ours) and path != spared and is_below(path, (*NODE_DIRECTORIES, parts.directory)):
                own.add(path)
    for path in files:
        if _KEY_MARKER in files[path] and path not in configs:
            others[path] = rights(_certificate_of(path, files)) or "a private key"
    if parts.control_plane:
        others |= dict.fromkeys(own, f"perhaps used by {', '.join(parts.control_plane)}, which runs there")
        own = set()
    if f"{parts.certificates}/kubelet.key" in own:
        # A kubelet does not start with only one file of its self-signed pair.
        own |= files.keys() & {f"{parts.certificates}/kubelet.crt"}
    left = tuple(Credential(path, gives) for path, gives in sorted(others.items()) if path not in own)
    key_paths = tuple(path for path, _ in left if path not in configs and _KEY_MARKER in files.get(path, ""))
    ca_keys = tuple(each for each in left if each.path in key_paths and _is_ca_key(each.path, files))
    return HostCredentials(tuple(sorted(own)), left, is_of_cluster, ca_keys, key_paths)


def _is_ca_key(path: str, files: Mapping[str, str]) -> bool:
    found = bundles.certificates(_certificate_of(path, files))
    # is_ca also accepts a certificate without extensions, which may be a client's.
    return bool(found and found[0].extensions and is_ca(found[0]))


def _parse_kubeconfig(path: str, text: str, files: Mapping[str, str]) -> _Kubeconfig | None:
    """Parse ``text`` as a kubeconfig; return None if it is not a valid kubeconfig."""
    try:
        parsed = safe_yaml.load(path, text)
        if not isinstance(parsed, dict) or parsed.get("kind") != "Config":
            return None
        clusters = [dict(each["cluster"] or {}) for each in parsed.get("clusters") or ()]
        users = [dict(each.get("user") or {}) for each in parsed.get("users") or ()]
    except InputError, KeyError, TypeError, ValueError, AttributeError:
        return None
    directory = PurePosixPath(path).parent
    return _Kubeconfig(
        tuple(
            (_pem(cluster, "certificate-authority", directory, files), str(cluster.get("server", "")))
            for cluster in clusters
        ),
        tuple(
            (
                _pem(user, "client-certificate", directory, files),
                tuple(str(directory / user[name]) for name in ("client-key", "tokenFile") if user.get(name)),
            )
            for user in users
            if any(user.get(name) for name in _SECRET_FIELDS)
        ),
    )


def _pem(fields: Mapping[str, Any], name: str, directory: PurePosixPath, files: Mapping[str, str]) -> str:
    """Return the certificate ``name`` of a kubeconfig entry, from embedded data or from the referenced file."""
    if data := fields.get(f"{name}-data"):
        try:
            return base64.b64decode(data).decode()
        except binascii.Error, UnicodeDecodeError:
            return ""
    return files.get(str(directory / fields[name]), "") if fields.get(name) else ""


def _is_kubelet_key(path: str, parts: Parts) -> bool:
    """Return whether ``path`` is a key that the kubelet manages, or its serving key in a directory of Kubernetes."""
    file = PurePosixPath(path)
    kept = str(file.parent) == parts.certificates and file.name.startswith("kubelet")
    return kept or (path == parts.key and is_below(path, (*NODE_DIRECTORIES, parts.directory, parts.certificates)))


def is_below(path: str, places: Iterable[str]) -> bool:
    """Return whether ``path`` is in one of the directories ``places``."""
    return any(PurePosixPath(path).is_relative_to(place) for place in places)


def _certificate_of(path: str, files: Mapping[str, str]) -> str:
    """Return the certificate of the key at ``path``: from the same file, or from one with a matching name."""
    if bundles.certificates(files[path]):
        return files[path]
    stem = re.sub(r"([-_.]key)?\.(pem|key)$", "", path)
    return next((text for name in _certificate_paths(stem) if bundles.certificates(text := files.get(name, ""))), "")


def _certificate_paths(stem: str) -> Iterator[str]:
    return (f"{stem}{ending}" for ending in (".pem", ".crt", ".cert", "-cert.pem"))
