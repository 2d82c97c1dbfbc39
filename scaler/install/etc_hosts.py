"""Write scaler's blocks to /etc/hosts, and to the template from which cloud-init rewrites that file at each boot."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import host_files, host_script, on_each
from scaler.errors import ScalerError, UnreachableError
from scaler.model import entry_lines
from scaler.model.base import Value
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import NodeEntries

PATH = "/etc/hosts"
# The block for a name of the site, which a preparation has added, is that of the "node" with this prefix.
_SITE = "site:"
_KEEP_LINES = "set manage_etc_hosts: localhost in the user data, or in /etc/cloud/cloud.cfg if it is set there"


class _CloudInit(Value):
    rewrites: bool = False
    template: str = ""


def write(ssh: Ssh, host: Host, blocks: Mapping[str, str], warn: Callable[[Finding], None]) -> None:
    """Replace the block of each node on ``host``; an empty block is deleted.

    The template then has the same blocks as the file, also those of earlier runs.
    """
    old = host_files.read(ssh, host, PATH)
    new = old
    for node, block in blocks.items():
        new = entry_lines.with_block(new, node, block)
    # The template comes first, so that a boot between both changes completes the second one.
    _update_template(ssh, host, entry_lines.blocks_in(new), warn)
    if new != old:
        host_files.replace(ssh, host, host_files.TextChange(PATH, old, new))


def add_site_names(ssh: Ssh, host: Host, lines: Sequence[str], warn: Callable[[Finding], None]) -> None:
    """Add ``lines``, each with an address and a name of the site, in one block for each name."""
    blocks = {}
    for name, addresses in entry_lines.addresses_by_name(lines).items():
        blocks[_SITE + name] = "\n".join(f"{address} {name}" for address in sorted(addresses))
    write(ssh, host, blocks, warn)


def remove_site_names(ssh: Ssh, host: Host, warn: Callable[[Finding], None]) -> None:
    """Delete what ``add_site_names`` has added."""
    marked = entry_lines.marked_nodes(host_files.read(ssh, host, PATH))
    if blocks := {name: "" for name in marked if name.startswith(_SITE)}:
        write(ssh, host, blocks, warn)


def prepare_boot(ssh: Ssh, host: Host, warn: Callable[[Finding], None]) -> None:
    """Copy the blocks to the template, which an update may have replaced. A failure does not prevent the boot."""
    try:
        if entry_lines.blocks_in(ssh.run(host, ["cat", PATH], timeout=15).out):
            write(ssh, host, {}, warn)
    except UnreachableError:
        # The reboot reports that.
        return
    except ScalerError as e:
        message = f"cloud-init may delete scaler's lines from {PATH}: {e.message}"
        warn(Finding.action("cloud-init-rewrites-hosts", message, fix=_KEEP_LINES, subject=host.name))


def warnings(ssh: Ssh, cluster: Cluster, hosts: Sequence[Host], entries: NodeEntries | None) -> Iterator[Finding]:
    """Yield the plan's warnings about cloud-init, on the new ``hosts`` and on the masters that get their names."""
    if entries is None:
        return
    masters = [master for master in cluster.masters if master.name in entries.names_on]
    # A host with power control may be off until the run boots it.
    running = [host for host in hosts if not host.power]
    names_by_template: dict[str, list[str]] = {}
    for name, found in on_each([*running, *masters], lambda host: _read_cloud_init(ssh, host)).items():
        if isinstance(found, _CloudInit) and found.rewrites:
            names_by_template.setdefault(found.template, []).append(name)
    for template, names in sorted(names_by_template.items()):
        yield _describe(sorted(names), template)


def _update_template(ssh: Ssh, host: Host, blocks: str, warn: Callable[[Finding], None]) -> None:
    cloud_init = _read_cloud_init(ssh, host)
    if not cloud_init.template:
        if cloud_init.rewrites and blocks:
            warn(_describe([host.name], ""))
        return
    old = host_files.read(ssh, host, cloud_init.template)
    new = entry_lines.template_with_blocks(old, blocks)
    # A template that is no longer used must not bring back removed nodes when it is used again.
    if new != old and (cloud_init.rewrites or entry_lines.blocks_in(old)):
        host_files.replace(ssh, host, host_files.TextChange(cloud_init.template, old, new))


def _read_cloud_init(ssh: Ssh, host: Host) -> _CloudInit:
    return host_script.read(
        ssh, host, "node.cloud_init.read", {}, _CloudInit, failed="cloud-init's files cannot be read"
    )


def _describe(names: Sequence[str], template: str) -> Finding:
    cause = f"cloud-init rewrites {PATH} of {', '.join(names)} at each boot"
    if template:
        return Finding.note("cloud-init-template-edited", f"{cause}, so scaler also writes its lines to {template}")
    message = f"{cause}, and its template is missing or read-only, so a boot may delete scaler's lines"
    return Finding.action("cloud-init-rewrites-hosts", message, fix=_KEEP_LINES)
