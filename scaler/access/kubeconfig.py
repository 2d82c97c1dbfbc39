"""Export the administrator's kubeconfig of a cluster of any kind."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

import yaml

from scaler.clients.kube import kubeconfig, kubeconfig_export
from scaler.clients.local import files, git_ignore
from scaler.clients.tunnel.origins import SiteHosts
from scaler.errors import InputError
from scaler.model.clouds import CloudCluster
from scaler.model.findings import Finding
from scaler.session.inventories import argument

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.clients.kube.kubeconfig_export import Exported
    from scaler.model.inventory import Cluster


def path_of(cluster: Cluster | CloudCluster) -> Path:
    """Return the administrator's kubeconfig; raises InputError, with where to get one, if there is none."""
    path = cluster.settings.admin_kubeconfig
    if isinstance(cluster, CloudCluster) and not path.is_file():
        raise InputError(
            f"{path}: no such file",
            hint=f"download the cluster's kubeconfig from the cloud ({cluster.settings.kind}), and save it there; "
            "or set admin_kubeconfig in the inventory",
        )
    kubeconfig.must_exist(path)
    return path


def export(cluster: Cluster | CloudCluster) -> tuple[Exported, list[Finding]]:
    """Return the kubeconfig of ``cluster`` with its certificates and keys in it, and warnings about it."""
    path = path_of(cluster)
    found = kubeconfig_export.export(path, cluster.name)
    warnings = list(_tunnel_warnings(cluster, found))
    if expired := kubeconfig.expiry_message(path):
        warnings.append(Finding.action("kubeconfig-expired", expired, fix="scaler certs renew"))
    if found.plugin:
        message = f"this kubeconfig gets its credentials from {found.plugin}"
        warnings.append(Finding.action("kubeconfig-plugin", message, fix="install that where the file is used"))
    return found, warnings


def _tunnel_warnings(cluster: Cluster | CloudCluster, exported: Exported) -> Iterator[Finding]:
    """Yield how to use the kubeconfig if the cluster may be reachable only by SSH; no host is contacted."""
    if isinstance(cluster, CloudCluster) or exported.cluster.get("proxy-url") or cluster.settings.api_tunnel == "never":
        return
    if cluster.settings.api_tunnel == "auto" and not SiteHosts(cluster.masters).is_proxied():
        return
    yield Finding.action(
        "kubeconfig-without-tunnel",
        "this kubeconfig has no SSH tunnel",
        fix=f"if {exported.cluster.get('server')} does not answer directly, add the proxy-url of your own ssh -D, "
        f"or use: scaler kubectl --cluster {shlex.quote(argument(cluster))} -- get nodes",
    )


def as_text(exported: Exported) -> str:
    """Return the content of the file."""
    return yaml.safe_dump(exported.document(), sort_keys=False)


def write(exported: Exported, path: Path) -> bool:
    """Create ``path`` with mode 0600; return False if it has this content already. No other file is replaced."""
    content = as_text(exported).encode()
    try:
        if path.is_file() and path.read_bytes() == content:
            path.chmod(0o600)
            return False
        if path.exists() or path.is_symlink():
            raise InputError(
                f"{path} exists already, and was not changed",
                hint="choose another file; kubectl reads all files in $KUBECONFIG, separated by ':'",
            )
        git_ignore.ignore_file(path)
        files.create_private(path, content)
    except OSError as e:
        raise InputError(f"{path} cannot be written: {e.strerror}", hint="choose another file") from e
    return True
