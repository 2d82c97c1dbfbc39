"""Read what scaler has installed on a host. The texts may have secrets, and stay in memory."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from pydantic import Field

from scaler.clients.probes.components.collect import SetUp, Unit
from scaler.clients.probes.components.model import Text
from scaler.clients.ssh import host_script
from scaler.maintenance.settings.compare.values import parse_fields
from scaler.model import profiles
from scaler.model.base import Value
from scaler.model.inventory import DEFAULT_PYTHON
from scaler.model.settings_change import ServiceGroup

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

_FAILED = "its files could not be read"
CONFIGURATIONS = {
    "containerd": "/etc/containerd/config.toml",
    "etcd": "/etc/etcd/etcd.yaml",
    "kubelet": "/var/lib/kubelet/config.yaml",
    "kube-proxy": "/var/lib/kube-proxy/config.yaml",
}
ENVIRONMENT_FILES = {"etcd": "/etc/etcd/etcd.conf", "kube-apiserver": "/etc/kubernetes/kube-apiserver.env"}
CNI_CONFIGURATION = "/etc/cni/net.d/10-routed.conflist"
IMAGES_SERVICE = "scaler-images"
ENCRYPTION = "/etc/kubernetes/encryption.yaml"


def unit_path(service: str) -> str:
    """Return the path of scaler's unit for ``service``."""
    return f"/etc/systemd/system/{service}.service"


class InstalledFile(Value):
    """A file on a host. A program, a private key and a kubeconfig have no ``text``."""

    sha256: str = Field(repr=False)
    mode: str
    owner: str = "root"
    group: str = "root"
    text: str | None = Field(default=None, repr=False)
    secret: bool = False
    edited: bool = False
    # What scaler wrote before the edit, as far as that is recorded.
    last_text: str | None = Field(default=None, repr=False)
    last_sha256: str = Field(default="", repr=False)
    # The running units that have started after the edit.
    started_since: tuple[str, ...] = ()


class _Files(Value):
    files: dict[str, InstalledFile]


class InstalledHost(_Files):
    """The components of a host, and the files of each bundle in its ``receipts``."""

    setup: SetUp
    machine_id: str
    profile: str
    receipts: dict[str, tuple[str, ...]]
    python: str = DEFAULT_PYTHON
    architecture: str = ""
    cni_files: tuple[str, ...] = ()
    etcd_bytes: int = 0
    # The recorded SHA-256 of each file, also of programs.
    digests: dict[str, str] = Field(default={}, repr=False)
    # The recorded texts of files that were deleted by hand.
    deleted: dict[str, str] = Field(default={}, repr=False)
    # The components whose upgrade was interrupted.
    upgrading: tuple[str, ...] = ()
    # The units that an interrupted apply still has to restart, and the earlier texts of node and API server.
    unfinished: dict[ServiceGroup, tuple[str, ...]] = Field(default={})
    previous: dict[str, str] = Field(default={}, repr=False)

    @cached_property
    def listed(self) -> set[str]:
        """The paths in all receipts."""
        return set[str]().union(*self.receipts.values())

    def texts(self) -> dict[str, str]:
        """Return the text of each file; for a deleted or broken one, the text that scaler wrote."""
        texts = dict(self.deleted)
        for path, file in self.files.items():
            if file.text is None:
                continue
            texts[path] = file.text
            if file.last_text and path in CONFIGURATIONS.values() and not parse_fields(path, file.text):
                texts[path] = file.last_text
        return texts

    def unit(self, service: str, texts: Mapping[str, str]) -> Unit:
        """Return the unit of ``service`` with the host's drop-ins, and with ``texts`` in place of scaler's files."""
        units = (unit for unit in self.setup.units if unit.component == service)
        unit = next(units, Unit(component=service, files=()))

        def own(path: str | None) -> dict[str, str]:
            return {path: texts[path]} if path and path in texts else {}

        files = own(unit_path(service)) | {file.path: texts.get(file.path, file.text) for file in unit.files}
        # New drop-ins come from the user's own files.
        files |= {path: text for path, text in texts.items() if path.startswith(f"{unit_path(service)}.d/")}
        update = {
            "files": tuple(Text(path=path, text=text) for path, text in files.items()),
            "environment": unit.environment | own(ENVIRONMENT_FILES.get(service)),
            "configs": {path: texts.get(path, text) for path, text in unit.configs.items()}
            | own(CONFIGURATIONS.get(service)),
        }
        return unit.model_copy(update=update)


def read(ssh: Ssh, host: Host) -> InstalledHost:
    """Return the components of ``host``, and the small files of its receipts."""
    return host_script.read(ssh, host, "settings.read", {"profile": profiles.OF_HOST}, InstalledHost, failed=_FAILED)


def with_files(ssh: Ssh, host: Host, installed: InstalledHost, paths: Iterable[str]) -> InstalledHost:
    """Return ``installed`` with those of ``paths`` that exist. A receipt lacks a file that was right before a join."""
    unread = sorted(set(paths) - installed.files.keys())
    if not unread:
        return installed
    more = host_script.read(ssh, host, "settings.read_files", {"paths": unread}, _Files, failed=_FAILED)
    return installed.model_copy(update={"files": installed.files | more.files})
