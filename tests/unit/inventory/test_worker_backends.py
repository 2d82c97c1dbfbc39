"""The variable worker_backends, and load balancers outside scaler's groups."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.access import trust
from scaler.errors import InputError
from scaler.inventory import reading
from tests.messages import naming
from tests.unit.inventory.files import HOSTS, VARIABLES, write

if TYPE_CHECKING:
    from pathlib import Path

EDGE = "    edge:\n      hosts:\n        Edge1: {ansible_host: 192.0.2.9, ansible_port: 2200, own_variable: 1}\n"


def inventory(directory: Path, value: str) -> Path:
    write(directory, {"hosts.yml": HOSTS + EDGE, "group_vars/all.yml": f"{VARIABLES}worker_backends: {value}\n"})
    return directory


def test_a_host_of_any_group_can_have_a_section_and_gets_no_other_role(tmp_path: Path) -> None:
    found = reading.inspect(inventory(tmp_path, "[{section: ingress, hosts: [Edge1]}]"))
    assert found.cluster
    assert not found.warnings
    (edge,) = found.cluster.managed_balancers
    assert (edge.address, edge.connection.port) == ("192.0.2.9", 2200)
    assert edge.name not in found.cluster.hosts()
    assert edge in [target.host for target in trust.targets(found.cluster, [], None)]


@pytest.mark.parametrize(
    ("value", "cause"),
    [
        ("ingress", "list"),
        ("[{section: a, hosts: 5}]", "hosts"),
        ("[{section: a, pool: web}]", "web"),
        ("[{section: a, file: lb.cfg}]", "lb.cfg"),
        ("[{section: a, hosts: [m1]}, {section: a, hosts: [m1]}]", "twice"),
    ],
)
def test_refuses_a_wrong_value(tmp_path: Path, value: str, cause: str) -> None:
    with pytest.raises(InputError) as refusal:
        reading.read(inventory(tmp_path, value))
    assert refusal.value.message == naming("worker_backends", cause)
