"""Copy the host files that a node's CNI configuration refers to or its DaemonSets mount, or warn about them.

The stored model has only their paths. Each join reads them from a running node, so no key is kept on this machine, and
a renewed certificate or a new DaemonSet needs no new model.
"""

from __future__ import annotations

import re
from collections import defaultdict
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, NamedTuple

from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from pydantic import Field

from scaler.clients.kube import pods
from scaler.clients.ssh import host_script, on_each
from scaler.errors import PreflightError, ScalerError
from scaler.host.read.files import CNI_DIRECTORY, uncommented
from scaler.install.reference import stored, system
from scaler.install.reference.build import with_placeholders
from scaler.install.reference.component_files import FoundFile
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.worker_model import ModelFile, NodeValues, PodFile, is_plain_path
from scaler.pki import bundles
from scaler.pki.alike import identity
from scaler.pki.certificates import alternative_names

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

    from scaler.clients.kube import Kube
    from scaler.clients.ssh import Ssh
    from scaler.install.workers import PlanningSession
    from scaler.model.inventory import Host
    from scaler.model.plans.plan import FromModel
    from scaler.model.state import ClusterState, Node
    from scaler.model.worker_model import WorkerModel

_SYSTEM_PATH = re.compile(
    r"/(proc|sys|dev|run|var/run|tmp|boot|(usr/)?lib/modules|usr/src)(/|$)|.*/logs?(/|$)"
    r"|(/[^/]*|/usr/[^/]*|.*/s?bin|/etc/(ssl|ssl/certs|pki|localtime|timezone|[^/]*-release))$"
    r"|.*/ca-(certificates|bundle|trust)\b"
)
_SETTINGS = ("/etc", "/opt", "/usr/local")
# Files that network DaemonSets generate in the CNI configuration directory.
_GENERATED = re.compile(r"kubeconfig|/calico-tls/|\.(conf|conflist|json)$")
_UNREADABLE = "the files that pods need could not be read"


class _Mount(NamedTuple):
    path: str
    type: str
    daemonset: str
    writable: bool


class _File(Value):
    """Facts about a file, without its content.

    ``installed`` marks a path that is never copied: a binary, a large file, a data directory or a package's directory.
    """

    digest: str = Field(repr=False)
    installed: bool
    is_pem: bool
    has_key: bool
    certificates: tuple[str, ...]
    has_own_values: bool

    @property
    def content(self) -> str:
        """The value by which nodes' files are compared: the public keys of a certificate file, else the digest.

        ``certs renew`` signs a shared key once for each host, so certificates for the same key may differ.
        """
        keys = (each.public_key() for each in bundles.certificates("\n".join(self.certificates)))
        pems = (key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode() for key in keys)
        return "".join(pems) if self.is_pem and self.certificates else self.digest


class _Scan(Value):
    named: tuple[str, ...] = ()
    mounted: dict[str, tuple[str, ...]] = Field(default={})
    files: dict[str, _File] = Field(default={})
    pairs: dict[str, str] = Field(default={})


class _Contents(Value):
    files: dict[str, FoundFile]


class _Missing(Value):
    paths: tuple[str, ...]


class PodNeeds(NamedTuple):
    """The host files and directories that one node's pods need, besides the files of the model.

    ``pairs`` has the path of each key's certificate.
    """

    values: NodeValues
    needed: dict[str, PodFile]
    files: dict[str, _File]
    directories: tuple[str, ...]
    pairs: dict[str, str]

    def generalize(self, text: str) -> str:
        """Return ``text`` with placeholders for the node's name and addresses."""
        return with_placeholders(text, self.values._asdict())

    def names_node(self, path: str) -> bool:
        """Return whether a file has the node's name or address: in its path, its text or a certificate."""
        file = self.files[path]
        names = [name for each in file.certificates for name in (identity(each)[0], *alternative_names(each))]
        return file.has_own_values or any(self.generalize(each) != each for each in (path, *names))

    def shared_identity(self, path: str) -> tuple[str, ...]:
        """Return the issuer, subject and names of a key pair that a CA issued to no particular node; else nothing."""
        certificate = self.pairs.get(path, path)
        if certificate not in self.pairs.values() or self.names_node(certificate) or self.names_node(path):
            return ()
        pem = self.files[certificate].certificates[0]
        leaf = next(iter(bundles.certificates(pem)), None)
        if leaf is None or leaf.issuer == leaf.subject:
            return ()
        return leaf.issuer.rfc4514_string(), leaf.subject.rfc4514_string(), *sorted(alternative_names(pem))

    def shares(self, path: str, other: PodNeeds) -> bool:
        """Return whether this node's file could replace that of ``other``.

        The keys of one identity may differ: kubeasz issues a new one for Calico each time that it adds a node.
        """
        if self.files[path].content == other.files[path].content:
            return True
        shared = self.shared_identity(path)
        return bool(shared) and shared == other.shared_identity(path)

    def select_copies(self, same: Mapping[str, bool]) -> dict[str, PodFile]:
        """Return the needed files, with node-specific and ``installed`` files marked as not copied.

        ``same`` says, by path, whether other nodes have an equal file. A file that is not in ``same`` is node-specific
        if it contains the node's name or address. A pod with a node-specific certificate gets no copied keys either.
        """
        own = {path for path in self.needed if not (same[path] if path in same else not self.names_node(path))}
        users = {self.needed[path].needed_by for path in own if self.files[path].certificates}
        own |= {path for path, need in self.needed.items() if self.files[path].has_key and need.needed_by in users}
        return {
            self.generalize(path) if path in own else path: need.model_copy(
                update={"copied": need.copied and path not in own and not self.files[path].installed}
            )
            for path, need in sorted(self.needed.items())
        }


def inspect(ssh: Ssh, kube: Kube, host: Host, node: Node, model: WorkerModel, known: Collection[str] = ()) -> PodNeeds:
    """Find the host files that the pods on ``node`` need, except the files of ``model`` and the ``known`` paths."""
    values = NodeValues(node.name, node.internal_ip, pod_cidr=node.spec.pod_cidr or "")
    every, known = list(_mounts(kube, node)), [*known, *system.copied_paths(model, host), *model.packages]
    networks = CNI_DIRECTORY.findall(uncommented("\n".join(model.texts.values()))) or ["/etc/cni/net.d"]
    state = [*networks, model.kubelet.root_dir]
    mounts = [each for each in every if _is_provided(each.path) and not _is_in(each.path, state)]
    request = {
        # Without a network DaemonSet, the model already has the CNI configuration and the files that it refers to.
        "networks": networks if model.control_plane.network_daemonset else [],
        "mounts": sorted({each.path for each in mounts if each.type == "File" or not _is_state(each)}),
        "own_values": list(filter(None, values)),
    }
    scan = _Scan()
    if request["networks"] or request["mounts"]:
        scan = host_script.read(ssh, host, "pod_files.read", request, _Scan, failed=_UNREADABLE)
    needed = dict(_mounted_files(scan, mounts, known, state)) | dict(_cni_files(scan, every, networks))
    return PodNeeds(
        values,
        {path: need for path, need in needed.items() if _is_provided(path) and not _is_in(path, known)},
        scan.files,
        tuple(sorted({each.path for each in mounts if each.type == "Directory" and not _is_in(each.path, known)})),
        scan.pairs,
    )


def _mounts(kube: Kube, node: Node) -> Iterator[_Mount]:
    for pod in pods.on_node(kube, node.name):
        containers = (*pod.spec.init_containers, *pod.spec.containers)
        written = {mount.name for each in containers for mount in each.mounts if not mount.read_only}
        for owner in (each.name for each in pod.metadata.owners if each.kind == "DaemonSet"):
            for volume in pod.spec.volumes:
                if source := volume.host_path:
                    path = str(PurePosixPath(source["path"]))
                    yield _Mount(path, source.get("type", ""), owner, volume.name in written)


def _is_in(path: str, places: Iterable[str]) -> bool:
    return any(map(PurePosixPath(path).is_relative_to, places))


def _is_provided(path: str) -> bool:
    """Return whether ``path`` may come from an installer or an operator, and not from the operating system."""
    return is_plain_path(path) and not (_SYSTEM_PATH.match(path) or system.IDENTITY.match(path))


def _is_state(mount: _Mount) -> bool:
    return mount.writable and mount.type != "File" and (mount.type.endswith("OrCreate") or _is_in(mount.path, ["/var"]))


def _mounted_files(
    scan: _Scan, mounts: Sequence[_Mount], known: Collection[str], state: Sequence[str]
) -> Iterator[tuple[str, PodFile]]:
    """Yield the mounted files. A file below several mounts is yielded for each, the innermost mount last."""
    state = [*state, *(each.path for each in mounts if _is_state(each))]
    for mount in sorted(mounts):
        # A directory like /etc/kubernetes/ssl may have keys that the pod does not use, such as the CA's.
        shared = any(_is_in(path, [mount.path]) for path in known)
        for path in (path for path in scan.mounted.get(mount.path, ()) if not _is_in(path, state)):
            file = scan.files[path]
            certain = file.has_key or bool(file.certificates) or mount.type == "File"
            if certain or _is_in(path, _SETTINGS):
                copied = not shared and (certain or not mount.writable)
                yield path, PodFile(needed_by=f"the DaemonSet {mount.daemonset}", copied=copied)


def _cni_files(scan: _Scan, mounts: Sequence[_Mount], networks: Sequence[str]) -> Iterator[tuple[str, PodFile]]:
    """Yield the files of the CNI configuration that no DaemonSet writes."""
    state = [each.path for each in mounts if _is_state(each) and _is_provided(each.path)]
    writable = [each.path for each in mounts if each.writable] or networks
    for path in scan.named:
        if _is_in(path, networks) and _is_in(path, writable):
            if not _GENERATED.search(path):
                yield path, PodFile(needed_by="the CNI configuration", copied=False)
        elif not _is_in(path, state):
            yield path, PodFile(needed_by="the CNI configuration", required=True)


def compare(reference: PodNeeds, others: Sequence[PodNeeds]) -> dict[str, PodFile]:
    """Return the pod files for the model of ``reference``; a file that differs on all ``others`` is not copied."""
    same = {}
    for path in reference.needed:
        if having := [each for each in others if path in each.files]:
            same[path] = any(reference.shares(path, each) for each in having)
    return reference.select_copies(same)


def describe(files: Mapping[str, PodFile]) -> str:
    """List the paths of ``files`` for a message, grouped by the DaemonSet or configuration that needs them."""
    paths = defaultdict(list)
    for path, file in files.items():
        paths[file.needed_by].append(path)
    return "; ".join(f"{', '.join(each)} for {user}" for user, each in paths.items())


def complete(
    session: PlanningSession, state: ClusterState, hosts: Sequence[Host], source: FromModel, known: Collection[str] = ()
) -> tuple[FromModel, list[Finding]]:
    """Add a running node's pod files to ``source``; also return warnings about uncopied files that ``hosts`` lack.

    The hosts get the ``known`` files in another way. Raises PreflightError if their pods would have no network.
    """
    cluster, model = session.cluster, source.model
    worker_model = stored.read(cluster.settings.worker_model) if cluster.settings.worker_model else model
    known = [*known, *worker_model.ignored, *model.files]
    listed = files = {path: file for path, file in worker_model.pod_files.items() if not _is_in(path, known)}
    names = [source.compared] if source.compared else [each.name for each in cluster.masters]
    warnings = []
    for node in (each for each in map(state.node, names) if each and (source.compared or each.ready)):
        host = cluster.hosts()[node.name]
        try:
            needs = inspect(session.ssh, session.kube, host, node, model, known)
        except ScalerError as e:
            message = f"no files for pods are copied from {node.name}: {e.message}"
            warnings.append(
                Finding.action(
                    "pod-files-not-copied", message, fix="check that DaemonSets start on the new nodes: scaler status"
                )
            )
            continue
        # A master may have its own certificate at a path where all workers share one certificate.
        same = {p: file.copied for p, file in listed.items() if source.compared or not file.copied}
        files = needs.select_copies(same)
        if not source.compared:
            # No worker is Ready, so the files come from a master. Leave out files that only the pods of masters need.
            files = listed | {path: file for path, file in files.items() if file.required or path in listed}
        model = _with_copies(session.ssh, host, model, [p for p in files if files[p].copied and p in needs.needed])
        model = model.model_copy(update={"directories": (*model.directories, *needs.directories)})
        break
    files = {path: file.model_copy(update={"copied": path in model.files}) for path, file in files.items()}
    warnings += _check_hosts(session.ssh, hosts, {p: file for p, file in files.items() if not file.copied}, warnings)
    return source.model_copy(update={"model": model.model_copy(update={"pod_files": files})}), warnings


def _with_copies(ssh: Ssh, host: Host, model: WorkerModel, paths: Sequence[str]) -> WorkerModel:
    if not paths:
        return model
    found = host_script.read(ssh, host, "pod_files.contents", {"paths": paths}, _Contents, failed=_UNREADABLE).files
    files = {path: ModelFile(mode=file.mode, secret=True) for path, file in found.items()}
    texts = {path: file.text or "" for path, file in found.items()}
    return model.model_copy(update={"files": model.files | files, "texts": model.texts | texts})


def _check_hosts(
    ssh: Ssh, hosts: Sequence[Host], files: Mapping[str, PodFile], causes: Sequence[Finding]
) -> Iterator[Finding]:
    def find_missing(host: Host) -> dict[str, PodFile]:
        own = {NodeValues(host.name, host.address).fill(path): file for path, file in files.items()}
        found = host_script.read(ssh, host, "pod_files.missing", {"paths": list(own)}, _Missing, failed=_UNREADABLE)
        return {path: own[path] for path in found.paths}

    for name, missing in on_each(hosts if files else (), find_missing).items():
        if isinstance(missing, ScalerError):
            yield Finding.action(
                "pod-files-unchecked", missing.message, fix=f"check that it has {describe(files)}", subject=name
            )
        elif required := {path: file for path, file in missing.items() if file.required}:
            raise PreflightError(
                "\n".join([f"pods on {name} would have no network: it lacks {describe(required)}", *map(str, causes)]),
                hint="these files differ on each node, or no Ready node could provide them: put them "
                f"on {name}, or list them under 'ignored' in the worker model's {stored.INDEX}; to compare the nodes "
                "again: scaler adopt --refresh; nothing was changed",
            )
        elif missing:
            message = f"it lacks files that scaler does not copy: {describe(missing)}"
            yield Finding.action("pod-files-missing", message, fix="put them there if pods need them", subject=name)
