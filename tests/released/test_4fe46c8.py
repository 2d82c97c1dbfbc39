"""What release 4fe46c8 stored opens whole, and its new commands print all keys that they printed.

The cluster ``bar-days`` ran on lab hosts. The other journals and the outputs are from runs on the fakes.
"""

from __future__ import annotations

import base64
import gzip
import json
import shutil
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from scaler_edits import Written  # type: ignore[import-not-found]

from scaler.app import session as sessions
from scaler.app.certs import last_seen
from scaler.engine import history
from scaler.engine.shared.download import ALL, download
from scaler.gateways import inventory
from scaler.host.change import renewal
from scaler.model.pools import Permission
from tests.fakes.certificates import CertifiedCluster
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube
from tests.fakes.kubelets import serving_spec
from tests.fakes.managed import Managed
from tests.released.conftest import scaler
from tests.released.journals import assert_read_whole, fleet
from tests.released.shape import RELEASES, assert_keeps, contains
from tests.unit.cli.commands import opened
from tests.unit.cli.inventories import inventory as example_inventory
from tests.unit.cloud.replace.pools import AUTOSCALED, with_pods

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster
    from tests.fakes.reboots import FakeReboots

__all__ = ["fleet"]

RELEASE = RELEASES / "4fe46c8"
INVENTORY = RELEASE / "inventories" / "bar-days"
JOURNALS = sorted(RELEASE.glob("state/*/runs/*.jsonl"))


@pytest.fixture
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    return shutil.copytree(RELEASE / "state", tmp_path / "state")


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    return inventory.read(INVENTORY)


@pytest.fixture
def certified(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = CertifiedCluster(tmp_path, masters=1, balancers=1, workers=2)
    opened(plane, monkeypatch, tmp_path)
    plane.end_in(7)
    plane.fakes.kube.submit("own", **serving_spec("w1", "10.0.0.41"))
    plane.fakes.kube.submit("foreign", **serving_spec("w2", "10.0.0.1"))


@pytest.fixture
def managed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Managed:
    return with_pods(Managed(tmp_path, monkeypatch), **AUTOSCALED)


def assert_prints(name: str, *argv: str, cluster: str = "prod", ends: int = 0) -> dict[str, Any]:
    """Run a command, compare its output with the shape ``name``, and return its data."""
    envelope = scaler(*argv, cluster=cluster, ends=ends)
    assert_keeps(name, envelope, RELEASE.name)
    return dict(envelope["data"])


def assert_plan_and_result(name: str, command: str, cluster: str = "prod") -> None:
    assert not assert_prints(f"{name}-plan", *command.split(), "--plan", cluster=cluster)["changed"]
    assert assert_prints(name, *command.split(), "--yes", cluster=cluster)["changed"]


@pytest.mark.usefixtures("fleet")
@pytest.mark.parametrize("command", ["reboot w1 --run true", "replace-node w1"])
def test_a_change_of_a_worker_prints_all_keys(command: str) -> None:
    assert_plan_and_result(command.partition(" ")[0], command)


def test_repair_prints_all_keys(fleet: FakeReboots) -> None:
    fleet.sick.add("w1")
    fleet.set_ready("w1", "False")
    fleet.clock.sleep(601)
    assert_plan_and_result("repair", "repair")


@pytest.mark.usefixtures("certified")
def test_the_certs_commands_print_all_keys() -> None:
    assert assert_prints("certs-list", "certs", "list")["certificates"]
    assert_prints("certs-approve-plan", "certs", "approve", "--plan")
    assert assert_prints("certs-approve", "certs", "approve")["approved"]
    assert_plan_and_result("certs-renew", "certs renew")


@pytest.mark.parametrize(
    ("name", "command"),
    [("pool-replace", "pool replace web web2 --machine large"), ("cloud-replace-node", "replace-node web-1")],
)
def test_a_replacement_in_a_cloud_prints_all_keys(managed: Managed, name: str, command: str) -> None:
    assert_plan_and_result(name, command, str(managed.cluster.directory))


def test_pool_check_prints_all_keys(managed: Managed) -> None:
    managed.cloud.granted = [
        Permission(name="pools.delete", needed_for=("delete",), granted=False),
        Permission(name="pools.create", needed_for=("create",), reason="the cloud cannot test it"),
    ]
    assert_prints("pool-check", "pool", "check", cluster=str(managed.cluster.directory), ends=4)


def test_kubeconfig_prints_all_keys(tmp_path: Path) -> None:
    directory = str(example_inventory(tmp_path))
    assert_prints("kubeconfig", "kubeconfig", cluster=directory)
    assert_prints("kubeconfig-file", "kubeconfig", "--file", str(tmp_path / "config"), cluster=directory)


@pytest.mark.ansible
@pytest.mark.usefixtures("state")
def test_runs_prune_prints_all_keys(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sessions, "read_any", lambda _: cluster)
    assert_plan_and_result("runs-prune", "runs prune --keep 0", str(INVENTORY))


@pytest.mark.parametrize("path", JOURNALS, ids=lambda path: path.stem)
def test_a_journal_is_read_whole(path: Path) -> None:
    assert_read_whole(history.read(path), path.read_bytes())


@pytest.mark.usefixtures("state")
def test_the_killed_runs_are_known_to_be_finished_by_later_ones() -> None:
    runs = history.runs("bar-days")
    assert [run.name for run in runs if run.status != "done"] == ["20261227-123215-1231", "20261227-123727-6796"]
    assert history.unfinished(runs) == []


def test_another_machine_reads_the_shared_journals_whole(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    secrets = json.loads((RELEASE / "shared-journals.json").read_text())["items"]
    kube = FakeKube(FakeClock())
    kube.objects.update({("Secret", "kube-system", secret["metadata"]["name"]): secret for secret in secrets})
    assert download(kube, kube.clock, "bar-days", newest=ALL).error is None
    for run, secret in zip(history.runs("bar-days"), secrets, strict=True):
        assert_read_whole(run, gzip.decompress(base64.b64decode(secret["data"]["journal.jsonl.gz"])))


@pytest.mark.ansible
def test_the_inventory_is_read_whole(cluster: Cluster) -> None:
    addresses = {name: f"10.213.1.{number}" for number, name in enumerate(("lb1", "m1", "n1", "n2", "n3"), 2)}
    assert {name: host.address for name, host in cluster.hosts().items()} == addresses
    written = yaml.safe_load((INVENTORY / "group_vars" / "all.yml").read_text())
    worker = cluster.workers[0]
    assert worker.power
    read = {**worker.variables, **cluster.settings.model_dump(mode="json"), **worker.power.model_dump(mode="json")}
    expected = {name: value for name, value in written.items() if not name.startswith("ansible_")}
    # YAML reads an unquoted off as false.
    expected["standby_power"] = "off"
    assert {name: read.get(name) for name, value in expected.items() if not contains(read, {name: value})} == {}


@pytest.mark.ansible
def test_the_certificates_of_workers_are_read_whole(cluster: Cluster, state: Path) -> None:
    written = json.loads((state / "bar-days" / "worker-certificates.json").read_text())["certificates"]
    assert contains([each.model_dump(mode="json") for each in last_seen.read(cluster)], written)


def test_an_unfinished_renewal_is_rolled_back_and_only_an_edited_file_counts_as_edited(tmp_path: Path) -> None:
    root = shutil.copytree(RELEASE / "host", tmp_path / "host")
    records, certificate = root / "var/lib/scaler", root / "etc/kubernetes/pki/ca.crt"
    for path in records.iterdir():
        path.write_text(path.read_text().replace('"/etc/', f'"{root}/etc/'))
    (change,) = json.loads((records / "renewal").read_text())["changes"]
    assert renewal.restore([change["run"]], change["ends"] - 1, str(records)) == {"expired": []}
    assert certificate.read_text().strip() == change["old"].strip()
    written = Written(records)
    edited = {name: written.is_edited(name) for name in written.files}
    assert edited == {str(certificate): False, f"{root}/etc/kubernetes/kubelet.env": True}
