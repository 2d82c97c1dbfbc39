"""Build the pod of a job. The files that the inventory names have the same paths in it as on this machine."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.local.places import CACHE_VARIABLE
from scaler.clients.timeouts import scaled
from scaler.engine.journal import STATE_VARIABLE
from scaler.jobs import secrets
from scaler.jobs.actions import SaveSnapshot
from scaler.jobs.cronjob.files import VAULT_VARIABLE, moves_hosts, must_be_mountable
from scaler.jobs.cronjob.own_rights import TOKEN_DIRECTORY
from scaler.jobs.timers.install import CLEANUP_SECONDS
from scaler.model.inventory import Cluster

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.jobs.cronjob.files import PodFiles
    from scaler.jobs.model import Job, NamedJob
    from scaler.model.clouds import CloudCluster

JsonObject = dict[str, Any]
ACCOUNT = "scaler"
LABELS = {"app.kubernetes.io/name": "scaler"}
# The names of the objects that a pod refers to.
FILES = "scaler-files"
KUBECONFIG = "scaler-kubeconfig"
TOKEN = "scaler-token"  # noqa: S105 - the name of a Secret
GIT = "scaler-git"
ENVIRONMENT = "scaler-env"
STATE = "scaler-state"
STORE = "scaler-store"
_USER = 65532
_TMP = "/tmp"  # noqa: S108 - the pod's own
# The kubelet adds the group's right to read, and the files belong to root: ssh accepts such a key.
_MODE = 0o440


class PodSettings(NamedTuple):
    """What the pods of all jobs of a cluster share; ``remote`` if they run in another cluster."""

    cluster: Cluster | CloudCluster
    files: PodFiles
    image: str
    hostname: str
    remote: bool
    host_network: bool

    @property
    def checkout(self) -> Path:
        """Return the directory in the pod that is the ``root`` of the files."""
        repository = self.files.repository
        return Path("/state/git", repository.branch) if repository else Path(_TMP, "inventory")

    def in_pod(self, path: Path) -> Path:
        """Return where the pod has a file of this machine."""
        root = self.files.root
        return self.checkout / path.relative_to(root) if path.is_relative_to(root) else path

    def store(self, job: Job) -> str:
        """Return the directory of the binaries if ``job`` needs them, and cannot download them."""
        needed = moves_hosts(self.cluster, job)
        source = self.cluster.settings.binaries if isinstance(self.cluster, Cluster) and needed else ""
        return "" if source.startswith(("http://", "https://")) else source.removeprefix("file://")


def grace_seconds(job: Job) -> int:
    """Return a time that no step of ``job`` outlasts: the job ends it at its own limit."""
    return int(job.limit + scaled(CLEANUP_SECONDS))


def template(settings: PodSettings, named: NamedJob) -> JsonObject:
    """Return the pod template of a job."""
    directory = settings.in_pod(settings.cluster.directory)
    commit = ["--commit"] if moves_hosts(settings.cluster, named.job) else []
    # A suspended CronJob is started only by hand.
    scheduled = ["--scheduled"] if named.job.enabled else []
    arguments = ["--cronjob", "job", "run", named.name, "--cluster", str(directory), *scheduled, *commit]
    volumes, mounts = [], []
    for volume, own_mounts in _volumes(settings, named.job):
        volumes.append(volume)
        mounts += [{"name": volume["name"], **mount} for mount in own_mounts]
    container = {
        "name": "scaler",
        "image": settings.image,
        "args": [_literal(each) for each in arguments],
        "env": [{"name": name, "value": _literal(value)} for name, value in _environment(settings).items()],
        "envFrom": [{"secretRef": {"name": ENVIRONMENT, "optional": True}}],
        # No limit: a pod that is killed for its memory leaves a run incomplete.
        "resources": {"requests": {"cpu": "250m", "memory": "512Mi"}},
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        },
        "volumeMounts": mounts,
    }
    # Jobs that run at the same time share the volume, and the locks on it.
    together = {"labelSelector": {"matchLabels": LABELS}, "topologyKey": "kubernetes.io/hostname"}
    return {
        "metadata": {"labels": LABELS, "annotations": {"cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}},
        "spec": {
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": grace_seconds(named.job),
            # The next pod takes over the Lease of one that was killed, if it has the same host name and volume.
            "hostname": settings.hostname,
            **({"hostNetwork": True, "dnsPolicy": "ClusterFirstWithHostNet"} if settings.host_network else {}),
            **({} if settings.remote else {"serviceAccountName": ACCOUNT}),
            "automountServiceAccountToken": False,
            "enableServiceLinks": False,
            "nodeSelector": {"kubernetes.io/os": "linux"},
            "affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [together]}},
            "securityContext": {
                "runAsNonRoot": True,
                **dict.fromkeys(("runAsUser", "runAsGroup", "fsGroup"), _USER),
                "fsGroupChangePolicy": "OnRootMismatch",
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "containers": [container],
            "volumes": volumes,
        },
    }


def _literal(text: str) -> str:
    """Keep the kubelet from replacing $(NAME)."""
    return text.replace("$", "$$")


def _home() -> str:
    """Return the home directory of this machine's user, where the inventory's paths with ~ lead."""
    return str(Path.home()) if Path.home().name else "/home/scaler"


def _environment(settings: PodSettings) -> dict[str, str]:
    repository, vault = settings.files.repository, os.environ.get(VAULT_VARIABLE)
    return {
        "HOME": _home(),
        STATE_VARIABLE: "/state/scaler",
        CACHE_VARIABLE: "/state/cache",
        secrets.DIRECTORY: "/run/scaler/secret",
        "CHECKOUT": str(settings.checkout),
        "FILES": "/run/scaler/files/linked",
        "REPOSITORY": repository.url if repository else "",
        **({"BRANCH": repository.branch, "GIT_SECRET": "/run/scaler/git"} if repository else {}),
        **({VAULT_VARIABLE: str(settings.in_pod(Path(vault).expanduser().absolute()))} if vault else {}),
        **{name: value for name, value in os.environ.items() if name.startswith("SCALER_ENDPOINT_")},
    }


def _volumes(settings: PodSettings, job: Job) -> Iterator[tuple[JsonObject, list[JsonObject]]]:
    """Yield each volume with its mounts."""
    state = [{"mountPath": "/state"}]
    if isinstance(job.action, SaveSnapshot) and job.action.directory:
        must_be_mountable(job.action.directory)
        state.append({"mountPath": str(job.action.directory), "subPath": "snapshots"})
    yield {"name": "state", "persistentVolumeClaim": {"claimName": STATE}}, state
    yield {"name": "tmp", "emptyDir": {}}, [{"mountPath": _TMP}]
    if _home() != _TMP:
        yield {"name": "home", "emptyDir": {}}, [{"mountPath": _home()}]
    yield _files(settings)
    yield _optional_secret("secret", FILES)
    if settings.files.repository:
        yield _optional_secret("git", GIT)
    own = [
        {"serviceAccountToken": {"path": "token"}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
    ]
    sources = [{"secret": {"name": TOKEN}}] if settings.remote else own
    yield {"name": "token", "projected": {"defaultMode": _MODE, "sources": sources}}, [{"mountPath": TOKEN_DIRECTORY}]
    if store := settings.store(job):
        volume = {"name": "store", "persistentVolumeClaim": {"claimName": STORE, "readOnly": True}}
        yield volume, [{"mountPath": store, "readOnly": True}]


def _optional_secret(name: str, secret: str) -> tuple[JsonObject, list[JsonObject]]:
    volume = {"name": name, "secret": {"secretName": secret, "defaultMode": _MODE, "optional": True}}
    return volume, [{"mountPath": f"/run/scaler/{name}"}]


def _files(settings: PodSettings) -> tuple[JsonObject, list[JsonObject]]:
    """Return the volume with the kubeconfig and the files of the Secret; a pod does not start if one is missing."""
    mounts: dict[Path, JsonObject] = {}

    def item(key: str, path: Path) -> JsonObject:
        must_be_mountable(path)
        if path.is_relative_to(settings.files.root):
            # The checkout does not exist yet when volumes are mounted.
            return {"key": key, "path": f"linked/{path.relative_to(settings.files.root)}"}
        mounts[path] = {"mountPath": str(path), "subPath": f"mounted/{key}"}
        return {"key": key, "path": f"mounted/{key}"}

    kubeconfig = Path(os.path.normpath(settings.cluster.settings.admin_kubeconfig))
    sources = [{"configMap": {"name": KUBECONFIG, "items": [item(KUBECONFIG, kubeconfig)]}}]
    if items := [item(key, path) for key, path in settings.files.by_key.items()]:
        sources.append({"secret": {"name": FILES, "items": items}})
    volume = {"name": "files", "projected": {"defaultMode": _MODE, "sources": sources}}
    return volume, [{"mountPath": "/run/scaler/files"}, *mounts.values()]
