"""``scaler add-node`` with several NAME=ADDRESS and a pool."""

from __future__ import annotations

import shlex
from contextlib import suppress
from typing import TYPE_CHECKING
from unittest.mock import patch

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from scaler.access import trust
from scaler.cli.options import NewHostFlags
from scaler.cli.output.progress import ProgressPrinter
from scaler.errors import InputError
from scaler.inventory import reading
from scaler.model.inventory import Host
from scaler.session import session as sessions
from tests.fakes.controllers import PowerCutError, before
from tests.fakes.ssh import returned
from tests.fakes.whole_cluster import WholeCluster
from tests.unit.cli.commands import invoke_cli, opened, run_json, unfinished
from tests.unit.cli.new_hosts import with_inventory, write_variables

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.events import Event
    from tests.fakes.dns import Dns
    from tests.fakes.session import FakeSession

YAML = """\
all:
  children:
    masters:
      hosts:
        m1: {ansible_host: 10.0.0.1}
    workers:
      hosts:
        w1: {ansible_host: 10.0.0.2}
    standby:
      hosts:
        n6: {ansible_host: 10.0.0.26}  # rack 7
        d1: {ansible_host: 10.0.0.31, pool: db}
"""
N6 = "{ansible_host: 10.0.0.26}"
INI = """\
[masters]
m1 ansible_host=10.0.0.1
[workers]
w1 ansible_host=10.0.0.2
[standby]
n6 ansible_host=10.0.0.26  # rack 7
"""
KUBEASZ = """\
[kube_master]
10.0.0.1 k8s_nodename='m1'
[kube_node]
10.0.0.2 k8s_nodename='w1'
[standby]
10.0.0.26 k8s_nodename='n6'  # rack 7
"""
FILES = {
    "flow": ("hosts.yml", YAML),
    "block": ("hosts.yml", YAML.replace(f" {N6}", "\n          ansible_host: 10.0.0.26")),
    "empty-pool": ("hosts.yml", YAML.replace(N6, "{pool: null, ansible_host: 10.0.0.26}")),
    "variables-in-all": ("hosts.yml", YAML.replace(f" {N6}", "") + f"  hosts:\n    n6: {N6}\n"),
    "windows": ("hosts.yml", "\ufeff" + YAML.replace("\n", "\r\n")),
    "ini": ("hosts.ini", INI),
    "kubeasz": ("hosts", KUBEASZ),
}
ADD = ("add-node", "n4=10.0.0.24", "n5=10.0.0.25", "n6", "--pool", "web")


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    return with_inventory(tmp_path, monkeypatch, "hosts.yml", YAML)


def assert_all_are_in_the_pool(live: FakeSession) -> None:
    addresses = {host.name: host.address for host in reading.read(live.cluster.directory).working("web")}
    assert addresses == {"n4": "10.0.0.24", "n5": "10.0.0.25", "n6": "10.0.0.26"}
    for name in addresses:
        node = live.fakes.kube.of("Node")[name]
        assert node["metadata"]["labels"]["tier"] == "web"
        assert [taint["key"] for taint in node["spec"]["taints"]] == ["dedicated"]


@pytest.mark.parametrize("style", FILES)
def test_new_and_listed_hosts_join_the_pool_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, style: str) -> None:
    name, text = FILES[style]
    live = with_inventory(tmp_path, monkeypatch, name, text)
    result = invoke_cli(*ADD, "--yes")
    assert result.exit_code == 0, result.output
    assert_all_are_in_the_pool(live)
    written = (tmp_path / name).read_bytes()
    assert b"# rack 7" in written

    assert run_json(*ADD, "--yes")["data"]["changed"] is False
    assert (tmp_path / name).read_bytes() == written


@pytest.mark.parametrize("hosts", ["n[4:6]=10.0.0.24-26", "N4=10.0.0.24,n5=n5.example.com,n6"])
def test_ranges_lists_and_dns_names(live: FakeSession, dns: Dns, hosts: str) -> None:
    dns["n5.example.com"] = ["10.0.0.25"]
    result = invoke_cli("add-node", hosts, "--pool", "web", "--user", "ops", "--yes")
    assert "no effect" not in result.output
    assert_all_are_in_the_pool(live)
    assert reading.read(live.cluster.directory).hosts()["n5"].connection.user == "ops"


def test_a_new_host_gets_the_variables_of_the_workers(live: FakeSession, tmp_path: Path) -> None:
    write_variables(tmp_path, "group_vars/masters.yml", {"kubelet_config": {"maxPods": 20}})
    write_variables(tmp_path, "group_vars/workers.yml", {"kubelet_config": {"maxPods": 200}})
    write_variables(tmp_path, "host_vars/n4.yml", {"failure_domain": "rack-4"})
    (host,) = run_json("add-node", "n4=10.0.0.24", "--yes")["data"]["plan"]["hosts"]
    assert host["variables"]["kubelet_config"] == {"maxPods": 200}
    assert live.fakes.kube.of("Node")["n4"]["metadata"]["labels"]["topology.kubernetes.io/zone"] == "rack-4"


@pytest.mark.usefixtures("live")
@pytest.mark.parametrize(
    ("words", "exit_code", "cause"),
    [
        ("n4=10.0.0.24 N4=10.0.0.25", 3, "name n4 is given twice"),
        ("n4=10.0.0.24 n5=10.0.0.24", 3, "address 10.0.0.24 is given twice"),
        ("n4=2001:db8::4 n5=2001:DB8:0::4", 3, "address 2001:db8::4 is given twice"),
        ("n6 n6=10.0.0.26", 3, "name n6 is given twice"),
        ("n6=10.0.0.24", 3, "with address 10.0.0.26"),
        ("n4=10.0.0.2", 3, "w1's"),
        ("n4=n6", 3, "n6 is a host in"),
        ("m1=10.0.0.1", 3, "cannot become a worker"),
        ("n4=10.0.0.24 n7", 3, "n7 is not in"),
        ("n4=10.0.0.24 10.0.0.25", 3, "NAME=10.0.0.25"),
        ("n4=10.0.0.256", 3, "n4=10.0.0.256"),
        ("n4=nowhere.example.com", 3, "does not resolve"),
        ("n4=", 3, "not NAME=ADDRESS"),
        ("n4==10.0.0.24", 3, "not an IP address"),
        ("10.0.0.24=n4", 3, "n4=10.0.0.24"),
        ("n4=10.0.0.24:2222", 3, "--port"),
        ("n4=10.0.0.24 --name n5", 3, "leave --name out"),
        ("n4=10.0.0.24 n5=10.0.0.25 --node-ip 10.0.1.4", 3, "--node-ip"),
        ("old=10.0.0.24", 3, "host_vars"),
        ("n4=10.0.0.24 --pool wbe", 3, "no pool wbe"),
        ("n4=10.0.0.24 --pool metal", 3, "power_address"),
        ("n6 --pool metal", 3, "power_address"),
        ("d1 --pool web", 3, "in pool db"),
        ("d1=10.0.0.31 --pool web", 3, "in pool db"),
        ("w1 --pool web", 3, "without a pool"),
        ("--pool web", 3, "scaler scale --pool web --to +1"),
        ("n[4:7]=10.0.0.24-27 --pool web", 5, "max 3"),
    ],
)
def test_refuses_before_anything_is_contacted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, words: str, exit_code: int, cause: str
) -> None:
    write_variables(tmp_path, "host_vars/old.yml", {"ansible_host": "10.0.0.99"})
    monkeypatch.setattr(sessions, "opened", lambda _: pytest.fail("the cluster was contacted"))
    result = invoke_cli("add-node", *words.split(), "--yes")
    assert result.exit_code == exit_code, result.output
    assert cause in " ".join(result.output.split())
    assert (tmp_path / "hosts.yml").read_text() == YAML


def test_the_digest_covers_the_pool(live: FakeSession) -> None:
    digest = run_json(*ADD, "--plan")["data"]["digest"]
    assert run_json(*ADD[:-1], "db", "--expect", digest, "--yes")["error"]["kind"] == "plan-changed"
    assert invoke_cli(*ADD, "--expect", digest, "--yes").exit_code == 0
    assert_all_are_in_the_pool(live)


def kill_before(step: str) -> None:
    def cut(_: object, event: Event) -> None:
        if before(step)(event):
            raise PowerCutError

    with patch.object(ProgressPrinter, "on_event", cut), suppress(PowerCutError):
        invoke_cli(*ADD, "--yes")
    assert unfinished()


@pytest.mark.parametrize("step", ["worker_installed", "inventory_written"])
@pytest.mark.parametrize("command", [ADD, ("runs", "resume")], ids=["repeat", "resume"])
def test_a_killed_run_keeps_its_pool(live: FakeSession, step: str, command: tuple[str, ...]) -> None:
    kill_before(step)
    assert invoke_cli(*command, "--yes").exit_code == 0
    assert_all_are_in_the_pool(live)
    assert not unfinished()


def test_the_advice_for_an_abandoned_run_keeps_the_pool(live: FakeSession) -> None:
    kill_before("worker_installed")
    (run,) = unfinished()
    for advice in run_json("runs", "abandon", run["run"], "--yes")["data"]["later"].values():
        invoke_cli(*shlex.split(advice.rpartition("scaler ")[2]), "--yes")
    assert_all_are_in_the_pool(live)


def test_trust_takes_the_same_words(live: FakeSession) -> None:
    targets = trust.targets(reading.read(live.cluster.directory), ["n4=10.0.0.24", "n5=2001:db8::5", "n6"], None)
    assert [target.hop.address for target in targets] == ["10.0.0.24", "2001:db8::5", "10.0.0.26"]


def test_add_master_takes_them_too(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = opened(WholeCluster(tmp_path, masters=1, standby=("m2", "m3")), monkeypatch, tmp_path)
    words = [f"{name}={cluster.host(name).address}" for name in ("m2", "m3")]
    assert invoke_cli("add-master", *words, "--yes").exit_code == 0
    assert list(cluster.groups()["masters"]) == ["m1", "m2", "m3"]


NAMES = st.from_regex(r"[a-z]([a-z0-9-]{0,8}[a-z0-9])?", fullmatch=True)
ADDRESSES = st.one_of(
    st.ip_addresses(network="192.0.2.0/24").map(str),
    st.ip_addresses(network="2001:db8::/32").map(str),
    NAMES.map("{}.example.com".format),
)


@seed(1)
@given(st.lists(st.tuples(NAMES, st.none() | ADDRESSES), max_size=4))
def test_parses_each_word_like_an_address_with_a_name(hosts: list[tuple[str, str | None]]) -> None:
    words = [f"{name}={address}" if address else name for name, address in hosts]
    for parsed, (name, address) in zip(NewHostFlags().parse_hosts(words), hosts, strict=True):
        if address:
            assert isinstance(parsed, Host)
            assert (parsed.name, parsed.address) == (name, address)
            assert [parsed] == NewHostFlags(name=name).parse_hosts([address])
        else:
            assert parsed == name


@seed(1)
@given(NAMES, ADDRESSES, st.sampled_from(" \n\0=@/%;$'\"{[ä"), st.integers(0, 30))
def test_refuses_a_stray_character_anywhere(name: str, address: str, character: str, position: int) -> None:
    word = f"{name}={address}"
    with pytest.raises(InputError):
        NewHostFlags().parse_hosts([word[:position] + character + word[position:]])


def test_the_plan_names_the_pool(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with_inventory(tmp_path, monkeypatch, "hosts.yml", YAML)
    assert invoke_cli(*ADD, "--plan").stdout.count(": pool web\n") == 3


def test_a_spare_that_runs_etcd_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    live = with_inventory(tmp_path, monkeypatch, "hosts.yml", YAML)
    live.fakes.ssh.machines["n6"].facts["listeners"] = [{"port": 2380, "process": "etcd"}]
    result = invoke_cli("add-node", "n6", "--plan")
    assert (result.exit_code, "etcd listens at port 2380" in result.output) == (4, True)


def test_the_plan_warns_of_a_spare_with_another_load_balancer(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    ssh = with_inventory(tmp_path, monkeypatch, "hosts.yml", YAML).fakes.ssh
    ssh.machines["n6"].facts["listeners"] = [{"port": 6443, "process": "haproxy"}]
    ssh.programs.append(lambda _host, argv, _stdin: returned(running=[]) if argv[-1] == "balancer.read" else None)
    warnings = run_json("add-node", "n6", "--plan")["data"]["plan"]["warnings"]
    assert any("haproxy listens" in warning for warning in warnings)
