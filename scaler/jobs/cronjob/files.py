"""Find what a pod needs of this machine: the inventory, from git or from a Secret, and the files that it names."""

from __future__ import annotations

import os
import re
import shutil
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

from scaler.clients.local.places import OWN_DIRECTORY
from scaler.clients.local.process import run
from scaler.errors import InputError
from scaler.inventory import node_inputs
from scaler.jobs.actions import Apply, Reboot
from scaler.model.inventory import Cluster, Host

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.jobs.model import Job
    from scaler.jobs.service import ClusterJobs
    from scaler.model.clouds import CloudCluster

VAULT_VARIABLE = "ANSIBLE_VAULT_PASSWORD_FILE"
_SECRET_BYTES = 1 << 20
_DEFAULT_KEYS = ("id_ed25519", "id_ecdsa", "id_rsa")
# kubectl and container runtimes split at these.
_NO_PATH = re.compile(r"[\x00-\x1f\x7f,:=]")


class Repository(NamedTuple):
    """Where a pod pulls the inventory from; ``tracked`` are the files of the checkout in ``root`` that it gets so."""

    url: str
    branch: str
    root: Path
    tracked: frozenset[Path]
    is_pushed: bool


@dataclass
class PodFiles:
    """The files of the Secret, by their key; ``root`` is the directory of this machine that is the pod's checkout."""

    root: Path
    repository: Repository | None
    by_key: dict[str, Path] = field(default_factory=dict)

    def add(self, path: Path, key: str = "") -> None:
        """Add a file unless git has it; without ``key``, it gets one from its name."""
        path = Path(os.path.normpath(path.absolute()))
        if not key and (path in self.by_key.values() or (self.repository and path in self.repository.tracked)):
            return
        must_be_mountable(path)
        name = "_".join(path.relative_to(self.root).parts) if path.is_relative_to(self.root) else path.name
        key = key or re.sub(r"[^-.\w]|^\.", "_", name, flags=re.ASCII)[-200:]
        while self.by_key.setdefault(key, path) != path:
            key = f"_{key}"


def moves_hosts(cluster: Cluster | CloudCluster, job: Job) -> bool:
    """Return whether ``job`` may add or remove hosts, and so writes the inventory."""
    return isinstance(cluster, Cluster) and job.action.changes and not isinstance(job.action, Reboot)


def must_be_mountable(path: Path) -> None:
    """Raise InputError if a pod cannot have a file at ``path``."""
    if _NO_PATH.search(str(path)):
        raise InputError(f"{str(path)!r} cannot be mounted in a pod", hint="use a path without , : = and line breaks")


def find(known: ClusterJobs, cluster: Cluster | CloudCluster, url: str) -> PodFiles:
    """Return the files for the jobs of ``cluster``; ``url`` replaces that of its git remote.

    Raises InputError if a job writes the inventory, and that is not in git: the change would be lost with the pod.
    """
    repository = _repository(cluster.hosts_file if isinstance(cluster, Cluster) else known.path, url)
    writers = [each.name for each in known.jobs.named() if moves_hosts(cluster, each.job)]
    if not repository and (writers or url):
        why = (
            f"job {writers[0]} writes it, and the change would be lost with its pod"
            if writers
            else "--repository needs that"
        )
        raise InputError(
            f"the inventory {known.directory} must be in git, on a branch with a remote: {why}",
            hint="commit it without pki_dir and admin_kubeconfig, then: git push --set-upstream origin HEAD",
        )
    found = PodFiles(repository.root if repository else known.directory, repository)
    secrets = [secret for named in known.jobs.named() for target in named.notify for secret in target.secrets]
    for secret in secrets:
        if secret.file:
            found.add(secret.file, secret.credential or "")
    for path in (*_inventory(cluster), *_credentials(cluster)):
        found.add(path)
    for named in known.jobs.named():
        for path in _files_for_hosts(cluster, named.job):
            found.add(path)
    if sum(path.stat().st_size for path in found.by_key.values() if os.access(path, os.R_OK)) > _SECRET_BYTES:
        raise InputError(
            f"the files of {known.directory} that are not in git are larger than a Secret, which holds 1 MiB",
            hint="commit the inventory, and push it",
        )
    return found


def _repository(file: Path, url: str) -> Repository | None:
    """Return the repository that has ``file``; None if there is none, or a pod could not pull it."""

    def git(*argv: str) -> str:
        done = run(["git", "-C", str(file.parent), "--literal-pathspecs", *argv], check=False)
        return "" if done.status else done.out.removesuffix("\n")

    if not shutil.which("git") or not git("ls-files", "--", file.name):
        return None
    root, branch = Path(git("rev-parse", "--show-toplevel")), git("branch", "--show-current")
    remote = git("config", f"branch.{branch}.remote")
    url = url or git("config", f"remote.{remote or 'origin'}.url")
    if not url or not branch:
        return None
    if url.startswith(("http://", "https://")):
        # The manifest is no secret.
        url = (parts := urlsplit(url))._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()
    tracked = frozenset(root / name for name in git("-C", str(root), "ls-files", "-z").split("\0"))
    upstream = git("config", f"branch.{branch}.merge").removeprefix("refs/heads/")
    is_pushed = bool(upstream) and not git("diff", "--name-only", "@{upstream}", "--", ".")
    return Repository(url, upstream or branch, root, tracked, is_pushed)


def _inventory(cluster: Cluster | CloudCluster) -> Iterator[Path]:
    """Yield the files of the inventory's directory, without the keys of the cluster."""
    pki = cluster.settings.pki_dir if isinstance(cluster, Cluster) else None
    for path in sorted(cluster.directory.rglob("*")):
        hidden = any(part.startswith(".") for part in path.relative_to(cluster.directory).parts)
        private = (pki and path.is_relative_to(pki)) or path.suffix in {".key", ".kubeconfig"}
        if path.is_file() and not (hidden or private or path == cluster.settings.admin_kubeconfig):
            yield path


def _files_for_hosts(cluster: Cluster | CloudCluster, job: Job) -> Iterator[Path]:
    """Yield the files that the inventory's variables name, and that ``job`` installs or compares."""
    if not isinstance(cluster, Cluster):
        return
    if isinstance(job.action, Apply):
        yield from cluster.settings.kube_apiserver_files.values()
        yield from cluster.settings.etcd_files.values()
    if isinstance(job.action, Apply) or moves_hosts(cluster, job):
        yield from node_inputs.local_files(cluster)


def _credentials(cluster: Cluster | CloudCluster) -> Iterator[Path]:
    """Yield the files that are needed to reach the hosts, and the certificates of the CAs, without their keys."""
    if not isinstance(cluster, Cluster):
        return
    settings, connections = cluster.settings, [host.connection for host in cluster.ssh_hosts().values()]
    yield settings.known_hosts
    yield from sorted(cluster.directory.glob(f"{OWN_DIRECTORY}/*.y*ml"))
    for host in cluster.ssh_hosts().values():
        _must_be_reachable_from_a_pod(host)
        yield from host.connection.key_files
    if any(not each.key and not each.password for each in connections):
        keys = [Path.home() / ".ssh" / name for name in _DEFAULT_KEYS]
        yield next((key for key in keys if key.exists()), keys[0])
    yield from (host.power.power_ca for host in cluster.hosts().values() if host.power and host.power.power_ca)
    yield from sorted(settings.pki_dir.glob("*.crt"))
    model = sorted(settings.worker_model.rglob("*")) if settings.worker_model else []
    yield from filter(Path.is_file, [settings.binaries_manifest, *model])
    if vault := os.environ.get(VAULT_VARIABLE):
        yield Path(vault).expanduser()


def _must_be_reachable_from_a_pod(host: Host) -> None:
    way = host.connection.way
    if way and (way.config or way.proxy_command or any(jump.config for jump in way.jumps)):
        raise InputError(
            f"{host.name} is reached by an SSH configuration or a ProxyCommand, whose files and programs a pod lacks",
            hint="install the jobs as systemd timers; or describe the login with ansible_host, ansible_user, "
            "ansible_ssh_private_key_file, ssh_jump and ssh_jump_key",
        )
