"""scaler apply and image archives, CNI plugins, CoreDNS, and the masters' taint."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.clients.ansible.templates import render
from tests.fakes.controllers import PowerCutError
from tests.fakes.coredns import VALUES
from tests.fakes.ssh import request_of, returned
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.applying import apply, change_settings, failure, printed_plan
from tests.unit.cli.commands import opened, run_json, unfinished

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.ssh import SshResult

DIFFERS = 32
IMAGE = "coredns:1.11.1"
OLD = "127.0.0.2"
NEW = "127.0.0.3"
LOOPING = "127.0.0.4"
SILENT = "127.0.0.5"
ARCHIVE = "pause/v3.10/linux-amd64/pause.tar"


class CoreDns:
    """Pods that read the Corefile when their template changes, and crash if they forward to LOOPING."""

    def __init__(self, cluster: WholeCluster) -> None:
        self.kube = cluster.kube
        values = {"coredns_image": IMAGE, "coredns_forward": OLD}
        manifests = yaml.safe_load_all(render("coredns/coredns.yaml.j2", **VALUES | values))
        self.kube.create([manifest for manifest in manifests if manifest["kind"] in {"ConfigMap", "Deployment"}])
        change_settings(cluster, coredns_image=IMAGE)
        self.loaded = ""
        self._pod = self.kube.add_pod("coredns-1", "w1", "ReplicaSet/coredns", namespace="kube-system")
        self._pod["metadata"]["labels"] = {"k8s-app": "kube-dns"}
        self.kube.before_get.append(self._reconcile)
        cluster.fakes.ssh.programs.insert(0, self._query)

    @property
    def data(self) -> Any:
        return self.kube.of("ConfigMap")["coredns"]["data"]

    def _reconcile(self) -> None:
        deployment = self.kube.of("Deployment")["coredns"]
        annotations = deployment["spec"]["template"]["metadata"]["annotations"]
        if annotations != self._pod["metadata"].get("annotations"):
            self._pod["metadata"]["annotations"] = dict(annotations)
            self._pod["metadata"]["uid"] += "-next"
            self.loaded = self.data["Corefile"]
        containers = [{"name": "coredns", "restartCount": int(LOOPING in self.loaded)}]
        self.kube.pod_statuses["coredns-1"] = {"phase": "Running", "containerStatuses": containers}
        deployment["status"] = dict.fromkeys(("replicas", "updatedReplicas", "availableReplicas"), 2)

    def _query(self, _host: object, argv: list[str], stdin: str) -> SshResult | None:
        if argv[-1] != "settings.read_name_servers":
            return None
        return returned(error=f"{SILENT}: timed out" if request_of(stdin)["addresses"] == [SILENT] else "")


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> WholeCluster:
    cluster = WholeCluster(tmp_path, masters=1)
    for name in ("w1", "w2", "w3"):
        cluster.kube.of("Node")[name]["metadata"]["labels"]["scaler.dev/pool"] = "web"
    opened(cluster, monkeypatch, tmp_path)
    return cluster


def check() -> int:
    return int(run_json("apply", "--check")["exit_code"])


@pytest.mark.long
def test_archives_and_plugins_are_rolled_back_after_a_failed_import_and_follow_later(cluster: WholeCluster) -> None:
    files = cluster.files_on_hosts
    change_settings(cluster, images=[ARCHIVE], pause_image="pause:3.10", cni_plugins_version="1.5.0")
    assert (check(), printed_plan()) == (DIFFERS, naming(ARCHIVE, "/opt/cni/bin/bridge"))
    files.fatal.add("pause.tar")
    assert failure() == naming("scaler-images.service")
    assert files.hosts_with("/linux-amd64/") == set()

    files.fatal.clear()
    apply()
    assert files.hosts_with(ARCHIVE) == files.hosts_with("cni-plugins/v1.5.0") == {"m1", "w1", "w2", "w3"}
    assert (files.log[-2:], check()) == (["w3 containerd", "w3 scaler-images"], 0)


@pytest.mark.long
def test_name_servers_follow_once_the_inventory_sets_them(cluster: WholeCluster) -> None:
    dns = CoreDns(cluster)
    assert (check(), printed_plan("--verbose")) == (0, naming(OLD, "coredns_forward"))
    change_settings(cluster, coredns_forward=NEW)
    assert (check(), printed_plan()) == (DIFFERS, naming(f"-{OLD}", f"+{NEW}"))
    apply()
    assert (dns.loaded, check()) == (naming(NEW), 0)


@pytest.mark.parametrize("server", [LOOPING, SILENT])
def test_coredns_keeps_its_name_servers_if_the_new_one_fails(cluster: WholeCluster, server: str) -> None:
    dns = CoreDns(cluster)
    corefile = dns.data["Corefile"]
    change_settings(cluster, coredns_forward=server)
    assert failure() == naming(server)
    change_settings(cluster, coredns_forward=OLD)
    assert (dns.data["Corefile"], dns.loaded, unfinished(), check()) == (corefile, corefile, [], 0)


def test_the_run_after_a_killed_one_restores_the_verified_name_servers(cluster: WholeCluster) -> None:
    dns = CoreDns(cluster)

    def kill() -> None:
        if LOOPING in dns.loaded:
            cluster.kube.before_get.remove(kill)
            raise PowerCutError

    cluster.kube.before_get.append(kill)
    change_settings(cluster, coredns_forward=LOOPING)
    with pytest.raises(PowerCutError):
        apply()
    cluster.clock.sleep(1)
    assert (failure(), dns.loaded) == (naming(LOOPING), naming(OLD))


def test_an_edited_corefile_is_kept_so_new_name_servers_are_not_applied(cluster: WholeCluster) -> None:
    dns = CoreDns(cluster)
    dns.data["Corefile"] = edited = dns.data["Corefile"].replace("cache 30", "cache 60")
    change_settings(cluster, coredns_forward=NEW)
    ended = apply(succeeds=False)
    assert (ended["exit_code"], ended["error"]["hint"]) == (2, naming("configmap/coredns"))
    assert (dns.data["Corefile"], check()) == (edited, DIFFERS)


@pytest.mark.parametrize(
    ("image", "command"), [("coredns:1.12.0", "--with coredns=1.12.0"), ("mirror/coredns:1.11.1", "set image")]
)
def test_another_image_of_coredns_differs(cluster: WholeCluster, image: str, command: str) -> None:
    CoreDns(cluster)
    change_settings(cluster, coredns_image=image)
    assert (printed_plan(), check()) == (naming(command), DIFFERS)


@pytest.mark.long
def test_the_masters_taint_follows_the_inventory_but_an_edit_by_hand_is_kept(cluster: WholeCluster) -> None:
    def spec() -> Any:
        return cluster.kube.of("Node")["m1"]["spec"]

    for is_worker in (False, True, False):
        change_settings(cluster, master_is_worker=is_worker)
        apply()
        assert (bool(spec().get("taints")), check()) == (not is_worker, 0)
    spec()["taints"] = []
    apply()
    assert (spec()["taints"], printed_plan("--verbose"), check()) == ([], naming("taint node m1"), 0)


def test_the_taint_of_a_master_without_a_record_is_only_named(cluster: WholeCluster) -> None:
    change_settings(cluster, master_is_worker=True)
    assert apply(succeeds=False)["exit_code"] == 2
    assert cluster.kube.of("Node")["m1"]["spec"]["taints"]
    assert (printed_plan(), check()) == (naming("taint node m1"), DIFFERS)
