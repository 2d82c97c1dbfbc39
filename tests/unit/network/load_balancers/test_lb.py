from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ssh import SshResult
from scaler.errors import InputError, StepError
from scaler.network import load_balancers
from tests.fakes import context
from tests.fakes.context import host, hosts
from tests.fakes.ssh import request_of
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host

M1, M2, M3 = host("m1", 1), host("m2", 2), host("m3", 3)
LB1, LB2, W1 = host("lb1", 21), host("lb2", 22), host("w1", 41)
STAT = (
    "# pxname,svname,status,check_status,last_chk,addr\n"
    "masters,m1,UP,L7OK,,10.0.0.1:6443\nmasters,m2,DRAIN,L7OK,,10.0.0.2:6443\n"
)
PROGRAM = '''\
"""A small load balancer: its backends are a file, and it takes no more than three."""
import json, pathlib, sys

request, file = json.load(sys.stdin), pathlib.Path(sys.argv[1])
assert request["cluster"] == "prod" and request["endpoint"] == "10.0.0.5:6443"
if request["action"] == "get":
    print(file.read_text())
elif len(request["backends"]) > 3:
    sys.exit("quota of backends exceeded")
elif not request["check"]:
    backends = [{"address": each["address"], "up": each["port"] == 6443} for each in request["backends"]]
    file.write_text(json.dumps({"backends": backends, "version": 2}))
'''


class Hosts:
    """Hosts that have files, answer ``ip`` and the HTTPS script, and talk on HAProxy's socket."""

    def __init__(self) -> None:
        self.files: dict[str, str] = {}
        self.refuses: dict[str, str] = {}
        self.stat = ""
        self.confined = ""
        self.reloaded: list[tuple[str, str]] = []
        self.states: list[tuple[str, str, str]] = []

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:  # noqa: PLR0911 - one case a command
        del timeout
        match list(argv):
            case ["cat", path]:
                there = path in self.files
                return SshResult(
                    int(not there), self.files.get(path, ""), "" if there else f"cat: {path}: No such file"
                )
            case ["ip", "-o", "address", "show"]:
                return SshResult(0, f"3: eth1    inet {host.address}/24 scope global eth1", "")
            case ["systemctl", "show", _, "nginx.service"]:
                return SshResult(0, "ActiveState=active\n", "")
            case [_, "-", "units.reload"]:
                self.reloaded.append((host.name, request_of(stdin)["unit"]))
                return SshResult(0, "", "")
            case ["sh", "-c", _, "sh", boolean]:
                return SshResult(int(boolean not in self.confined), "", "")
            case [_, "-", "https.send"]:
                asks = request_of(stdin)["requests"]
                errors = [self.refuses.get(f"{ask['name'] or ask['address']}:{ask['port']}", "") for ask in asks]
                responses = [{"status": 0 if why else 200, "error": why} for why in errors]
                return SshResult(0, json.dumps({"responses": responses}), "")
            case [_, "-c", _, socket, "show stat", _]:
                return SshResult(0, self.stat if socket.endswith("admin.sock") else "", "")
            case [_, "-c", _, socket, command, _]:
                self.states.append((host.name, socket, command))
                return SshResult(0, "\n", "")
        raise AssertionError(argv)


class Plays:
    """Playbooks: each host's variables as they were placed, or judged; ``failures`` by host."""

    def __init__(self) -> None:
        self.placed: dict[str, dict[str, Any]] = {}
        self.judged: dict[str, dict[str, Any]] = {}
        self.used: set[tuple[str, str]] = set()
        self.failures: dict[str, str] = {}

    def __call__(
        self, playbook: str, group: str, hosts: Sequence[Host], variables: dict[str, dict[str, Any]], *, check: bool
    ) -> dict[str, str]:
        self.used.add((playbook, group))
        failures = {each.name: self.failures[each.name] for each in hosts if each.name in self.failures}
        recorded = self.judged if check else self.placed
        recorded.update({name: own for name, own in variables.items() if name not in failures})
        return failures


class Setup:
    """One cluster's clients, and what lies behind them."""

    def __init__(self, directory: Path, kind: str, **more: Any) -> None:
        groups = {"loadbalancers": (LB1, LB2), "workers": (W1,), "masters": (M1, M2)}
        self.cluster: Cluster = context.cluster(directory, loadbalancer=kind, **{**groups, **more})
        self.ssh, self.plays = Hosts(), Plays()
        self.clients = load_balancers.BalancerClients(self.cluster, self.ssh, self.plays, context.CA)
        self.driver = load_balancers.driver_for(kind)
        self.balancers = self.driver.balancers(self.cluster)


@pytest.fixture
def external(tmp_path: Path) -> Setup:
    (tmp_path / "balancer.py").write_text(PROGRAM)
    command = (sys.executable, str(tmp_path / "balancer.py"), str(tmp_path / "backends.json"))
    return Setup(tmp_path, "external", loadbalancer_command=command)


def serving(setup: Setup) -> dict[str, bool]:
    return {each.address: each.up for each in setup.driver.serving(setup.clients, setup.balancers[0])}


def test_an_external_program_sets_and_reports_the_backends(external: Setup) -> None:
    assert external.driver.set_backends(external.clients, external.balancers, [M1, M2]) == {}
    assert serving(external) == {"10.0.0.1": True, "10.0.0.2": True}


def test_an_external_load_balancer_is_named_after_the_endpoint(external: Setup) -> None:
    assert external.balancers == (load_balancers.Balancer("10.0.0.5:6443", None),)


def test_validation_runs_the_program_and_changes_nothing(external: Setup) -> None:
    external.driver.set_backends(external.clients, external.balancers, [M1])
    assert external.driver.validate(external.clients, external.balancers, [M1, M2]) == {}
    assert serving(external) == {"10.0.0.1": True}


def test_a_failure_of_the_program_is_reported_with_its_input(external: Setup) -> None:
    four = [M1, M2, M3, *hosts("m4")]
    (why,) = external.driver.validate(external.clients, external.balancers, four).values()
    assert why == naming("loadbalancer_command", "set", "quota of backends exceeded")
    assert '"check": true' in why


def test_draining_and_enabling_set_all_backends(external: Setup) -> None:
    driver, clients, one = external.driver, external.clients, external.balancers[0]
    driver.set_backends(clients, [one], [M1, M2])
    driver.set_aside(clients, one, [M1, M2], M1)
    assert serving(external) == {"10.0.0.2": True}
    driver.enable(clients, one, [M1, M2], M1)
    assert serving(external) == {"10.0.0.1": True, "10.0.0.2": True}


def test_a_failure_of_the_program_stops_the_drain(external: Setup) -> None:
    four = [M1, M2, M3, *hosts("m4", "m5")]
    with pytest.raises(StepError, match=r"10\.0\.0\.5:6443: loadbalancer_command .*\bset"):
        external.driver.set_aside(external.clients, external.balancers[0], four, M1)


@pytest.mark.parametrize("output", ["", "Welcome!", "[]", '{"backends": [{"address": "10.0.0.1"}]}'])
def test_an_answer_without_backends_is_reported(external: Setup, output: str) -> None:
    Path(external.cluster.settings.loadbalancer_command[2]).write_text(output)
    with pytest.raises(StepError, match=r"loadbalancer_command .*'get'.* backends"):
        serving(external)


def test_the_program_runs_in_the_directory_of_the_inventory(tmp_path: Path) -> None:
    (tmp_path / "balancer.py").write_text(f"#!{sys.executable}\n{PROGRAM}")
    (tmp_path / "balancer.py").chmod(0o700)
    setup = Setup(tmp_path, "external", loadbalancer_command=("./balancer.py", "backends.json"))
    assert setup.driver.set_backends(setup.clients, setup.balancers, [M1]) == {}
    assert (tmp_path / "backends.json").exists()


def test_a_silent_failure_is_reported_without_the_arguments(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "external", loadbalancer_command=("false", "s3cr3t"))
    (why,) = setup.driver.validate(setup.clients, setup.balancers, [M1]).values()
    assert why == naming("exit status 1", tmp_path)
    assert "s3cr3t" not in why


def test_a_missing_program_is_reported(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "external", loadbalancer_command=("/no/such/program",))
    with pytest.raises(StepError, match=r"/no/such/program.* No such file"):
        serving(setup)


@pytest.mark.parametrize("kind", ["haproxy", "nginx", "local"])
def test_a_playbook_places_the_masters_on_every_balancer_of_ours(tmp_path: Path, kind: str) -> None:
    setup = Setup(tmp_path, kind)
    assert setup.driver.set_backends(setup.clients, setup.balancers, [M1, M2]) == {}
    wanted = [{"name": "m1", "address": "10.0.0.1"}, {"name": "m2", "address": "10.0.0.2"}]
    names = {"w1"} if kind == "local" else {"lb1", "lb2"}
    assert {name: own["lb_masters"] for name, own in setup.plays.placed.items()} == dict.fromkeys(names, wanted)
    playbook = ("local_balancer.yml", "workers") if kind == "local" else ("loadbalancer_install.yml", "loadbalancers")
    assert setup.plays.used == {playbook}


def test_validation_runs_the_playbook_in_check_mode(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "haproxy")
    setup.plays.failures["lb2"] = "refused by haproxy"
    assert setup.driver.validate(setup.clients, setup.balancers, [M1]) == {"lb2": "refused by haproxy"}
    assert (set(setup.plays.judged), setup.plays.placed) == ({"lb1"}, {})


def test_keepalived_gets_each_hosts_own_interface_priority_and_peers(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "haproxy", vip="10.0.0.5")
    setup.driver.set_backends(setup.clients, setup.balancers, [M1])
    variables = {name: {k: v for k, v in own.items() if k != "lb_masters"} for name, own in setup.plays.placed.items()}
    assert variables == {
        "lb1": {"keepalived_interface": "eth1", "keepalived_priority": 150, "keepalived_peers": ["10.0.0.22"]},
        "lb2": {"keepalived_interface": "eth1", "keepalived_priority": 149, "keepalived_peers": ["10.0.0.21"]},
    }


def test_no_master_stays_drained_after_a_successful_update(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "haproxy")
    setup.plays.failures["lb2"] = "no"
    setup.ssh.stat = STAT
    assert setup.driver.set_backends(setup.clients, setup.balancers, [M1, M2]) == {"lb2": "no"}
    assert {(name, command) for name, _, command in setup.ssh.states} == {
        ("lb1", "set server masters/m1 state ready"),
        ("lb1", "set server masters/m2 state ready"),
    }


@pytest.mark.parametrize(
    ("kind", "path"), [("haproxy", "/run/haproxy/admin.sock"), ("local", "/run/kube-lb/admin.sock")]
)
def test_a_master_is_drained_through_the_admin_socket(tmp_path: Path, kind: str, path: str) -> None:
    setup = Setup(tmp_path, kind)
    one = setup.balancers[0]
    setup.driver.set_aside(setup.clients, one, [M1, M2], M1)
    setup.driver.enable(setup.clients, one, [M1, M2], M1)
    assert setup.ssh.states == [
        (one.name, path, "set server masters/m1 state drain"),
        (one.name, path, "set server masters/m1 state ready"),
    ]


def test_an_haproxy_that_runs_without_a_master_of_its_file_is_reloaded(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "local")
    setup.ssh.stat = STAT
    assert setup.driver.set_backends(setup.clients, setup.balancers, [M1, M2]) == {}
    assert setup.ssh.reloaded == []
    assert setup.driver.set_backends(setup.clients, setup.balancers, [M1, M2, M3]) == {}
    assert setup.ssh.reloaded == [("w1", "kube-lb.service")]


def test_a_server_that_was_renamed_by_hand_is_drained_by_its_name(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "haproxy")
    setup.ssh.stat = STAT.replace(",m1,", ",first,")
    setup.driver.set_aside(setup.clients, setup.balancers[0], [M1, M2], M1)
    assert [command for _, _, command in setup.ssh.states] == ["set server masters/first state drain"]


def test_the_backends_of_haproxy_are_reported_by_address(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "haproxy")
    setup.ssh.stat = (
        "# pxname,svname,status,check_status,last_chk,addr\n"
        "masters,m1,UP,L7OK,,10.0.0.1:6443\nmasters,m2,DOWN,L4CON,,10.0.0.2:6443\nmasters,m6,UP,L7OK,,[fd00::6]:6443\n"
    )
    assert serving(setup) == {"10.0.0.1": True, "10.0.0.2": False, "fd00::6": True}


NGINX = """\
stream {
    upstream masters {
        server 10.0.0.1:6443 max_fails=1 fail_timeout=2s; # m1
        server 10.0.0.2:6443 max_fails=1 fail_timeout=2s; # m2
    }
    server {
        listen 10.0.0.21:6443;
    }
}
"""


def test_the_backends_of_nginx_are_read_from_its_file_and_probed_from_its_host(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "nginx")
    setup.ssh.files["/etc/nginx/nginx.conf"] = NGINX
    setup.ssh.refuses["10.0.0.2:6443"] = "Connection refused"
    assert serving(setup) == {"10.0.0.1": True, "10.0.0.2": False}


def test_a_sites_own_upstream_in_nginx_is_no_backend(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "nginx")
    setup.ssh.files["/etc/nginx/nginx.conf"] = NGINX[:-2] + "upstream staging {\n server 10.9.0.1:6443;\n}\n}\n"
    assert set(serving(setup)) == {"10.0.0.1", "10.0.0.2"}


def test_an_nginx_without_masters_has_no_backends(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "nginx")
    setup.ssh.files["/etc/nginx/nginx.conf"] = "stream {}"
    assert serving(setup) == {}


def test_an_nginx_without_a_configuration_is_reported(tmp_path: Path) -> None:
    with pytest.raises(StepError, match=r"lb1: /etc/nginx/nginx\.conf .*No such file"):
        serving(Setup(tmp_path, "nginx"))


def test_nginx_drains_a_master_by_a_configuration_without_it(tmp_path: Path) -> None:
    setup = Setup(tmp_path, "nginx")
    one = setup.balancers[0]
    setup.driver.set_aside(setup.clients, one, [M1, M2], M1)
    assert [each["name"] for each in setup.plays.placed["lb1"]["lb_masters"]] == ["m2"]
    setup.driver.enable(setup.clients, one, [M1, M2], M1)
    assert [each["name"] for each in setup.plays.placed["lb1"]["lb_masters"]] == ["m1", "m2"]


@pytest.mark.parametrize(
    ("kind", "address"), [("haproxy", "10.0.0.5:6443"), ("nginx", "10.0.0.5:6443"), ("local", "127.0.0.1:6443")]
)
def test_the_api_is_probed_through_the_balancer_from_its_own_host(tmp_path: Path, kind: str, address: str) -> None:
    setup = Setup(tmp_path, kind)
    assert setup.driver.probe(setup.clients, setup.balancers[0]) == ""
    setup.ssh.refuses[address] = "timed out"
    assert setup.driver.probe(setup.clients, setup.balancers[0]) == "timed out"


def test_a_master_that_is_a_worker_too_has_no_balancer_of_its_own(tmp_path: Path) -> None:
    assert [each.name for each in Setup(tmp_path, "local", workers=(M1, W1)).balancers] == ["w1"]


def test_an_unknown_kind_is_refused_with_the_known_ones() -> None:
    with pytest.raises(InputError) as caught:
        load_balancers.driver_for("f5")
    assert caught.value.hint == naming("existing, existing-local, external, haproxy, local, nginx")


@pytest.mark.parametrize(
    ("kind", "boolean"),
    [("haproxy", "haproxy_connect_any"), ("nginx", "httpd_can_network_connect"), ("local", "haproxy_connect_any")],
)
def test_a_balancer_that_selinux_keeps_from_the_masters_is_refused_with_the_command(
    tmp_path: Path, kind: str, boolean: str
) -> None:
    setup = Setup(tmp_path, kind)
    setup.ssh.confined = boolean
    failures = setup.driver.validate(setup.clients, setup.balancers, [M1])
    assert set(failures) == {each.name for each in setup.balancers}
    assert all(why.endswith(f"setsebool -P {boolean} on") for why in failures.values())
    assert setup.plays.judged == {}
