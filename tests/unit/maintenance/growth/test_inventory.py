import os
import shutil
lazy from pathlib import Path

import pytest

from scaler.assets import INVENTORIES
from scaler.change.commit import Committer
from scaler.inventory import reading
from scaler.maintenance.growth import inventory
from scaler.model.inventory import EtcdClient
from scaler.model.plans.plan import CombinedPlan
from tests.fakes.context import settings
from tests.git import add_all, git

TLS = EtcdClient(ca="/ca", certificate="/crt", key="/key", loopback=False, bin_dir="/bin")
FORMS = [
    "# m1\netcd_client:\n  plain_http: true  # For now.\n  loopback: true\n  # Mine.\n  bin_dir: /bin\n\n# End.\n",
    "etcd_client: {plain_http: true, loopback: true, bin_dir: /bin}\n",
    "etcd_client:\n    bin_dir: '/bin'\n    ca: \"/a\"\n    certificate: /b\n    key: /c\n    loopback: true",
]
REFUSED = "\n# Why.\nrefused_commands:\n  add-master: |-\n    one\n    two\n  remove-etcd: one\n"


@pytest.fixture
def variables(tmp_path: Path) -> Path:
    directory = shutil.copytree(INVENTORIES / "example", tmp_path / "prod")
    settings(directory)
    return directory / "group_vars/all.yml"


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("form", FORMS)
def test_the_opposite_change_of_etcd_client_gives_the_same_bytes(variables: Path, form: str, newline: str) -> None:
    before = (variables.read_text() + form).replace("\n", newline).encode()
    variables.write_bytes(before)
    cluster = reading.read(variables.parents[1])
    old = cluster.settings.etcd_client
    assert old
    inventory.set_etcd_client(cluster, old, TLS)
    cluster = reading.read(variables.parents[1])
    assert cluster.settings.etcd_client == TLS
    inventory.set_etcd_client(cluster, TLS, old)
    assert variables.read_bytes() == before


@pytest.mark.parametrize(("other", "left"), [("", {}), ("  add-node: mine\n", {"add-node": "mine"})])
def test_only_the_refusals_of_the_control_plane_are_deleted(variables: Path, other: str, left: dict[str, str]) -> None:
    before = variables.read_text()
    variables.write_text(before + REFUSED + other)
    inventory.delete_workarounds(reading.read(variables.parents[1]))
    assert reading.read(variables.parents[1]).settings.refused_commands == left
    assert variables.read_text().startswith(before)


def test_the_deleted_refusals_are_committed_also_without_a_round(variables, monkeypatch):
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    directory = variables.parents[1]
    variables.write_text(variables.read_text() + REFUSED)
    add_all(directory)
    git(directory, "commit", "-m", "Begin")
    cluster = reading.read(directory)
    committer = Committer(cluster, CombinedPlan.of([], change="add-master", cluster=cluster.name, adds_to="masters"))
    inventory.delete_workarounds(cluster)
    committer.commit()
    assert git(directory, "show", "--name-only", "--format=").split() == ["group_vars/all.yml"]
