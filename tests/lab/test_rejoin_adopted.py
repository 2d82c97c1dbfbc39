"""Hosts of another installer get their deleted Nodes again, and keep their files."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.lab.layouts import LabLayout
from tests.lab.foreign import Foreign, adopted, changed
from tests.lab.judge import assert_cluster_works

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    with adopted(LabLayout.kubeasz, tmp_path_factory.mktemp("home"), ["--workers=3"], []) as found:
        found.put_on_standby("n3")
        yield found


@pytest.mark.parametrize(("command", "name"), [("add-node", "n1"), ("add-master", "m1")])
def test_a_deleted_node_returns_with_its_pod_cidr_and_its_files(cluster: Foreign, command: str, name: str) -> None:
    def pod_cidr() -> str:
        return str(json.loads(cluster.kubectl("get", "node", name, "--output=json"))["spec"]["podCIDR"])

    cidr, files = pod_cidr(), cluster.files()[name]
    cluster.kubectl("delete", "node", name)
    assert "file_sources" not in cluster.does(command, name, "--yes")["plan"]
    assert pod_cidr() == cidr
    after = cluster.files()[name]
    assert changed(files, after).keys() <= {"/etc/hosts"}
    assert after["/etc/hosts"].startswith(files["/etc/hosts"])
    cluster.does("status")
    assert_cluster_works(cluster)
