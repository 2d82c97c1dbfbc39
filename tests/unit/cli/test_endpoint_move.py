"""When the master that scaler itself uses leaves, scaler moves its endpoint and its kubeconfig to one that stays."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.drain.steps.cordon import CORDON_NODES as CORDON
from tests.fakes.control_plane import APISERVER
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened, run_json
from tests.unit.cli.endpoints import M1, M2, M3, M4, Site
from tests.unit.cli.masters import power_off, removed

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from tests.fakes.dns import Dns

REMOVE = ("remove-master", "m1", "--allow-even")


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Site]:
    def started(**settings: Any) -> Site:
        opened(site := Site(tmp_path, **settings), monkeypatch, tmp_path)
        return site

    return started


def interrupt(*_: object) -> None:
    raise KeyboardInterrupt


def test_both_move_in_a_step_of_the_plan_and_nothing_else_changes_in_their_files(start: Callable[..., Site]) -> None:
    site = start()
    before = site.files()
    shown = invoke_cli(*REMOVE, "--plan")
    assert f"change api_endpoint from {M1}" in shown.output
    assert site.files() == before
    removed(*REMOVE)
    assert site.files() == [each.replace(M1.encode(), M2.encode(), 1) for each in before]
    assert (site.kubeconfig.stat().st_mode & 0o777, site.lease_is_free(), site.outages) == (0o600, True, [])


def test_the_new_master_is_one_that_stays_and_answers(start: Callable[..., Site]) -> None:
    site = start(masters=3)
    site.use(M2)
    removed("remove-master", "m1", "m2")
    assert site.servers() == (M3, M3)


def test_a_master_that_this_machine_cannot_reach_is_not_chosen(start: Callable[..., Site]) -> None:
    site = start()
    site.firewalled = {M2, M3}
    refused = run_json(*REMOVE, "--yes")
    assert (refused["exit_code"], site.servers(), site.events) == (5, (M1, M1), [])
    assert f"{M3}: " in refused["error"]["message"]
    site.firewalled = {M2}
    assert {move["new"] for move in run_json(*REMOVE, "--plan")["data"]["plan"]["endpoint_moves"]} == {M3}


def test_a_kubeconfig_moves_to_the_shared_load_balancer(start: Callable[..., Site]) -> None:
    site = start(loadbalancer="haproxy", balancers=2, api_endpoint="10.0.0.100:6443")
    site.use(M1)
    removed(*REMOVE)
    assert site.servers() == ("10.0.0.100:6443", "10.0.0.100:6443")


@pytest.mark.parametrize("endpoint", ["m1:6443", "first.example:6443"])
def test_an_endpoint_that_nodes_use_is_not_moved_under_any_name(
    start: Callable[..., Site], dns: Dns, endpoint: str
) -> None:
    dns["first.example"] = ["10.0.0.1"]
    site = start(loadbalancer="haproxy", api_endpoint=endpoint)
    site.use(M2)
    refused = run_json(*REMOVE, "--yes")
    assert (refused["exit_code"], site.servers(), site.events) == (5, (endpoint, M2), [])


def test_a_kubelet_that_uses_the_endpoint_in_place_of_its_load_balancer_is_refused(start: Callable[..., Site]) -> None:
    site = start()
    site.machines["w1"].kubeconfigs = {"kubelet": ("/etc/kubernetes/kubelet.conf", f"https://{M1}")}
    refused = run_json(*REMOVE, "--yes")
    assert (refused["exit_code"], refused["error"]["message"], site.servers()) == (5, naming("kubelet", "w1"), (M1, M1))


@pytest.mark.parametrize("command", [REMOVE, ("replace-master", "m1", "m4")])
def test_a_lost_master_is_removed_under_a_lease_through_another_one(
    start: Callable[..., Site], command: tuple[str, ...]
) -> None:
    site = start()
    power_off(site, "m1")
    removed(*command, "--dead")
    assert (site.servers(), site.lease_is_free(), "m1" in site.etcd.voters) == ((M2, M2), True, False)


def test_a_lost_endpoint_that_nodes_use_stays_with_a_warning(start: Callable[..., Site]) -> None:
    site = start(loadbalancer="haproxy")
    power_off(site, "m1")
    ended = run_json(*REMOVE, "--dead", "--yes")
    assert site.servers() == (M1, M2)
    assert naming("api_endpoint", M1, "lost", "m1") in ended["data"]["plan"]["warnings"]
    # No load balancer is left behind which the other API servers could restart.
    assert (ended["exit_code"], ended["error"]["message"]) == (2, naming("m2", "not restarted"))


def test_the_only_master_is_replaced(start: Callable[..., Site]) -> None:
    site = start(masters=1)
    removed("replace-master", "m1", "m4")
    assert (site.servers(), site.lease_is_free()) == ((M4, M4), True)


def test_a_master_whose_api_server_is_stopped_is_removed(start: Callable[..., Site]) -> None:
    site = start(etcd=3)
    site._stop(site.machines["m1"], APISERVER)
    removed(*REMOVE)
    assert site.servers() == (M2, M2)


@pytest.mark.parametrize("then", ["resume", "rollback", "fail"])
def test_an_interrupted_run_is_resumed_or_rolled_back(
    start: Callable[..., Site], monkeypatch: pytest.MonkeyPatch, then: str
) -> None:
    site = start()
    before = site.files()
    with monkeypatch.context() as patch:
        patch.setattr(CORDON, "apply", interrupt)
        run_json(*REMOVE, "--yes")
    assert site.servers() == (M2, M2)
    (run,) = (path.stem for path in (site.directory / "state").rglob("runs/*.jsonl"))
    if then == "fail":
        monkeypatch.setattr(CORDON, "apply", lambda *_: {"m1": "refused"})
    result = run_json("runs", then.replace("fail", "resume"), run, "--yes")
    assert result["exit_code"] == (9 if then == "fail" else 0), result
    assert site.servers() == (M2, M2) if then == "resume" else site.files() == before
    assert site.lease_is_free()


def test_an_edit_during_the_run_is_not_overwritten(start: Callable[..., Site]) -> None:
    site = start()

    def edit(_event: str) -> None:
        site.variables.write_text(f"api_endpoint: {M3}\n")

    site.heard.append(edit)
    assert run_json(*REMOVE, "--yes")["exit_code"] == 9
    assert site.servers() == (M3, M1)


def test_an_endpoint_that_scaler_cannot_edit_is_refused_before_any_change(start: Callable[..., Site]) -> None:
    site = start()
    site.variables.write_text(f"# api_endpoint: {M1}\nx_first: &first {M1}\n'api_endpoint': *first\n")
    refused = run_json(*REMOVE, "--yes")
    assert (refused["exit_code"], site.events) == (5, [])
    assert refused["error"]["hint"].startswith(f"set api_endpoint to {M2}")
