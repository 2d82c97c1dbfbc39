"""End the bootstrap of an etcd member: with the state ``new``, one that has lost its data founds an empty cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import host_files

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host


def end_bootstrap(ssh: Ssh, host: Host, paths: Iterable[str] = ("/etc/etcd/etcd.conf",)) -> None:
    """Set initial-cluster-state to ``existing`` in the files ``paths``; etcd reads it only when it has no data."""
    setting = host_files.UnitSetting("initial-cluster-state", "existing", "ETCD_INITIAL_CLUSTER_STATE")
    host_files.write_setting(ssh, host, paths, setting)
