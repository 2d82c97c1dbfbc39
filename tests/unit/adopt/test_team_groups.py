"""Which group of a team's inventory has the hosts of which role."""

from __future__ import annotations

from typing import Any

import pytest

from scaler.adopt import team
from scaler.inventory import groups


@pytest.mark.parametrize(
    ("listed", "balancers", "expected"),
    [
        ({"kube_master": "m1", "etcd": "m1", "kube_node": "w1 w2 planned"}, "", {}),
        ({"brains": "m1", "kv": "+brains", "workers": "w1 w2"}, "", {"masters": "brains", "etcd": "brains"}),
        ({"master": "m1", "worker": "w1 w2"}, "", {"etcd": "master"}),
        (
            {"cp": "m1", "monitoring": "m1", "compute": "+a +b", "a": "w1", "b": "w2", "k8s": "+cp +compute"},
            "m1",
            {"masters": "cp", "etcd": "cp", "workers": "compute", "loadbalancers": "cp"},
        ),
        (
            {"masters": "m1", "etcd": "m1", "pool": "+a", "a": "w1 w2", "edge": "lb1"},
            "lb1",
            {"workers": "pool", "loadbalancers": "edge"},
        ),
        ({"masters": "m1", "etcd": "m1", "a": "w1 w2", "b": "w1 w2"}, "", {"workers": ["w1", "w2"]}),
        ({"master": "m1", "etcd": "m1", "node": "w1 w2", "lb": "web1"}, "", {"loadbalancers": []}),
    ],
)
def test_groups_are_found_by_their_names_or_by_their_hosts(
    listed: dict[str, str], balancers: str, expected: dict[str, Any]
) -> None:
    inventory = {
        group: {
            "hosts": [word for word in text.split() if word[0] != "+"],
            "children": [word[1:] for word in text.split() if word[0] == "+"],
        }
        for group, text in listed.items()
    }
    known, _ = groups.of_cluster("hosts", inventory, {})
    running = {"masters": ["m1"], "etcd": ["m1"], "workers": ["w1", "w2"], "loadbalancers": balancers.split()}
    assert team.match(inventory, known, running) == expected
