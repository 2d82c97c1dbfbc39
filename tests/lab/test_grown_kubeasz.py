"""Cloned hosts join a cluster that kubeasz has grown. Each test continues with what the one before it left."""

from __future__ import annotations

import re
import shutil
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.lab.layouts import LabLayout
from scaler.pki import alike
from scaler.pki.certificates import Pair
from tests.lab.foreign import Foreign, adopted
from tests.lab.judge import assert_cluster_works
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.lab

CERTIFICATE, KEY = "/etc/calico/ssl/calico.pem", "/etc/calico/ssl/calico-key.pem"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    """A cluster whose second worker has another key for Calico, as after ``ezctl add-node``; n3 to n5, m2 are empty."""
    shape = ["--workers=3", "--network=calico-bgp"]
    with adopted(LabLayout.kubeasz, tmp_path_factory.mktemp("home"), shape, ["--workers=5", "--masters=2"]) as found:
        ca = Pair(*(found.shell("m1", f"cat /etc/kubernetes/ssl/{name}.pem").encode() for name in ("ca", "ca-key")))
        issued = alike.issue(found.shell("n1", f"cat {CERTIFICATE}"), ca, str, datetime.now(UTC))
        for path, pem in zip((CERTIFICATE, KEY), issued, strict=True):
            found.hosts["n2"].exec(["tee", path], stdin=pem.decode())
        yield found


def follow_the_refusal(cluster: Foreign, *names: str) -> str:
    """See that ``add-node`` changes nothing, run the command that it prints, and return its message."""
    before = cluster.files()
    code, result = cluster.json("add-node", *names, "--yes", "--cluster=prod")
    assert code == 4, result
    assert cluster.files() == before
    message: str = result["error"]["message"]
    ((host, command),) = re.findall(r"run on (\S+): (.*)", message)
    cluster.shell(host, command)
    return message


def test_adopt_finds_no_obstacle(cluster: Foreign) -> None:
    shutil.rmtree(cluster.home / "prod")
    commands = cluster.adopt("prod")[1]["data"]["commands"]
    assert [commands[name]["obstacles"] for name in ("add-node", "add-master", "replace-master")] == [[], [], []]


def test_a_new_host_needs_neither_a_copied_key_nor_trust(cluster: Foreign) -> None:
    plan = cluster.does("add-node", str(cluster.hosts["n3"].address), "--name=n3", "--plan")["plan"]
    assert KEY in plan["from_model"]["model"]["files"]


def test_the_clone_of_a_running_node_is_refused(cluster: Foreign) -> None:
    cluster.put_on_standby("n3", "n4", "m2")
    cluster.shell("n3", "hostnamectl set-hostname n1; mkdir /var/lib/calico")
    cluster.hosts["n3"].exec(
        ["tee", "/var/lib/calico/nodename"], stdin=cluster.shell("n1", "cat /var/lib/calico/nodename")
    )
    assert follow_the_refusal(cluster, "n3") == naming("n3", "Calico", "n1")
    cluster.does("add-node", "n3", "--plan")


def test_one_of_two_new_clones_is_refused(cluster: Foreign) -> None:
    for name in ("n3", "n4"):
        cluster.shell(name, "hostnamectl set-hostname template")
    assert follow_the_refusal(cluster, "n3", "n4") == naming("n4", "template", "n3")


def test_the_stub_of_resolved_as_name_server_is_refused(cluster: Foreign) -> None:
    cluster.shell("n4", "echo nameserver 127.0.0.53 > /etc/resolv.conf")
    code, result = cluster.json("add-node", "n4", "--plan", "--cluster=prod")
    cluster.shell("n4", ": > /etc/resolv.conf")
    assert code == 4, result
    assert result["error"]["message"] == naming("n4", "/etc/resolv.conf", "127.0.0.53")


def test_both_join_with_a_model_that_lists_the_key_as_each_nodes_own(cluster: Foreign) -> None:
    index = cluster.home / "prod/layout/worker/index.yml"
    model = yaml.safe_load(index.read_text())
    for path in (CERTIFICATE, KEY):
        model["pod_files"][path]["copied"] = False
    index.write_text(yaml.safe_dump(model))
    assert cluster.does("add-node", "n3", "n4", "--yes")["added"] == ["n3", "n4"]
    assert [cluster.shell(name, "cat /var/lib/calico/nodename") for name in ("n3", "n4")] == ["template", "n4"]
    for name in ("n1", "n3", "n4"):
        cluster.start_pod_and_resolve(name)


def test_a_master_joins_with_programs_that_were_copied_after_the_plan(
    cluster: Foreign, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def is_copied(program: str) -> bool:
        return (tmp_path / "copied" / cluster.shell("m1", f"sha256sum /opt/kube/bin/{program}").split()[0]).exists()

    with monkeypatch.context() as patch:
        patch.setenv("SCALER_CACHE_DIR", str(tmp_path))
        warnings = cluster.does("add-master", "m2", "--allow-even", "--plan")["plan"]["warnings"]
        assert not is_copied("etcd")
        result = cluster.does("add-master", "m2", "--allow-even", "--yes")
    assert (is_copied("etcd"), is_copied("kubelet")) == (True, False)
    assert naming("6 pods", "calico-node") in warnings
    assert result["later"]["calicoctl"] == naming(cluster.hosts["m2"].address)


def test_applications_work(cluster: Foreign) -> None:
    assert_cluster_works(cluster)
