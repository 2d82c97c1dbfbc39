"""The certificates of workers in the status, and the approval of their kubelets' requests."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

import pytest

from scaler.cli.output.console import text
from scaler.cli.output.status_view import view
from scaler.maintenance.certs import serving
from scaler.model.certificates import CertificateList, ClusterCertificate
from scaler.nodes import last_certificates
from scaler.status.health import problems
from tests.fakes.control_plane import APISERVER, FakeControlPlane
from tests.fakes.kubelets import serving_spec
from tests.messages import naming
from tests.unit.status.collecting import add_dns, collect

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def plane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    cluster = FakeControlPlane(tmp_path, masters=3, workers=2)
    add_dns(cluster)
    return cluster


def listed(plane: FakeControlPlane, *ends: tuple[str, int], ago: int = 0) -> None:
    """Record a list of certificates, each with its host and its days, that was read ``ago`` days before."""
    now, other = plane.fakes.clock.now(), dict.fromkeys(("subject", "issuer", "serial", "fingerprint"), "")
    found = [
        ClusterCertificate(
            host=host, what=f"{d}.crt", source="file", kind="leaf", ends=now + timedelta(days=d), **other
        )
        for host, d in sorted(ends, key=lambda each: each[1])
    ]
    last_certificates.record(
        plane.context.cluster, CertificateList(at=now - timedelta(days=ago), certificates=tuple(found))
    )


def of_workers(plane: FakeControlPlane) -> dict[str, str]:
    return {each.host: each.what for each in collect(plane).certificates if each.read_at}


def test_an_expired_certificate_of_a_worker_is_the_first_problem_with_the_time_of_its_reading(
    plane: FakeControlPlane,
) -> None:
    listed(plane, ("w1", 200), ("w1", -1), ("w2", 100))
    plane.sick.add(("m2", APISERVER))
    status, read_at = collect(plane), f"{plane.fakes.clock.now():%Y-%m-%d %H:%M}"
    first, *others = problems(status)
    assert (first.message, first.fix, first.kind) == (naming("w1", "-1.crt", read_at), "scaler certs renew", "unmet")
    assert others
    assert read_at in text(view(status, ()))


def test_a_worker_that_was_not_read_keeps_its_entry_until_it_is_renewed(plane: FakeControlPlane) -> None:
    listed(plane, ("w1", 5), ("w2", 6), ("removed", 1))
    listed(plane, ("w1", 365))
    assert of_workers(plane) == {"w1": "365.crt", "w2": "6.crt"}
    last_certificates.forget(plane.context.cluster, ["w2"])
    assert of_workers(plane) == {"w1": "365.crt"}


def test_a_worker_that_joined_again_has_no_entry(plane: FakeControlPlane) -> None:
    listed(plane, ("w1", -1), ago=1)
    assert of_workers(plane) == {}


def test_a_damaged_file_is_ignored(plane: FakeControlPlane, tmp_path: Path) -> None:
    listed(plane, ("w1", -1))
    (tmp_path / "state" / "prod" / "worker-certificates.json").write_text("{")
    assert of_workers(plane) == {}


@pytest.mark.parametrize("plan_only", [False, True])
def test_only_a_request_with_the_name_and_address_of_the_inventory_is_approved(
    plane: FakeControlPlane, *, plan_only: bool
) -> None:
    kube, addresses = plane.fakes.kube, {host.name: host.address for host in plane.context.cluster.workers}
    kube.add_node("foreign", address="10.0.0.99")
    kube.of("Node")["w2"]["status"]["addresses"][0]["address"] = "10.0.0.1"
    for name, address in {"w1": addresses["w1"], "w2": "10.0.0.1", "foreign": "10.0.0.99", "gone": "10.0.0.98"}.items():
        kube.submit(f"of-{name}", **serving_spec(name, address))
    found = serving.find(plane.session())
    if not plan_only:
        serving.approve(plane.session(), found)
    assert (found.matching, {each.subject for each in found.refused}) == ({"w1": "of-w1"}, {"w2", "foreign"})
    signed = [name for name, csr in kube.of("CertificateSigningRequest").items() if csr["status"].get("certificate")]
    assert signed == ([] if plan_only else ["of-w1"])
