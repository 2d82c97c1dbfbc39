"""Where adopt finds SSH on a cluster whose Nodes have other addresses, and what it writes about them."""

from __future__ import annotations

from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING
from unittest.mock import Mock

import pytest
import yaml

from scaler.adopt import files, hosts
from scaler.adopt.hosts import Login
from scaler.adopt.model import AdoptionFacts, ClusterReading, HostBinary, HostReading
from scaler.cli import host_keys
from scaler.clients.probes.components.collect import SetUp
from scaler.clients.probes.components.model import HostProperties
from scaler.clients.ssh import HostKeyError
from scaler.clients.ssh.known_hosts import keys_of
from scaler.errors import InputError, PreflightError
from scaler.setup.existing import ApiReading
from tests.servers.sshd import sshd
from tests.unit import examples

if TYPE_CHECKING:
    from tests.fakes.dns import Dns

MASTER, WORKER = "192.0.2.11", "192.0.2.21"
LOGIN = Login("root", 22, None, Path("/nowhere"))
NODE = examples.node("w1", WORKER, machine="w1")


def reading(name: str, address: str, architecture: str = "x86_64") -> HostReading:
    binaries = {"kubelet": HostBinary(path="/opt/kubelet", sha256=f"of-{name}")}
    facts = AdoptionFacts(hostname=name, machine_id=name, architecture=architecture, binaries=binaries)
    return HostReading(name=name, address=address, set_up=SetUp(units=(), machine=HostProperties()), facts=facts)


@pytest.mark.parametrize(
    ("targets", "tried"),
    [
        ({MASTER: MASTER}, [WORKER]),
        ({MASTER: "m1.mgmt.example"}, [WORKER, "w1.mgmt.example", "w1"]),
        ({MASTER: "m1.mgmt.example", WORKER: "other.example"}, ["other.example"]),
    ],
)
def test_other_addresses_are_tried_only_if_the_first_master_has_two(targets: dict[str, str], tried: list[str]) -> None:
    assert hosts.candidates(LOGIN.with_targets(targets), "w1", WORKER, NODE, MASTER) == tried


def test_the_first_address_that_shows_a_key_is_trusted_under_its_name(tmp_path: Path, dns: Dns) -> None:
    dns["w1.example"] = ["127.0.0.1"]
    with sshd(tmp_path) as server:
        login = Login("ops", server.connection.port, None, tmp_path / "known_hosts")
        tried = {"w1": ["127.0.0.2", "w1.example"], "w2": ["w2.example"]}
        answered, errors = hosts.trust(login, tried, tmp_path / "new", lambda _: pytest.fail("the key is known"))
    assert (answered, list(errors)) == ({"w1": "w1.example"}, ["w2"])
    assert (tmp_path / "new").read_text().startswith(f"[w1.example]:{login.port} ")


@pytest.mark.parametrize("is_trusted", [True, False])
def test_without_a_terminal_only_the_option_trusts_unknown_keys(tmp_path: Path, *, is_trusted: bool) -> None:
    with sshd(tmp_path) as server:
        (tmp_path / "empty").touch()
        login = Login("ops", server.connection.port, None, tmp_path / "empty")
        accept = partial(host_keys.accept, Mock(), trusts_all=is_trusted, may_prompt=True)
        with nullcontext() if is_trusted else pytest.raises(InputError, match="not a terminal"):
            hosts.trust(login, {"w1": ["127.0.0.1"]}, tmp_path / "new", accept)
    assert bool(keys_of(tmp_path / "new", f"[127.0.0.1]:{login.port}")) is is_trusted


def test_a_line_for_a_ca_is_skipped_and_a_revoked_key_is_refused(tmp_path: Path) -> None:
    with sshd(tmp_path) as server:
        login, tried = Login("ops", server.connection.port, None, tmp_path / "known_hosts"), {"w1": ["127.0.0.1"]}
        line = login.known_hosts.read_text().strip()
        login.known_hosts.write_text(f"@cert-authority {line}\n{line}\n")
        assert hosts.trust(login, tried, tmp_path / "new", lambda _: pytest.fail("the key is known"))[1] == {}
        login.known_hosts.write_text(f"@revoked {line}\n{line}\n")
        with pytest.raises(HostKeyError, match="revoked"):
            hosts.trust(login, tried, tmp_path / "new", lambda _: None)


def test_a_name_that_leads_to_another_machine_is_refused() -> None:
    login = LOGIN.with_targets({WORKER: "w1.example"})
    hosts.must_be_the_node(login, reading("w1", WORKER), NODE)
    with pytest.raises(PreflightError, match=r"w1\.example .*db7.* w1"):
        hosts.must_be_the_node(login, reading("db7", WORKER), NODE)


@pytest.mark.parametrize("option", ["w1", "=w1.example", "w1=", "w1=-oProxyCommand"])
def test_a_wrong_ssh_address_is_refused(option: str) -> None:
    with pytest.raises(InputError, match="--ssh-address"):
        hosts.parse_ssh_addresses([option])


def test_the_inventory_has_both_addresses_and_each_architecture() -> None:
    master, worker = reading("m1", MASTER), reading("w1", WORKER, "aarch64")
    snapshot = ClusterReading(api=ApiReading(version="", nodes=(NODE,)), masters=(master,), etcd=(), workers=(worker,))
    groups = {"masters": {"m1": MASTER}, "workers": {"w1": WORKER}}
    text = files.hosts_file(groups, snapshot, LOGIN.with_targets({WORKER: "w1.example"}))
    assert [group["hosts"] for group in yaml.safe_load(text)["all"]["children"].values()] == [
        {"m1": {"ansible_host": MASTER}},
        {"w1": {"ansible_host": "w1.example", "node_ip": WORKER, "kubernetes_arch": "arm64"}},
    ]
    lines = files.manifest(snapshot, {"kubernetes": "1.30.4"}, "arm64", "own").splitlines()
    assert [line.replace("kubernetes/v1.30.4/", "") for line in lines if not line.startswith("#")] == [
        "own  linux-arm64/kubectl",
        "of-m1  linux-amd64/kubelet",
        "of-w1  linux-arm64/kubelet",
    ]
