"""--prepare and prepare_hosts: what the plan lists, and what then happens on fresh hosts."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients.ssh import SshResult
from scaler.model.coredns import NO_DNS_LABEL
from scaler.nodes.join.steps.prepare_hosts import PREPARE_HOSTS
from tests.fakes.coredns import FakeCoreDns
from tests.fakes.site_network import FakeSiteNetwork
from tests.fakes.ssh import request_of
from tests.messages import naming
from tests.unit.cli.clusters import there  # noqa: F401
from tests.unit.cli.commands import run_json
from tests.unit.workers.powered import Site, killed, scaler, site, steps  # noqa: F401

if TYPE_CHECKING:
    from scaler.model.inventory import Host
    from tests.fakes.control_plane import FakeControlPlane
    from tests.fakes.ssh import FakeSsh


def make_fresh(ssh: FakeSsh, name: str) -> dict[str, Any]:
    """Give a host swap and no iptables, and return its facts; the script that prepares it changes them."""
    facts = ssh.machines[name].facts
    facts.update(swaps=["/swapfile"], programs=["conntrack"])

    def prepare(host: Host, argv: list[str], stdin: str) -> SshResult | None:
        if (host.name, argv[-1]) != (name, "prepare.apply"):
            return None
        request = request_of(stdin)
        facts["programs"] += request["packages"]
        facts["swaps"] *= not request["swap_off"]
        return SshResult(0, "{}", "")

    ssh.programs.insert(0, prepare)
    return facts


@pytest.fixture
def fresh(site: Site) -> dict[str, Any]:  # noqa: F811
    site.servers["s1"].switch(on=True)
    return make_fresh(site.live.fakes.ssh, "s1")


@pytest.mark.parametrize("command", ["add-node s1", "scale --workers +3"])
def test_without_the_option_the_refusal_names_it(fresh: dict[str, Any], command: str) -> None:
    code, data = scaler(f"{command} --yes")
    assert (code, data["error"], fresh["swaps"]) == (4, naming("swap", "--prepare"), ["/swapfile"])


def test_the_plan_lists_each_change_and_makes_none(fresh: dict[str, Any]) -> None:
    shown = CliRunner().invoke(app, ["add-node", "s1", "--prepare", "--plan", "--cluster", "prod"]).output
    assert "s1: turn swap off, now and at boot; install iptables" in shown
    assert ("swap is on" in shown, fresh["swaps"]) == (False, ["/swapfile"])


@pytest.mark.parametrize("command", ["add-node s1", "scale --workers +1"])
def test_a_fresh_host_joins_by_one_command(fresh: dict[str, Any], command: str) -> None:
    code, data = scaler(f"{command} --prepare --yes")
    assert (code, data["added"], fresh["swaps"], fresh["programs"]) == (0, ["s1"], [], ["conntrack", "iptables"])


@pytest.mark.usefixtures("fresh")
def test_a_replacement_is_prepared_first() -> None:
    assert steps(scaler("replace-node n1 s1 --prepare --plan")[1])[0] == "hosts_prepared"


@pytest.mark.long
def test_the_variable_prepares_a_host_that_was_off(site: Site) -> None:  # noqa: F811
    facts, known = make_fresh(site.live.fakes.ssh, "s2"), site.live.cluster
    site.live.cluster = known.model_copy(update={"settings": known.settings.model_copy(update={"prepare_hosts": True})})
    code, data = scaler("add-node s2 s3 --yes")
    assert (code, steps(data)[1:3], facts["swaps"]) == (0, ["preflight_passed", "hosts_prepared"], [])


def test_a_resumed_run_still_prepares(fresh: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patched:
        patched.setattr(PREPARE_HOSTS, "apply", killed)
        assert scaler("add-node s1 --prepare --yes")[0] != 0
    assert (scaler("runs resume --yes")[0], fresh["swaps"]) == (0, [])


@pytest.mark.usefixtures("fresh")
@pytest.mark.parametrize(
    ("result", "words"),
    [({"command": "apt-get update", "output": "no route"}, ("no route", "apt-get update")), ({}, ("swap is on",))],
)
def test_a_host_whose_preparation_fails_or_has_no_effect_gets_no_node(
    site: Site,  # noqa: F811
    result: dict[str, str],
    words: tuple[str, ...],
) -> None:
    answer = SshResult(0, json.dumps(result), "")
    site.live.fakes.ssh.programs.insert(0, lambda _, argv, __: answer if argv[-1] == "prepare.apply" else None)
    code, data = scaler("add-node s1 --prepare --yes")
    assert (code, data["failed"], "s1" in site.live.fakes.kube.of("Node")) == (9, {"s1": naming(*words)}, False)


@pytest.mark.long
@pytest.mark.parametrize("command", ["add-master m4 --allow-even", "replace-master m3 m4"])
def test_a_master_is_prepared_before_all_else(there: FakeControlPlane, command: str) -> None:  # noqa: F811
    facts = make_fresh(there.fakes.ssh, "m4")
    result = run_json(*command.split(), "--prepare", "--yes")
    assert (result["exit_code"], steps(result["data"])[0], facts["swaps"]) == (0, "hosts_prepared", [])


def test_a_load_balancer_in_service_gets_no_packages(there: FakeControlPlane) -> None:  # noqa: F811
    there.fakes.ssh.machines["lb1"].facts["balancers"] = {"haproxy": ""}
    result = run_json("add-master", "m4", "--allow-even", "--prepare", "--yes")
    assert (result["exit_code"], "--prepare" in result["error"]["message"]) == (4, False)


@pytest.mark.parametrize("in_repository", [True, False])
def test_rocky_10_gets_its_kernel_modules_or_a_way_to_them(site: Site, *, in_repository: bool) -> None:  # noqa: F811
    site.servers["s1"].switch(on=True)
    facts = site.live.fakes.ssh.machines["s1"].facts
    facts.update(os_id="rocky", kernel="6.12.0-55.el10.x86_64")
    facts["modules"]["br_netfilter"] = "absent"
    facts["sysctls"]["net.bridge.bridge-nf-call-iptables"] = "absent"

    def dnf(_: Host, argv: list[str], stdin: str) -> SshResult | None:
        if argv[-1] != "prepare.apply":
            return None
        if in_repository and request_of(stdin)["packages"] == ["kernel-modules-extra-6.12.0-55.el10.x86_64"]:
            facts["modules"]["br_netfilter"] = "there"
            return SshResult(0, "{}", "")
        return SshResult(0, json.dumps({"command": "dnf install", "output": "No match for argument"}), "")

    site.live.fakes.ssh.programs.insert(0, dnf)
    _, data = scaler("add-node s1 --prepare --yes")
    if in_repository:
        assert data["added"] == ["s1"]
    else:
        assert data["failed"] == {"s1": naming("No match", "kernel-modules-extra && reboot")}


@pytest.mark.long
def test_a_host_that_was_off_is_compared_after_its_boot(site: Site) -> None:  # noqa: F811
    fakes = site.live.fakes
    FakeCoreDns(fakes.kube, "m1", "m1")
    fakes.kube.add_pod("shop", "m1", containers=[{"name": "shop", "image": "registry.test/shop"}])
    network = FakeSiteNetwork(fakes.ssh)
    network.add_line("10.0.9.1 registry.test", "n1", "w1")
    network.zones["10.0.9.54"], network.name_servers["s2"] = {}, ["10.0.9.54"]
    assert scaler("add-node s3 --yes")[1]["failed"] == {"s3": naming("10.0.9.1 registry.test")}
    assert scaler("add-node s2 --prepare --yes")[0] == 0
    assert "10.0.9.1 registry.test" in network.etc_hosts("s2")
    assert NO_DNS_LABEL in fakes.kube.of("Node")["s2"]["metadata"]["labels"]
