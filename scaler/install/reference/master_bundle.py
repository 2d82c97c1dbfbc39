"""Turn a reference master or etcd member into the files and units that the playbook installs on a new host."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from scaler.install.reference import binaries
from scaler.install.reference.master import with_own_server
from scaler.install.reference.permissions import Permissions, with_account_names
from scaler.model import setting_lines
from scaler.model.endpoints import join_host_port

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.install.masters import Installation
    from scaler.install.reference.master import Part
    from scaler.model.inventory import Host

_DROP_IN = "/etc/systemd/system/etcd.service.d/scaler-member.conf"


@dataclass
class Reference:
    """The reference's etcd and control plane (``parts``), and the new hosts' ``credentials`` by host and path."""

    parts: Sequence[Part]
    credentials: dict[str, dict[str, bytes]] = field(repr=False)
    quota: int = 0

    def part(self, *, etcd: bool) -> Part:
        """Return etcd, or the control plane."""
        return next(each for each in self.parts if each.is_etcd is etcd)

    def variables(self, installation: Installation) -> dict[str, Any]:
        """Write the host's files to its private directory, and return the bundle for the playbook."""
        host, initial_cluster = installation.host, installation.initial_cluster
        own, files = self.credentials[host.name], dict[str, dict[str, Any]]()
        permissions = Permissions([part.setup for part in self.parts])
        for part in self.parts:
            texts = (
                member_files(part, host, initial_cluster, self.quota)
                if part.is_etcd
                else master_files(part, host, installation.etcd_servers)
            )
            ca_files = {part.setting("trusted-ca-file"), part.setting("peer-trusted-ca-file")}
            for path, text in texts.items():
                source = installation.directory / hashlib.sha256(path.encode()).hexdigest()
                source.write_bytes(own.get(path) or text.encode("latin-1"))
                has_key = "PRIVATE KEY" in text or path in part.setup.kubeconfigs
                # Keep these files if they exist: a resumed run must not restart a unit for reissued certificates, nor
                # an etcd member that has already started. A CA that exists may be that of an earlier installation.
                keep = path in own or (part.is_etcd and not initial_cluster and path not in ca_files)
                files[path] = {"src": source, "secret": True, "keep": keep, "units": part.setup.units[:1]}
                files[path] |= permissions.of_file(path, has_key=has_key)
            for path, digest in part.setup.programs.items():
                files[path] = {"binary": digest, "sha256": digest, **permissions.of_path(path)}
        return {
            **permissions.variables(),
            "store": binaries.directory(),
            "files": [{"dest": path, **file} for path, file in files.items()],
            "units": [
                {"name": name, "start_seconds": installation.start_seconds * part.is_etcd}
                for part in self.parts
                for name in part.setup.units
            ],
            "directories": [path for part in self.parts for path in part.setup.directories],
            "private_directories": [path for part in self.parts for path in part.data_directories],
            "wipe": [path for part in self.parts for path in part.paths_to_reset],
        }


def master_files(part: Part, host: Host, etcd_servers: Sequence[str]) -> dict[str, str]:
    """Return the files of the control plane on ``host``."""
    texts = with_address(part, host)
    return texts | setting_lines.with_changes(texts, "etcd-servers", ",".join(etcd_servers))


def member_files(part: Part, host: Host, initial_cluster: str, quota: int = 0) -> dict[str, str]:
    """Return the files of the etcd member on ``host``.

    The initial cluster state is always "existing", so a member that starts too early cannot create a new cluster.
    """
    texts, name, config = with_address(part, host), part.member_name(host), part.setting("config-file")
    wanted = {
        "name": name,
        "initial-cluster": initial_cluster or f"{name}=https://{join_host_port(host.address, 2380)}",
        "initial-cluster-state": "existing",
    }
    if quota and part.setting("quota-backend-bytes") != str(quota):
        wanted["quota-backend-bytes"] = str(quota)
    for flag, value in wanted.items():
        variable = f"ETCD_{flag.upper().replace('-', '_')}"
        if changed := setting_lines.with_changes({config: texts[config]} if config else texts, flag, value, variable):
            texts |= changed
        elif config:
            texts[config] += f"\n{flag}: {value}\n" if flag == "quota-backend-bytes" else f"\n{flag}: '{value}'\n"
        else:
            texts[_DROP_IN] = texts.get(_DROP_IN, "[Service]\n") + f"Environment={variable}={value}\n"
    return texts


def with_address(part: Part, host: Host) -> dict[str, str]:
    """Return the files of ``part`` with the address of ``host``."""
    texts = {path: part.replace_addresses(part.setup.text(path), host) for path in part.setup.files}
    texts = {path: with_account_names(text, part.setup) for path, text in texts.items()}
    own = texts.keys() - part.shared
    return texts | {path: with_own_server(texts[path], part.host, host.address, part.api_port) for path in own}
