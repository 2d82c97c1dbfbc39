"""Edit the inventory of a fake cluster as an operator does, and run scaler apply."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import yaml

from scaler.model.inventory import Settings
from tests.unit.cli.commands import invoke_cli, run_json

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


def apply(*options: str, succeeds: bool = True) -> dict[str, Any]:
    ended = run_json("apply", *options, "--yes")
    assert (ended["exit_code"] == 0) == succeeds, ended.get("error")
    return ended


def failure() -> str:
    return " ".join(apply(succeeds=False)["error"]["message"].split())


def printed_plan(*options: str) -> str:
    return " ".join(invoke_cli("apply", "--plan", *options).output.split())


def change_settings(cluster: FakeControlPlane, **values: object) -> None:
    settings = Settings.model_validate(cluster.settings.model_dump(exclude_unset=True) | values)
    cluster.context.cluster = cluster.context.cluster.model_copy(update={"settings": settings})
