"""The commands that a life draws from, on the fakes and on the lab's hosts."""

from __future__ import annotations

import re
from itertools import product
from typing import TYPE_CHECKING, NamedTuple

from tests.life.edits import SETTINGS

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    # What each placeholder of the table can stand for now.
    Words = Mapping[str, Sequence[str]]


class Row(NamedTuple):
    """A command line, the change of the catalog that it makes, and how often it is drawn.

    Edits of the inventory may stand before the command and a semicolon.
    """

    change: str
    line: str
    weight: int = 1


GROUPS = {"worker": "workers", "master": "masters", "member": "etcd", "balancer": "loadbalancers"}
TABLE = (
    Row("add-node", "add-node {spare_worker}", 2),
    Row("add-node", "add-node {worker}"),
    Row("add-node", "scale --workers {more}", 2),
    Row("remove-node", "scale --workers {fewer}", 2),
    Row("remove-node", "remove-node {worker}"),
    Row("remove-node", "remove-node {dead_worker} --dead", 4),
    Row("replace-node", "replace-node {worker} {spare_worker}"),
    Row("replace-node", "replace-node {dead_worker} {spare_worker} --dead", 4),
    Row("prefetch", "prefetch {spare_worker}"),
    Row("add-master", "add-master {spare_master} --allow-even", 2),
    Row("remove-master", "remove-master {master} --allow-even"),
    Row("remove-master", "remove-master {dead_master} --dead --allow-even", 4),
    Row("replace-master", "replace-master {master} {spare_master}"),
    Row("replace-master", "replace-master {dead_master} {spare_master} --dead", 4),
    Row("add-etcd", "add-etcd {spare_member} --allow-even", 2),
    Row("remove-etcd", "remove-etcd {member} --allow-even", 2),
    Row("remove-etcd", "remove-etcd {dead_member} --dead --allow-even", 4),
    Row("add-loadbalancer", "add-loadbalancer {spare_balancer}"),
    Row("remove-loadbalancer", "remove-loadbalancer {balancer}"),
    Row("remove-loadbalancer", "remove-loadbalancer {dead_balancer} --dead", 4),
    Row("reboot", "reboot {host}", 2),
    Row("repair", "repair"),
    Row("upgrade", "upgrade --to {version}"),
    Row("upgrade", "upgrade --to {version} --with etcd={etcd_version}"),
    Row("certs renew", "certs renew {node} --all"),
    Row("defrag", "defrag"),
    Row("set-endpoint", "set-endpoint --address {endpoint}"),
    Row("restore", "restore", 2),
    Row("restore", "restore --snapshot {snapshot}", 6),
    Row("restore", "restore --dead-hosts {dead_control_plane}", 4),
    Row("restore", "restore --snapshot {snapshot} --dead-hosts {dead_control_plane}", 4),
    Row("apply", "apply"),
    Row("apply", "{service}=new; apply --max-unavailable 2"),
    Row("apply", "{service}=broken; apply", 2),
    Row("apply", "etcd=new kube-apiserver=new kubelet=new; apply"),
    Row("apply", "{service}=new {addition}; apply --allow-even", 2),
    Row("apply", "{removal}; apply --prune --allow-even"),
    Row("apply", "{service}=new {addition} {removal}; apply --prune --allow-even", 2),
    Row("", "{service}=new; apply --check"),
    Row("", "apply --check"),
    Row("init", "init"),
    Row("rollback", "runs rollback {run}", 5),
    Row("abandon", "runs abandon {run}", 3),
    Row("", "runs resume {run}", 3),
    Row("", "snapshot"),
)


def lines_of(row: Row, words: Words) -> list[str]:
    """Return each way to fill in the placeholders of ``row``."""
    names = re.findall(r"\{(\w+)\}", row.line)
    choices = product(*(words[name] for name in names))
    return [row.line.format_map(dict(zip(names, values, strict=True))) for values in choices]


def split_edits(line: str) -> tuple[list[str], str]:
    """Return the edits of the inventory and the command in a line of the table."""
    edits, _, command = line.rpartition("; ")
    return edits.split(), command


def possible_rows(words: Words) -> list[Row]:
    """Return the rows that can be filled in, each as often as its weight."""
    rows = []
    for row in TABLE:
        if lines_of(row, words):
            rows += [row] * row.weight
    return rows


def host_words(groups: Mapping[str, Sequence[str]], off: Collection[str]) -> dict[str, list[str]]:
    """Return the placeholders that follow from the inventory's ``groups``. A spare's name tells what it is for."""
    members = [name for name in groups["etcd"] if name not in groups["masters"]]
    roles = (
        ("worker", groups["workers"], ("w", "n")),
        ("master", groups["masters"], ("m",)),
        ("member", members, ("e",)),
        ("balancer", groups["loadbalancers"], ("lb",)),
    )
    words = {"service": list(SETTINGS), "addition": [], "removal": []}
    for role, names, prefixes in roles:
        words[role] = sorted(names)
        words[f"dead_{role}"] = sorted(name for name in names if name in off)
        words[f"spare_{role}"] = sorted(name for name in groups["standby"] if name.startswith(prefixes))
        words["addition"] += [f"{name}={GROUPS[role]}" for name in words[f"spare_{role}"]]
        if len(names) > 1:
            words["removal"] += [f"{name}=standby" for name in words[role]]
    dead = words["dead_master"] + words["dead_member"]
    words["dead_control_plane"] = [",".join(dead)] if dead else []
    words["node"] = words["master"] + words["worker"]
    words["host"] = sorted({*words["node"], *members, *words["balancer"]})
    size = len(groups["workers"])
    words["more"] = [str(size + 1)] if words["spare_worker"] else []
    words["fewer"] = [str(size - 1)] if size > 1 else []
    return words
