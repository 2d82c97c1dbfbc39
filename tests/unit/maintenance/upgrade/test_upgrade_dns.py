"""scaler upgrade and the CoreDNS that scaler installed."""

from __future__ import annotations

import copy
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.clients.ansible.templates import render
from scaler.model.imported_images import ImportedImage
from tests.fakes.controllers import PowerCutError
from tests.fakes.coredns import VALUES
from tests.fakes.upgrades import UpgradingCluster
from tests.messages import naming
from tests.unit.cli.commands import opened, run_json, unfinished
from tests.unit.cli.upgrades import OLD, PATCH, failures, printed, refusal, upgrade

if TYPE_CHECKING:
    from pathlib import Path

OLD_IMAGE, NEW_IMAGE = "registry.k8s.io/coredns/coredns:v1.10.1", "registry.k8s.io/coredns/coredns:v1.12.1"
MIRROR = "mirror.example:5000/coredns"


class Dns:
    """The Deployment and its controller; ``ready`` has the image of each Ready pod. No ``broken`` image gets Ready."""

    def __init__(self, cluster: UpgradingCluster) -> None:
        self.cluster, self.broken, self.was_down = cluster, set[str](), False
        *_, manifest = yaml.safe_load_all(render("coredns/coredns.yaml.j2", **VALUES))
        cluster.kube.create([manifest])
        self._variables = cluster.variables.read_text()
        self.install(OLD_IMAGE, listed=OLD_IMAGE)
        cluster.kube.before_get.append(self._reconcile)

    @property
    def deployment(self) -> dict[str, Any]:
        return self.cluster.kube.of("Deployment")["coredns"]

    @property
    def container(self) -> Any:
        return self.deployment["spec"]["template"]["spec"]["containers"][0]

    @property
    def listed(self) -> Any:
        return yaml.safe_load(self.cluster.variables.read_text())["coredns_image"]

    def install(self, image: str, *, listed: str) -> None:
        self.container["image"], self.ready = image, [image] * 2
        self.cluster.variables.write_text(f'{self._variables}coredns_image: "{listed}"\n')

    def _reconcile(self) -> None:
        spec, image = self.deployment["spec"], self.container["image"]
        replicas = spec["replicas"]
        if image in self.broken:
            unavailable = spec["strategy"].get("rollingUpdate", {}).get("maxUnavailable", replicas)
            self.ready = self.ready[: replicas - unavailable]
        else:
            self.ready = [image] * replicas
        self.was_down |= not self.ready
        old = len(self.ready) - self.ready.count(image)
        counts = {"replicas": replicas + old, "updatedReplicas": replicas}
        self.deployment["status"] = counts | dict.fromkeys(("availableReplicas", "readyReplicas"), len(self.ready))


@pytest.fixture
def dns(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Dns:
    opened(cluster := UpgradingCluster(tmp_path, masters=1), monkeypatch, tmp_path)
    return Dns(cluster)


@pytest.mark.long
@pytest.mark.usefixtures("dns")
def test_a_plan_for_coredns_alone_lists_no_host() -> None:
    assert "host m1" not in printed("--to", OLD)
    assert "host m1" in printed("--to", PATCH)


@pytest.mark.long
def test_coredns_gets_the_usual_image_and_keeps_what_was_edited(dns: Dns) -> None:
    dns.deployment["spec"]["replicas"] = 3
    dns.container["resources"]["limits"]["memory"] = "1Gi"
    assert printed("--to", OLD) == naming("CoreDNS 1.10.1 → 1.12.1", "upgrade CoreDNS", NEW_IMAGE)
    upgrade("--to", PATCH, "--control-plane-only")
    assert (dns.ready, dns.listed, dns.container["resources"]["limits"]["memory"]) == (
        [NEW_IMAGE] * 3,
        NEW_IMAGE,
        "1Gi",
    )
    assert not upgrade("--to", PATCH, "--control-plane-only")["data"]["changed"]


def test_a_coredns_that_a_restore_has_set_back_is_reported_and_upgraded_alone(dns: Dns) -> None:
    dns.install(OLD_IMAGE, listed=NEW_IMAGE)
    behind = run_json("status")["data"]["behind"]
    assert (behind["dns"], behind["next"]) == (naming(OLD_IMAGE), naming(f"scaler upgrade --to {OLD}"))
    upgrade("--to", OLD)
    assert (dns.ready, dns.cluster.log, dns.cluster.etcd.snapshots) == ([NEW_IMAGE] * 2, [], [])


@pytest.mark.parametrize("edit", [{}, {"replicas": 1}, {"strategy": {"type": "Recreate"}}])
def test_an_image_that_does_not_start_is_rolled_back_while_dns_answers(dns: Dns, edit: dict[str, Any]) -> None:
    dns.deployment["spec"] |= edit
    before = copy.deepcopy(dns.deployment["spec"])
    dns.broken.add(NEW_IMAGE)
    assert failures(upgrade("--to", OLD, code=9)) == {"m1": naming(NEW_IMAGE, "--with coredns=1.10.1")}
    assert (dns.deployment["spec"], dns.listed, dns.was_down) == (before, OLD_IMAGE, False)
    upgrade("--to", OLD, "--with", "coredns=1.10.1")
    assert unfinished() == []


def test_a_rollout_that_was_killed_is_rolled_back_by_the_next_run(dns: Dns) -> None:
    def kill() -> None:
        if dns.container["image"] == NEW_IMAGE:
            dns.cluster.kube.before_get.remove(kill)
            raise PowerCutError

    dns.broken.add(NEW_IMAGE)
    dns.cluster.kube.before_get.append(kill)
    with pytest.raises(PowerCutError):
        upgrade("--to", OLD)
    dns.cluster.clock.sleep(1)
    assert (run_json("runs", "resume", "--yes")["exit_code"], dns.ready) == (9, [OLD_IMAGE] * 2)


@pytest.mark.parametrize("image", [f"{MIRROR}:v1.9.0", f"{OLD_IMAGE}@sha256:{'a' * 64}", f"{NEW_IMAGE}0"])
def test_an_image_that_was_set_by_hand_is_kept(dns: Dns, image: str) -> None:
    dns.install(image, listed=OLD_IMAGE)
    assert upgrade("--to", OLD)["data"]["plan"]["warnings"] == [naming("CoreDNS is not changed", image)]
    refusal(dns.cluster, "--to", OLD, "--with", "coredns=1.12.1")
    assert dns.ready == [image] * 2


@pytest.mark.parametrize(("listed", "labels"), [("", {}), (OLD_IMAGE, {"app.kubernetes.io/managed-by": "Helm"})])
def test_a_coredns_that_others_installed_is_not_changed(dns: Dns, listed: str, labels: dict[str, str]) -> None:
    dns.install(OLD_IMAGE, listed=listed)
    dns.deployment["metadata"]["labels"] |= labels
    assert not upgrade("--to", OLD)["data"]["changed"]
    refusal(dns.cluster, "--to", OLD, "--with", "coredns=1.12.1", code=3)


def test_an_image_of_a_mirror_is_upgraded_only_on_request(dns: Dns) -> None:
    dns.install(f"{MIRROR}:1.10.1", listed=f"{MIRROR}:1.10.1")
    data = upgrade("--to", OLD)["data"]
    assert (data["changed"], data["plan"]["warnings"]) == (False, [naming("--with coredns=1.12.1")])
    refusal(dns.cluster, "--to", OLD, "--with", "coredns=latest", code=3)
    upgrade("--to", OLD, "--with", "coredns=1.12.1")
    assert {*dns.ready, dns.listed} == {f"{MIRROR}:1.12.1"}


@pytest.mark.long
def test_offline_the_new_image_must_be_on_the_nodes_before_anything_changes(dns: Dns) -> None:
    old, new = (ImportedImage(name, "a" * 64).path() for name in (OLD_IMAGE, NEW_IMAGE))
    dns.cluster.change_settings(images=(old,))
    assert f"{NEW_IMAGE} was not imported" in printed("--to", PATCH)
    dns.cluster.change_settings(images=(old, new))
    error = refusal(dns.cluster, "--to", PATCH)
    assert (error["message"], error["hint"]) == (naming("m1", NEW_IMAGE), naming("scaler apply"))
    for machine in dns.cluster.fakes.ssh.machines.values():
        machine.files["/var/lib/scaler/images/" + new.replace("/", "_")] = ""
    upgrade("--to", PATCH)
    assert dns.ready == [NEW_IMAGE] * 2
