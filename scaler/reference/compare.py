"""Compare the model with a running worker, byte for byte."""

from __future__ import annotations

import re
from itertools import zip_longest
from typing import TYPE_CHECKING

from scaler.model.backend_lines import is_backend
from scaler.model.worker_model import readable
from scaler.reference.renewal import renewing

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.worker_model import WorkerModel
    from scaler.reference.worker import Worker

# A node works without these, and a model that lacks them is still used. The plan names them.
OPTIONAL = re.compile(r"/etc/modprobe\.d/|/etc/systemd/journald\.conf\.d/|.*/crictl$")


def differences(model: WorkerModel, worker: Worker) -> Iterator[str]:
    """Yield a line for each file in which ``worker`` differs. Lines for other hosts, and renewal, may differ."""
    found = (*_files(model, worker), *_programs(model, worker), *_servers(model, worker), *_others(model, worker))
    return (f"{worker.node.name}: {path}: {what}" for path, what in found)


def _files(model: WorkerModel, worker: Worker) -> Iterator[tuple[str, str]]:
    plain, renewed = (each.rendered(worker.values, {}) for each in (model, renewing(model)))
    for name, file in model.files.items():
        path = worker.values.fill(name)
        found = worker.files.get(path)
        if not file.compare or (found and file.secret):
            continue
        if found is None or found.text is None:
            yield path, "has a secret, unlike the model's" if found else "is missing"
            continue
        lines, *allowed = (
            [line for line in text.split("\n") if not (worker.route(line) or is_backend(line))]
            for text in (found.text, plain[name], renewed[name])
        )
        if lines not in allowed:
            has, wanted = next(pair for pair in zip_longest(lines, allowed[0]) if pair[0] != pair[1])
            yield path, f"has {_quoted(has)} where the model has {_quoted(wanted)}"


def _quoted(line: str | None) -> str:
    return repr(readable(line)[:200]) if line else "nothing" if line is None else "an empty line"


def _programs(model: WorkerModel, worker: Worker) -> Iterator[tuple[str, str]]:
    for path, program in model.programs.items():
        digest = worker.found.programs.get(path)
        if program.compare and digest != program.sha256 and path not in worker.found.packages:
            yield path, f"is another build (SHA-256 {digest})" if digest else "is missing"


def _servers(model: WorkerModel, worker: Worker) -> Iterator[tuple[str, str]]:
    for client in filter(None, (model.kubelet, model.kube_proxy)):
        path = worker.values.fill(client.kubeconfig)
        found = worker.found.kubeconfigs.get(path)
        if found and found.server != worker.values.fill(client.server) and client.kubeconfig not in model.ignored:
            yield path, f"names {found.server} where the model has {client.server}"


def _others(model: WorkerModel, worker: Worker) -> Iterator[tuple[str, str]]:
    known = {worker.values.fill(path) for path in (*model.files, *model.programs, *model.packages, *model.ignored)}
    unknown = (path for path in (*worker.files, *worker.found.programs) if path not in known)
    return ((path, "is not in the model") for path in unknown if not OPTIONAL.match(path))
