"""The sections of load balancers in front of the workers follow them, or scaler names them."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import resources
from scaler.clients.ssh import HostKeyError, JumpHostError, LoginError, SudoError
from scaler.model.plans import known_steps
from tests.fakes.ingress import FakeIngress
from tests.fakes.ssh import returned
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened, run_json, unfinished
from tests.unit.cli.load_balancers import run
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.ssh import SshResult
    from scaler.errors import UnreachableError
    from scaler.model.inventory import Host

Build = Callable[..., FakeIngress]
ALL = ("w1", "w2", "w3")


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    def site(*listed: str, is_named: bool = True, installer: str = "", **entry: Any) -> FakeIngress:
        entries = [{"section": "ingress", **entry}] if is_named else []
        plane = WholeCluster(tmp_path, worker_backends=entries, installer=installer)
        opened(plane, monkeypatch, tmp_path)
        return FakeIngress(plane, *listed)

    return site


@contextmanager
def before_step(name: str, act: Callable[[], None]) -> Iterator[None]:
    step = type(known_steps.find(name))
    original = step.apply

    def apply(*arguments: Any) -> dict[str, str]:
        act()
        return original(*arguments)

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(step, "apply", apply)
        yield


def kill() -> None:
    raise KilledError


def problems() -> list[dict[str, Any]]:
    return [each for each in run_json("status")["data"]["problems"] if "ingress" in each["message"]]


def test_a_replacement_serves_before_the_last_backend_leaves(build: Build) -> None:
    site = build("w3")
    plan = " ".join(invoke_cli("replace-node", "w3", "w4", "--plan").stdout.split())
    assert plan == naming("lb1", "lb2", "section ingress: add w4", "line of w3")
    assert "load balancers" not in plan.partition("Not changed")[2]
    run("replace-node w3 w4")
    assert site.history == [{"w3", "w4"}, {"w4"}, {"w4"}]
    assert site.texts == FakeIngress(site.plane, "w4").texts


def test_a_reboot_restores_each_line_and_enables_none_that_people_disabled(build: Build) -> None:
    site = build(*ALL)
    site.texts["lb1"] = site.texts["lb1"].replace(";", " down; # slow disk", 1)
    before = dict(site.texts)
    run("reboot w1 w2 w3")
    assert sorted(map(sorted, site.history)) == [["w2"], ["w2", "w3"], ["w2", "w3"], ["w3"]]
    assert site.texts == before


def test_a_spare_that_is_listed_already_gets_no_traffic_before_its_tests(build: Build) -> None:
    site = build("w3", "w4")
    served = []
    with before_step("join_verified", lambda: served.append(site.served())):
        run("add-node w4")
    assert [*served, site.served()] == [{"w3"}, {"w3", "w4"}]


def test_the_last_server_is_never_disabled(build: Build) -> None:
    site = build("w3")
    assert " ".join(invoke_cli("reboot", "w3", "--plan").output.split()) == naming("w3 is the only node", "ingress")
    assert " ".join(run("reboot w3")["warnings"]) == naming("w3", "ingress")
    assert not site.history


def test_a_removal_is_rolled_back_if_the_other_servers_fail_meanwhile(build: Build) -> None:
    site = build("w2", "w3")
    with before_step("traffic_stopped", lambda: site.plane.power_off("w2")):
        assert run_json("remove-node", "w3", "--yes")["error"]["message"] == naming("w3", "ingress")
    assert "w3" in site.served()
    assert "w3" in site.plane.kube.of("Node")


@pytest.mark.parametrize(("seconds", "is_cut"), [(200, False), (9000, True)])
def test_a_drain_waits_for_connections_up_to_a_limit(build: Build, seconds: int, *, is_cut: bool) -> None:
    site = build(*ALL, drain_seconds=300)
    site.connected_until = site.plane.clock.monotonic() + seconds
    warnings = run("remove-node w3")["warnings"]
    assert (site.plane.clock.monotonic() < site.connected_until) == is_cut
    assert ("drain_seconds" in " ".join(warnings)) == is_cut


def test_the_line_of_a_lost_last_worker_gives_its_options_to_the_next(build: Build) -> None:
    site = build("w3")
    site.plane.power_off("w3")
    run("remove-node w3 --dead")
    assert not site.served()
    run("apply")
    assert site.texts == FakeIngress(site.plane, "w1", "w2").texts


@pytest.mark.long
@pytest.mark.parametrize(
    ("listed", "command", "expected"),
    [
        (("m2", "w1"), "remove-master m2 --allow-even", ("w1",)),
        (("m2", "m3"), "replace-master m3 m6", ("m2", "m6")),
        (ALL, "add-master m6 --allow-even", ALL),
    ],
)
def test_masters_are_backends_only_where_the_site_lists_them(
    build: Build, listed: tuple[str, ...], command: str, expected: tuple[str, ...]
) -> None:
    site = build(*listed)
    run(command)
    assert site.texts == FakeIngress(site.plane, *expected).texts


@pytest.mark.parametrize("is_rolled_back", [False, True])
def test_a_promoted_worker_leaves_the_section(build: Build, *, is_rolled_back: bool) -> None:
    site = build(*ALL)
    run("add-node w4")
    machine = site.plane.machines["w4"]
    for files in (machine.files, site.plane.fakes.ssh.machines["w4"].files):
        files["/var/lib/scaler/worker.json"] = json.dumps({"claim": machine.claim})
    machine.claim = {}
    site.plane.kube.delete(resources.CSRS, list(site.plane.kube.of("CertificateSigningRequest")))
    if is_rolled_back:
        with before_step("apiserver_rehearsed", kill), pytest.raises(KilledError):
            run("add-master w4 --allow-even")
        site.plane.clock.sleep(1)
        run(f"runs rollback {unfinished()[0]['run']}")
    else:
        run("add-master w4 --allow-even")
    expected = (*ALL, "w4") if is_rolled_back else ALL
    assert site.texts == FakeIngress(site.plane, *expected).texts


def test_a_failed_join_leaves_no_line(build: Build) -> None:
    site = build(*ALL)
    before = dict(site.texts)
    site.failing_reloads.add("lb2")
    assert run_json("add-node", "w4", "--yes")["error"]["message"] == naming("lb2", "no new workers")
    assert "w4" in site.history[0]
    assert site.texts == before


@pytest.mark.parametrize(
    ("command", "step", "way", "expected"),
    [
        ("add-node w4", "nodes_opened", "rollback", ALL),
        ("add-node w4", "nodes_opened", "resume", (*ALL, "w4")),
        ("remove-node w3", "kubelet_stopped", "rollback", ALL),
        ("remove-node w3", "worker_backends_deleted", "resume", ("w1", "w2")),
        ("reboot w3", "nodes_drained", "rollback", ALL),
        ("reboot w3", "traffic_started", "resume", ALL),
    ],
)
def test_a_killed_run_leaves_no_line_disabled(
    build: Build, command: str, step: str, way: str, expected: tuple[str, ...]
) -> None:
    site = build(*ALL)
    with before_step(step, kill), pytest.raises(KilledError):
        run(command)
    site.plane.clock.sleep(1)
    assert site.history
    run(f"runs {way} {unfinished()[0]['run']}")
    assert site.texts == FakeIngress(site.plane, *expected).texts


@pytest.mark.long
def test_a_load_balancer_that_was_down_catches_up(build: Build) -> None:
    site = build(*ALL)
    site.plane.power_off("lb2")
    assert run("add-node w4")["later"]["lb2"] == naming("scaler apply")
    run("remove-node w1")
    site.plane.power_on("lb2")
    (problem,) = problems()
    assert problem["message"] == naming("lb2", "w4", site.plane.host("w1").address)
    assert "lb2" in run_json("apply", "--check")["data"]["differs"]
    run(problem["next"].removeprefix("scaler "))
    assert site.texts["lb2"] == site.texts["lb1"]
    assert not problems()


def test_a_stopped_load_balancer_is_down(build: Build) -> None:
    site = build(*ALL)

    def stopped(host: Host, argv: list[str], _stdin: str) -> SshResult | None:
        return returned(running=[], real_paths={}) if host.name == "lb2" and "balancers.servers.read" in argv else None

    site.plane.fakes.ssh.programs.insert(0, stopped)
    assert run("remove-node w3")["later"]["lb2"] == naming("scaler apply")


def refuse_scaler(site: FakeIngress, name: str, error: type[UnreachableError]) -> None:
    def refuse(host: Host, *_: object) -> None:
        if host.name == name:
            raise error(f"{name}: refused")

    site.plane.fakes.ssh.programs.insert(0, refuse)


@pytest.mark.parametrize("command", ["remove-node w3", "reboot w3", "scale --workers -1"])
@pytest.mark.parametrize("error", [LoginError, HostKeyError, SudoError, JumpHostError])
def test_a_load_balancer_that_refuses_scaler_is_not_down(
    build: Build, command: str, error: type[UnreachableError]
) -> None:
    site = build(*ALL)
    refuse_scaler(site, "lb2", error)
    assert run(command, 4)["message"] == naming("lb2", "refused")
    assert not site.history


def test_no_node_is_drained_if_a_load_balancer_refuses_the_login_after_the_plan(build: Build) -> None:
    site = build(*ALL)
    with before_step("traffic_stopped", lambda: refuse_scaler(site, "lb2", LoginError)):
        assert run("remove-node w3", 9)["message"] == naming("lb2", "refused")
    assert "w3" in site.served()
    assert "w3" in site.plane.kube.of("Node")


@pytest.mark.parametrize(
    ("command", "served"), [("add-node w4", {*ALL, "w4"}), ("remove-node w3 --dead", {"w1", "w2"})]
)
def test_a_refused_login_stops_no_growth_or_repair_but_is_unmet(build: Build, command: str, served: set[str]) -> None:
    site = build(*ALL)
    if "--dead" in command:
        site.plane.power_off("w3")
    refuse_scaler(site, "lb2", LoginError)
    assert run(command, 2)["message"] == naming("lb2", "not updated")
    assert site.served() == served


def test_without_its_only_load_balancer_a_cluster_grows_but_does_not_shrink(build: Build) -> None:
    build(*ALL, hosts=["lb2"]).plane.power_off("lb2")
    run("add-node w4")
    assert run("remove-node w1", 4)["message"] == naming("w1", "ingress", "lb2")


@pytest.mark.parametrize("entry", [{"section": "wrong"}, {"file": "/etc/wrong"}, {"hosts": ["wrong"]}])
def test_a_wrong_entry_is_refused_before_any_change(build: Build, entry: dict[str, Any]) -> None:
    site = build(*ALL, **entry)
    assert "wrong" in run("add-node w4", 4)["message"]
    assert "w4" not in site.plane.kube.of("Node")
    assert problems()


def test_a_new_load_balancer_without_the_section_stops_no_growth(build: Build) -> None:
    site = build(*ALL)
    site.texts["lb2"] = ""
    assert " ".join(run("add-node w4")["warnings"]) == naming("lb2", "ingress")
    assert "w4" in site.served()
    assert problems()[0]["message"] == naming("lb2")


def test_a_worker_of_another_pool_gets_no_line(build: Build) -> None:
    site = build("w1", pool="web")
    run("add-node m6")
    run("add-node w4")
    assert site.served() == {"w1", "w4"}


def test_an_invalid_file_is_refused_in_the_plan(build: Build) -> None:
    build(*ALL).texts["lb2"] += "typo;"
    assert run("remove-node w1", 4)["message"] == naming("lb2", "invalid upstream")


@pytest.mark.parametrize(
    ("is_named", "edit"),
    [
        (False, "worker_backends: [{section: ingress}, {section: ingress-tls}]"),
        (True, "add to the list worker_backends in the inventory: {section: ingress-tls}"),
    ],
)
def test_all_unnamed_sections_share_one_edit(build: Build, edit: str, *, is_named: bool) -> None:
    site = build(*ALL, is_named=is_named)
    for name, text in site.texts.items():
        site.texts[name] += text.replace("ingress", "ingress-tls").replace("30080", "30443")
    (advice,) = {problem["next"] for problem in problems()}
    assert edit in advice


def test_an_unnamed_section_is_reported_and_never_emptied(build: Build) -> None:
    site = build("w2", "w3", is_named=False, installer="kubeasz")
    assert problems()[0]["next"] == naming("worker_backends: [{section: ingress}]", "ex-lb -t restart_lb")
    assert " ".join(run("add-node w4")["warnings"]) == naming("ingress", "lb1", "lb2")
    assert " ".join(run("remove-node w2")["warnings"]) == naming("ingress", "w2")
    # The line of w2 is still there, and does not count.
    for command in ("remove-node w3", "replace-node w3 w5"):
        error = run(command, 4)
        assert error["message"] == naming("ingress", "lb1", "w3")
        assert error["hint"] == naming("managed: false")
    assert not site.history


def test_a_section_that_others_keep_is_left_to_them(build: Build) -> None:
    site = build("w3", managed=False)
    assert "ingress" not in " ".join(run("remove-node w3")["warnings"])
    assert not site.history
    assert not problems()


def test_the_check_does_not_say_that_a_host_differs_if_it_is_off(build: Build) -> None:
    site = build(*ALL)
    run("apply")
    site.plane.power_off("lb2")
    ended = run_json("apply", "--check")
    assert (ended["exit_code"], ended["data"]["differs"]) == (32, ["lb2"])
    assert ended["error"]["message"].splitlines()[0] == naming("could not be compared", "lb2")
