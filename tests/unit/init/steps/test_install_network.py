"""The network's manifests come into the API, also those whose kinds they define themselves."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import JsonObject, Kube, KubeError, manifests
from scaler.errors import InputError
from scaler.init.planning import build_plan
from scaler.init.steps import objects as object_steps
from tests.fakes.context import Fakes, cluster, hosts

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

OBJECT = "apiVersion: v1\nkind: Namespace\nmetadata: {name: %s}\n"


@pytest.fixture
def applying(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[Fakes, list[str], list[str]]:
    """An API that refuses with each of some errors first, and what it was sent."""
    for name in ("a", "b"):
        (tmp_path / f"{name}.yaml").write_text(OBJECT % name)
    files = (tmp_path / "a.yaml", tmp_path / "b.yaml")
    fakes = Fakes(tmp_path, hosts("m1"), cni="calico", network_manifests=files)
    refusals: list[str] = []
    sent: list[str] = []

    def apply(kubectl: Path, kube: Kube, objects: Sequence[JsonObject]) -> None:
        assert (kubectl.name, kube) == ("kubectl", fakes.kube)
        if refusals:
            raise KubeError(refusals.pop(0))
        sent.extend(each["metadata"]["name"] for each in objects)

    monkeypatch.setattr(manifests, "apply", apply)
    monkeypatch.setattr(fakes.context.store, "path", lambda binary: tmp_path / binary.name, raising=False)
    return fakes, refusals, sent


def test_all_files_are_applied_once_their_kinds_are_known(applying: tuple[Fakes, list[str], list[str]]) -> None:
    fakes, refusals, sent = applying
    refusals += ['no matches for kind "IPPool"'] * 2
    assert object_steps.INSTALL_NETWORK.apply(fakes.context, fakes.hosts) == {}
    assert sent == ["a", "b"]


def test_a_permanent_refusal_of_the_api_is_reported(applying: tuple[Fakes, list[str], list[str]]) -> None:
    fakes, refusals, _ = applying
    refusals += ["spec.cidr: Invalid value"] * 100
    assert object_steps.INSTALL_NETWORK.apply(fakes.context, fakes.hosts) == {
        "m1": "spec.cidr: Invalid value; waited 60 s (timeout_factor=1)"
    }


def test_the_plan_of_init_applies_the_network_and_waits_for_it(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text(OBJECT % "a")
    plan = build_plan(cluster(tmp_path, cni="calico", network_manifests=(tmp_path / "a.yaml",), coredns_image="dns:1"))
    names = [spec.step for spec in plan.steps]
    assert names[names.index("cluster_objects") + 1] == "network_applied"
    assert "network_joined" in names
    assert plan.warnings == ()


def test_a_manifest_that_cannot_be_read_is_refused_before_anything_starts(tmp_path: Path) -> None:
    with pytest.raises(InputError, match="gone"):
        build_plan(cluster(tmp_path, cni="calico", network_manifests=(tmp_path / "gone.yaml",)))


def test_init_says_first_when_the_network_must_be_applied_by_hand(tmp_path: Path) -> None:
    (warning,) = build_plan(cluster(tmp_path, cni="flannel", coredns_image="dns:1")).warnings
    assert "once the step 'Wait for the API' is done" in str(warning)
    assert build_plan(cluster(tmp_path, coredns_image="dns:1")).warnings == ()
