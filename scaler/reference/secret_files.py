"""Copy the files with a key, a token or a password from a worker into the worker model, if the operator asks for it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import PreflightError
from scaler.gateways.files import write_atomically
from scaler.model.worker_model import NodeValues
from scaler.reference import stored
from scaler.reference.files_script import LARGEST
from scaler.reference.found import find

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Cluster


def provide(ssh: Ssh, cluster: Cluster) -> Iterator[str]:
    """Copy those that the model lacks, and yield a message for each; raises PreflightError if one cannot be read."""
    directory = cluster.settings.worker_model
    if directory is None:
        return
    model = stored.read(directory)
    missing = [path for path in model.files if path not in model.texts]
    if not missing:
        return
    hint = (
        f"put the file below {directory / 'files'} yourself, or list it under 'ignored' in {directory / stored.INDEX}"
    )
    workers = {host.name: host for host in cluster.workers}
    host = next((workers[name] for name in (model.reference, *model.verified, *workers) if name in workers), None)
    if host is None:
        raise PreflightError(f"there is no worker to copy {', '.join(missing)} from", hint=hint)
    paths = {path: NodeValues(host.name, host.address).fill(path) for path in missing}
    found = find(ssh, host, (), paths=paths.values(), secrets=True)
    for path in paths.values():
        if path not in found.files or len(found.text(path)) >= LARGEST:
            raise PreflightError(f"{host.name}: {path} is missing, or larger than 1 MiB", hint=hint)
    for name, path in paths.items():
        write_atomically(stored.place_of(directory, name), found.text(path).encode("latin-1"), mode=0o600)
        yield f"copied {path} from {host.name} into the worker model; keep it out of version control"
