"""Build the model of a worker from a reference node, and compare it with other workers."""

from __future__ import annotations

import re
import stat
from itertools import zip_longest
from typing import TYPE_CHECKING

from pydantic import ValidationError

from scaler.errors import InputError, PreflightError
from scaler.install.reference.bundle import with_renewal, without_renewal
from scaler.install.reference.units import known_owner
from scaler.model import entry_lines, node_marks
from scaler.model.backend_lines import is_backend
from scaler.model.base import input_error
from scaler.model.worker_model import (
    Client,
    Kubelet,
    ModelFile,
    Program,
    Serving,
    WorkerModel,
    peer_values,
    placeholder,
    readable,
)
from scaler.pki.alike import identity
from scaler.pki.certificates import alternative_names

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from scaler.install.reference.worker import RunningWorker
    from scaler.model.worker_model import ControlPlane


_OVERRIDE = re.compile(r"(?i)(hostname.?override\W+)\{\{ scaler\.node_ip \}\}")
# Lines in which a node's name is expected. The pattern is used only if there is no second worker to compare with.
_NODE_NAME_LINE = re.compile(r"(?i)hostname|node.?name|kubeconfig|\.(pem|crt|key)\b")
_CRI_SOCKET = "kubeadm.alpha.kubernetes.io/cri-socket"


def build(
    workers: Sequence[RunningWorker], control_plane: ControlPlane, reference: str = "", common: Iterable[str] = ()
) -> WorkerModel:
    """Return the model of ``reference``, or of the worker that most other workers equal.

    Differences from other workers are recorded as ``undecided``, unless the operator has named the reference node. The
    lines in ``common`` are known to be the same on all nodes, and get no placeholders.
    """
    candidates = [each for each in workers if reference in {"", each.node.name}]
    if not candidates:
        known = ", ".join(each.node.name for each in workers) or "none"
        raise InputError(
            f"--reference {reference} is not a Ready worker, or could not be read", hint=f"workers: {known}"
        )
    models = []
    for worker in candidates:
        try:
            model = _Builder(worker, [each for each in workers if each is not worker], common, control_plane).model()
        except ValidationError as e:
            raise PreflightError(input_error(f"the model of {worker.node.name}", e).message) from e
        by_node = {each.node.name: list(differences(model, each)) for each in workers}
        verified = tuple(name for name, lines in by_node.items() if not lines)
        undecided = () if reference else tuple(line for lines in by_node.values() for line in lines)
        models.append(model.model_copy(update={"verified": verified, "undecided": undecided}))
        if 2 * len(verified) > len(workers):
            break
    return max(models, key=lambda each: len(each.verified))


class _Builder:
    """Build a model from one worker, with placeholders for the worker's name, addresses and pod CIDRs."""

    def __init__(
        self, worker: RunningWorker, others: Sequence[RunningWorker], common: Iterable[str], control_plane: ControlPlane
    ) -> None:
        self._worker, self._others, self._control_plane = worker, others, control_plane
        # A line that another worker has too gets no placeholder, even if it contains this node's name, as a list of all
        # nodes or a certificate may.
        self._shared = {line for each in others for line in (*each.lines, *each.setup.files, *each.setup.directories)}
        self._shared.update(common)

    def model(self) -> WorkerModel:
        worker, generalize = self._worker, self._generalize
        files = {generalize(path): file for path, file in sorted(worker.files.items())}
        marks = node_marks.shared([each.node for each in (worker, *self._others)])
        model = WorkerModel(
            version=1,
            reference=worker.node.name,
            setup_units=worker.setup.setup_units,
            units=worker.setup.units,
            kubelet=self._kubelet(),
            kube_proxy=self._proxy(),
            control_plane=self._control_plane,
            labels=marks.labels,
            taints=marks.taints,
            annotations={key: value for key, value in worker.node.metadata.annotations.items() if key == _CRI_SOCKET},
            hosts=tuple(self._shared_host_entries()),
            directories=tuple(map(generalize, worker.setup.directories)),
            packages=worker.setup.packages,
            programs={path: Program(sha256=digest) for path, digest in sorted(worker.setup.programs.items())},
            files={
                path: ModelFile(mode=file.mode, secret=file.text is None, crlf="\r\n" in (file.text or ""))
                for path, file in files.items()
            },
            texts={path: "\n".join(self._lines(file.text)) for path, file in files.items() if file.text is not None},
        ).with_nodes(name for each in (worker, *self._others) for name in (each.node.name, *each.setup.node_names))
        owners = {generalize(path): known_owner(model, owner) for path, owner in sorted(worker.setup.owners.items())}
        return model.model_copy(update={"owners": {path: owner for path, owner in owners.items() if owner}})

    def _shared_host_entries(self) -> Iterator[str]:
        """Yield the lines of /etc/hosts with the names that all workers resolve alike, on whichever line."""
        others = [entry_lines.addresses_by_name(each.setup.host_entries) for each in self._others]

        def is_shared(name: str, address: str) -> bool:
            return all(address.lower() in known.get(name.lower(), ()) for known in others)

        for address, *names in map(str.split, self._worker.setup.host_entries):
            if shared := [name for name in names if is_shared(name, address)]:
                yield " ".join([address, *shared])

    def _lines(self, text: str) -> Iterator[str]:
        families = set()
        for line in text.split("\n"):
            route = self._worker.route(line)
            if not route:
                yield self._generalize(line)
            elif (ipv6 := ":" in route[0]) not in families:
                families.add(ipv6)
                yield self._insert_placeholders(with_placeholders(line, peer_values(*route)))

    def _generalize(self, line: str) -> str:
        return (
            line
            if line in self._shared or is_backend(line, self._control_plane.api_port)
            else self._insert_placeholders(line, named=bool(self._others or _NODE_NAME_LINE.search(line)))
        )

    def _insert_placeholders(self, text: str, *, named: bool = True) -> str:
        values = self._worker.values
        # A Node may be named by its address.
        name = values.node_name if named and values.node_name != values.node_ip else ""
        text = with_placeholders(text, values._replace(node_name=name)._asdict())
        return _OVERRIDE.sub(rf"\1{placeholder('node_name')}", text)

    def _kubelet(self) -> Kubelet:
        worker = self._worker
        path = worker.kubeconfig("kubelet")
        paths = {flag.replace("-", "_"): worker.setting(flag) for flag in ("config", "cert-dir", "root-dir")}
        return Kubelet.model_validate(
            {
                "kubeconfig": self._generalize(path),
                "server": self._insert_placeholders(worker.setup.kubeconfigs[path].server, named=False),
                "server_name": worker.setup.kubeconfigs[path].server_name,
                "user": f"system:node:{placeholder('node_name')}",
                "group": "system:nodes",
                "serving": self._serving(),
                "requests_serving": worker.setting("rotate-server-certificates", "serverTLSBootstrap", bare="true")
                == "true",
                "uses_hostname": not worker.setting("hostname-override"),
                **{field: self._generalize(path.rstrip("/")) for field, path in paths.items() if path},
            }
        )

    def _serving(self) -> Serving | None:
        certificate, key = self._worker.serving
        if not certificate:
            return None
        file = self._worker.setup.files.get(certificate)
        names = [self._insert_placeholders(name) for name in alternative_names((file and file.text) or "")]
        # A certificate that all nodes share has all their names. Drop the other nodes' names, so that a new node cannot
        # pose as them.
        own = [name for name in names if "{{" in name or name in {"127.0.0.1", "::1", "localhost"}]
        every = dict.fromkeys([*own, placeholder("node_name"), placeholder("node_ip")])
        return Serving(certificate=self._generalize(certificate), key=self._generalize(key), names=tuple(every))

    def _proxy(self) -> Client | None:
        path = self._worker.kubeconfig("kube-proxy")
        kubeconfig = self._worker.setup.kubeconfigs.get(path)
        if kubeconfig is None or path == self._worker.kubeconfig("kubelet"):
            return None
        user, groups = identity(kubeconfig.certificate)
        if "proxy" not in user or "system:masters" in groups:
            # kube-proxy uses a token or an administrator's certificate. Use system:kube-proxy instead, which has the
            # necessary rights in every cluster.
            user, groups = "system:kube-proxy", []
        return Client(
            kubeconfig=self._generalize(path),
            server=self._insert_placeholders(kubeconfig.server, named=False),
            server_name=kubeconfig.server_name,
            user=self._insert_placeholders(user),
            group="".join(groups[:1]),
        )


def with_placeholders(text: str, values: Mapping[str, str]) -> str:
    """Return ``text`` with each of ``values`` replaced by its placeholder, where the value is a whole word."""
    fields = {value: field for field, value in reversed(list(values.items())) if value}
    words = "|".join(map(re.escape, sorted(fields, key=len, reverse=True)))
    return re.sub(rf"(?<![A-Za-z0-9])(?<!scaler\.)({words})(?![A-Za-z0-9])", lambda m: placeholder(fields[m[1]]), text)


# A node works without these files, so a model that lacks them is still used. The plan lists them in a warning.
OPTIONAL = re.compile(r"/etc/modprobe\.d/|/etc/systemd/journald\.conf\.d/|.*/crictl$")


def differences(model: WorkerModel, worker: RunningWorker) -> Iterator[str]:
    """Yield a message for each file in which ``worker`` differs from ``model``.

    Routes to other nodes, load balancer backends and the certificate rotation that scaler sets are ignored.
    """
    found = (
        each
        for check in (_file_differences, _program_differences, _server_differences, _owner_differences, _extra_files)
        for each in check(model, worker)
    )
    return (f"{worker.node.name}: {path}: {reason}" for path, reason in found)


def moved_names(model: WorkerModel, worker: RunningWorker) -> Iterator[str]:
    """Yield a message for each name, as of a registry, that has another address in /etc/hosts of ``worker``."""
    in_model = entry_lines.addresses_by_name(model.hosts)
    on_worker = entry_lines.addresses_by_name(worker.setup.host_entries)
    for name in sorted((in_model.keys() & on_worker.keys()) - model.node_names):
        if outdated := in_model[name] - on_worker[name]:
            yield (
                f"/etc/hosts of new nodes gives {name} the address {min(outdated)}, "
                f"but {worker.node.name} has {min(on_worker[name])}"
            )


def _file_differences(model: WorkerModel, worker: RunningWorker) -> Iterator[tuple[str, str]]:
    variants = [each.rendered(worker.values, {}) for each in (model, with_renewal(model), without_renewal(model))]
    for name, file in model.files.items():
        path = worker.values.fill(name)
        actual = worker.files.get(path)
        if not file.compare or (actual and file.secret):
            continue
        if actual is None or actual.text is None:
            yield path, "has a secret, but the model's file has none" if actual else "is missing"
            continue
        lines, *allowed = (
            [
                line
                for line in text.split("\n")
                if not (worker.route(line) or is_backend(line, model.control_plane.api_port))
            ]
            for text in (actual.text, *(texts[name] for texts in variants))
        )
        if lines not in allowed:
            has, wanted = next(pair for pair in zip_longest(lines, allowed[0]) if pair[0] != pair[1])
            yield path, f"has {_quoted(has)} where the model has {_quoted(wanted)}"


def _quoted(line: str | None) -> str:
    return repr(readable(line)[:200]) if line else "nothing" if line is None else "an empty line"


def _program_differences(model: WorkerModel, worker: RunningWorker) -> Iterator[tuple[str, str]]:
    for path, program in model.programs.items():
        digest = worker.setup.programs.get(path)
        if program.compare and digest != program.sha256 and path not in worker.setup.packages:
            yield path, f"is another build (SHA-256 {digest})" if digest else "is missing"


def _server_differences(model: WorkerModel, worker: RunningWorker) -> Iterator[tuple[str, str]]:
    for client in filter(None, (model.kubelet, model.kube_proxy)):
        path = worker.values.fill(client.kubeconfig)
        actual = worker.setup.kubeconfigs.get(path)
        if actual and actual.server != worker.values.fill(client.server) and client.kubeconfig not in model.ignored:
            yield path, f"names {actual.server} where the model has {client.server}"


def _owner_differences(model: WorkerModel, worker: RunningWorker) -> Iterator[tuple[str, str]]:
    """Yield the files that a unit's user could not read on a new node."""
    listed = set(map(worker.values.fill, (*model.owners, *model.ignored)))
    for path, file in worker.setup.files.items():
        private = path in worker.setup.kubeconfigs or not int(file.mode, 8) & stat.S_IROTH
        owner = worker.setup.owners.get(path)
        if owner and private and path not in listed and known_owner(model, owner):
            yield path, f"belongs to {owner} where the model has root"


def _extra_files(model: WorkerModel, worker: RunningWorker) -> Iterator[tuple[str, str]]:
    known = {worker.values.fill(path) for path in (*model.files, *model.programs, *model.packages, *model.ignored)}
    unknown = (path for path in (*worker.files, *worker.setup.programs) if path not in known)
    return ((path, "is not in the model") for path in unknown if not OPTIONAL.match(path))
