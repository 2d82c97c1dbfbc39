"""Check that the host has the CNI plugins that the cluster's network calls, unless scaler installs them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model import systems
from scaler.model.findings import Finding, FindingKind
from scaler.network import cni
from scaler.preflight import Check, HostFinding, NewHost

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.inventory import Cluster, Host

DEFAULT = "/opt/cni/bin"


def files(cluster: Cluster) -> list[str]:
    """Return the paths where plugins may be: in the inventory's directory, and where packages install them."""
    directories = {str(host.variables.get("cni_bin_dir", DEFAULT)) for host in cluster.hosts().values()} | {DEFAULT}
    directories |= {system.cni_dir for system in systems.systems().values()}
    return [f"{each}/{plugin}" for each in sorted(directories) for plugin in cni.PLUGINS]


def directory_of(cluster: Cluster, host: Host) -> str:
    """Return the directory of the plugins on ``host``."""
    return str(cluster.variables_of(host).get("cni_bin_dir", DEFAULT))


def _check(subject: NewHost) -> Iterator[Finding]:
    """Check that cni_bin_dir has the CNI plugins that the network needs, unless scaler installs them."""
    settings, present = subject.cluster.settings, subject.facts.files
    plugins = cni.driver_for(settings.cni).plugins
    directory = directory_of(subject.cluster, subject.host)
    system = subject.system
    missing = [plugin for plugin in plugins if f"{directory}/{plugin}" not in present]
    if not missing or settings.cni_plugins_version or subject.model:
        return
    if all(f"{system.cni_dir}/{plugin}" in present for plugin in plugins):
        remedy = f"set cni_bin_dir: {system.cni_dir}, which has the plugins"
    else:
        install = system.install_command("cni_plugins")
        remedy = f"set cni_plugins_version, or {install} and set cni_bin_dir: {system.cni_dir}"
    preparation = system.installation("cni_plugins") if directory == system.cni_dir else None
    yield HostFinding(
        FindingKind.unmet,
        "cni-plugins-missing",
        f"{directory} has no CNI plugin {', '.join(missing)}: pods could not start",
        remedy,
        preparation=preparation,
    )


CHECKS = [Check("cni_plugins", _check, of_nodes=True)]
