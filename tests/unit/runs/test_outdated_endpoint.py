"""A checkout without the endpoint or the load balancers that another machine has set is refused."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.controllers import Controllers
from tests.fakes.endpoint import MovingCluster
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path


def hinted(machines: Controllers, run: str, *argv: str) -> list[str]:
    """Return the command with which the refusal of ``argv`` repairs the checkout."""
    error = machines.scaler(*argv, "--plan", exit_code=None)["error"]
    assert (error["message"], error["hint"]) == (naming(run), naming("git pull"))
    return str(error["hint"]).partition("scaler ")[2].partition(";")[0].split()


@pytest.mark.parametrize(
    "option",
    [
        "--vip=10.0.0.99",
        *(pytest.param(each, marks=pytest.mark.long) for each in ("--loadbalancers=lb3", "--address=10.0.0.98:443")),
    ],
)
def test_a_missing_endpoint_is_repeated_as_the_hint_says(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, option: str
) -> None:
    cluster = MovingCluster(tmp_path, "lb3", balancers=0, workers=1, api_endpoint="10.0.0.1:6443", installer="kubeasz")
    cluster.forwards["10.0.0.98:443"] = "10.0.0.1"
    machines = Controllers(tmp_path, monkeypatch, cluster.session)
    cloned = {path: path.read_bytes() for path in (cluster.variables, cluster.settings.admin_kubeconfig)}
    run = machines.scaler("set-endpoint", option, "--yes")["data"]["run"]
    current = machines.connect().cluster
    machines.use("second")
    for path, content in cloned.items():
        path.write_bytes(content)
    machines.scaler(*hinted(machines, run, "certs", "renew"), "--yes")
    assert machines.connect().cluster == current
    machines.scaler("certs", "renew", "--plan")


@pytest.mark.parametrize("change", [["add-loadbalancer", "lb3"], ["remove-loadbalancer", "lb2"]])
def test_a_missing_load_balancer_is_repeated_as_the_hint_says(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, change: list[str]
) -> None:
    plane = FakeControlPlane(tmp_path, "lb3", "lb4", vip=True, installer="kubeasz")
    machines = Controllers(tmp_path, monkeypatch, plane.session)
    data, groups = machines.scaler(*change, "--yes")["data"], plane.groups()
    assert not data.get("installer")
    machines.use("second")
    machines.scaler(*hinted(machines, data["run"], "add-loadbalancer", "lb4"), "--yes")
    assert plane.groups() == groups
    machines.scaler("add-loadbalancer", "lb4", "--plan")
