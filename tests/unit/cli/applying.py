"""Edit the inventory of a fake cluster as an operator does before scaler apply."""

from __future__ import annotations

from typing import TYPE_CHECKING

import yaml

if TYPE_CHECKING:
    from tests.fakes.control_plane import FakeControlPlane


def move(cluster: FakeControlPlane, **groups_by_host: str) -> str:
    """List each host in exactly the given groups, like ``m2="masters etcd"``; return the text of the file."""
    path = cluster.directory / "hosts.yml"
    tree = yaml.safe_load(path.read_text())
    children = tree["all"]["children"]
    for group in children:
        hosts = (children[group] or {}).get("hosts") or {}
        for name, groups in groups_by_host.items():
            if group in groups.split():
                hosts[name] = {"ansible_host": cluster.host(name).address}
            else:
                hosts.pop(name, None)
        children[group] = {"hosts": hosts}
    path.write_text(yaml.safe_dump(tree, sort_keys=False))
    return path.read_text()
