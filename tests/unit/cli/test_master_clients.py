"""The plan of remove-master names the programs, hosts and kubeconfigs that use the leaving master."""

from __future__ import annotations

import json
from collections import defaultdict
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ssh import LoginError, SshResult
from scaler.control_plane.api_clients import checks as api_clients
from tests.fakes.api_clients import report
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.ssh import request_of
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened, run_json
from tests.unit.cli.masters import power_off

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.model.inventory import Host
    from tests.fakes.dns import Dns

M3, ADMIN = "10.0.0.3", "/root/.kube/config"
REMOVE = ("remove-master", "m3", "--allow-even", "--plan")
CAUSES = {
    "direct-api-client",
    "outdated-kubeconfig",
    "api-clients-unchecked",
    "kubeconfig-search-limited",
    "last-admin-kubeconfig",
}
LOSES = "a direct connection loses the API"


class Site(FakeControlPlane):
    """Three masters and three workers, with ``more`` in the reports of hosts about their API clients."""

    def __init__(self, directory: Path, **settings: Any) -> None:
        super().__init__(directory, "m4", **{"masters": 3, "workers": 3, **settings})
        self.more = defaultdict[str, dict[str, Any]](lambda: defaultdict(list))
        self.fakes.ssh.programs.insert(0, self._report)

    def _report(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        if argv[-1] != "api_clients.read":
            return None
        found = report(self, self.machines[host.name], request_of(stdin))
        for key, value in self.more[host.name].items():
            found[key] = found[key] + value if isinstance(value, list) else value
        return SshResult(0, json.dumps(found), "")

    def connect(self, source: str, to: str = M3) -> None:
        self.more["m3"]["incoming"].append((to, source))

    def run(self, host: str, name: str, **program: Any) -> None:
        self.connect(self.host(host).address)
        self.more[host]["outgoing"].append({"server": M3, "program": {"name": name, **program}})

    def write(self, host: str, path: str, *servers: str, used_by: str = "") -> None:
        programs = [{"name": used_by}] if used_by else []
        self.more[host]["kubeconfigs"].append({"paths": [path], "servers": servers, "programs": programs})


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Site]:
    def started(**settings: Any) -> Site:
        opened(site := Site(tmp_path, **settings), monkeypatch, tmp_path)
        return site

    return started


def lines(*argv: str) -> list[str]:
    """Return the subject and the message of each finding about the master's clients."""
    result = run_json(*(argv or REMOVE))
    assert result["exit_code"] == 0, result
    found = [each for each in result.get("findings", ()) if each["cause"] in CAUSES]
    return [f"{each['subject']}: {each['message']}".removeprefix(": ") for each in found]


@pytest.mark.parametrize(
    "settings", [{}, {"loadbalancer": "nginx"}, {"loadbalancer": "local", "balancers": 0}, {"vip": True}]
)
def test_load_balancers_and_pods_that_use_the_service_are_no_finding(
    start: Callable[..., Site], settings: dict[str, Any]
) -> None:
    site = start(**settings)
    site.more["w2"]["addresses"].append("172.16.0.2")
    # A pod; pods behind the NAT of their nodes; the master itself; a client of the VIP.
    for source in ("10.244.211.7", "10.0.0.41", "172.16.0.2", M3, "127.0.0.1"):
        site.connect(source)
    site.connect("192.0.2.7", to="10.0.0.100")
    site.write("w1", ADMIN, "https://10.0.0.100:6443", "https://10.0.0.30:6443", "https://127.0.0.1:6443")
    assert lines() == []


@pytest.mark.parametrize("argv", [REMOVE, ("replace-master", "m3", "m4", "--plan")])
def test_programs_and_hosts_with_a_direct_connection_are_named(
    start: Callable[..., Site], argv: tuple[str, ...]
) -> None:
    site = start()
    site.run("w1", "python3", unit="backup.service")
    site.run("w3", "python3", unit="backup.service")
    site.run("w2", "operator", in_pod=True)
    site.run("w2", "haproxy", unit="haproxy.service")
    site.run("lb1", "nginx")
    site.run("m4", "kubectl")
    site.connect("192.0.2.7")
    site.connect("192.0.2.8", to="172.16.0.3")
    assert lines(*argv) == [
        f"192.0.2.7: {LOSES}: not in the inventory, to m3",
        f"192.0.2.8: {LOSES}: not in the inventory, to m3",
        f"lb1: {LOSES}: nginx, to m3",
        f"m4: {LOSES}: kubectl, to m3",
        f"w1: {LOSES}: python3 of backup.service, to m3",
        f"w2: {LOSES}: haproxy, to m3",
        f"w2: {LOSES}: operator in a pod, to m3",
        f"w3: {LOSES}: python3 of backup.service, to m3",
    ]


def test_kubeconfigs_are_named_by_any_name_of_the_master_also_on_hosts_without_a_connection(
    start: Callable[..., Site],
) -> None:
    site = start()
    for host in ("w1", "w3", "m1", "m3", "lb1"):
        site.write(host, ADMIN, f"https://{M3}:6443")
    site.write("w2", "/home/ann/.kube/config", "https://other.example", "https://M3.:6443")
    site.write("w2", "/srv/ci.yaml", "https://first.example:6443", used_by="runner")
    site.more["w2"]["resolved"] = {"first.example": [M3]}
    assert [line for line in lines() if line.startswith("w2")] == [
        "w2: not changed: /home/ann/.kube/config has server: https://M3.:6443",
        "w2: not changed: /srv/ci.yaml has server: https://first.example:6443, used by runner",
    ]
    action = f"later: lb1, m1, w1, w3: not changed: {ADMIN} has server: https://{M3}:6443; use https://10.0.0.100:6443"
    assert action in invoke_cli(*REMOVE).stdout.splitlines()


def test_kubeconfigs_that_name_a_lost_master_are_named(start: Callable[..., Site]) -> None:
    site = start()
    site.write("w1", ADMIN, f"https://{M3}:6443")
    power_off(site, "m3")
    assert f"w1: not changed: {ADMIN} has server: https://{M3}:6443" in lines(*REMOVE, "--dead")


def test_a_kubelet_that_uses_another_name_of_the_master_is_refused(start: Callable[..., Site]) -> None:
    site = start(loadbalancer="local", balancers=0)
    site.write("w1", "/etc/kubernetes/kubelet.conf", "https://first.example:6443", used_by="kubelet")
    site.more["w1"]["resolved"] = {"first.example": [M3]}
    refused = run_json(*REMOVE)
    assert (refused["exit_code"], refused["error"]["message"]) == (5, naming("kubelet", "w1"))
    assert "server: https://127.0.0.1:6443#" in refused["error"]["hint"]
    site.more["w1"]["resolved"] = {"first.example": [M3, "10.0.0.2"]}
    assert "used by kubelet" in lines()[0]


def test_an_endpoint_whose_name_also_leads_to_the_master_is_a_warning(start: Callable[..., Site], dns: Dns) -> None:
    dns["api.example"] = ["10.0.0.2", M3]
    start(api_endpoint="api.example:6443")
    assert naming("api.example", M3, "m3", "DNS record") in run_json(*REMOVE)["data"]["plan"]["warnings"]


def test_hosts_that_cannot_be_read_are_named_as_not_checked(start: Callable[..., Site]) -> None:
    site = start()
    site.connect("10.0.0.42")
    for name in ("w2", "w3", "m4"):
        site.fakes.ssh.machines[name].unreachable = True
    site.more["w1"]["complete"] = False
    assert lines() == [
        f"w2: {LOSES}: an unknown program, to m3",
        "w2: not checked for clients of m3: SSH does not answer: no answer",
        "w3: not checked for clients of m3: SSH does not answer: no answer",
        "w1: not checked for clients of m3: the search for kubeconfigs timed out",
    ]


def test_a_connected_node_that_refuses_the_login_is_refused(start: Callable[..., Site]) -> None:
    site = start()

    def refuse(host: Host, _argv: list[str], _stdin: str) -> None:
        if host.name == "w2":
            raise LoginError("w2: the key is not accepted")

    site.fakes.ssh.programs.insert(0, refuse)
    assert lines() == [naming("w2", "not checked")]
    site.connect("10.0.0.42")
    refused = run_json("remove-master", "m3", "--allow-even", "--yes")
    assert (refused["error"]["kind"], site.events) == ("login", [])


def test_of_many_workers_only_the_connected_ones_and_a_limited_number_are_read(
    start: Callable[..., Site], monkeypatch: pytest.MonkeyPatch
) -> None:
    site = start(workers=9)
    monkeypatch.setattr(api_clients, "SEARCHED_WORKERS", 3)
    site.run("w9", "agent")
    assert lines() == [f"w9: {LOSES}: agent, to m3", naming("w4, w5, w6, w7, w8", "beyond the limit")]
    assert {name for name in site.fakes.ssh.answered if name.startswith("w")} == {"w1", "w2", "w3", "w9"}
    monkeypatch.setattr(api_clients, "SEARCH_SECONDS", 0)
    assert lines()[1] == naming("w1, w2, w3, w4, w5, w6, w7, w8", "not connected")


@pytest.mark.parametrize(("others", "warned"), [((), True), (("w1",), True), (("m2",), False)])
def test_the_last_master_with_an_administrators_kubeconfig_is_a_warning(
    start: Callable[..., Site], others: tuple[str, ...], *, warned: bool
) -> None:
    site = start()
    for host in ("m3", *others):
        site.write(host, ADMIN, "https://127.0.0.1:6443")
    assert [line.partition(":")[0] for line in lines()] == [
        "no master that stays has an administrator's kubeconfig"
    ] * warned
