"""Hosts that have only a DNS name: where their addresses come from, and what happens without one."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

import pytest

from scaler.access import trust
from scaler.change import host_plans
from scaler.clients import dns as resolver
from scaler.errors import InputError, PreflightError
from scaler.model.inventory import Connection, Host
from scaler.model.plans.plan import Plan
from scaler.nodes.join import new_hosts
from scaler.session import addresses
from scaler.workers.add import planning as add_node
from tests.fakes import context
from tests.fakes.session import session
from tests.messages import naming
from tests.unit import examples

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.dns import Dns


def named(name: str, **more: Any) -> Host:
    return Host(name=name, connection=Connection(address=f"{name}.example", **more))


def resolved(*hosts: Host) -> list[Host]:
    return resolver.resolve(hosts, examples.settings())


def test_a_name_has_its_one_address_of_the_clusters_ip_version(dns: Dns) -> None:
    dns["n1.example"] = ["2001:db8::31", "192.0.2.31", "192.0.2.31"]
    (host,) = resolved(named("n1"))
    assert (host.connection.address, host.address, host.unresolved) == ("n1.example", "192.0.2.31", "")


@pytest.mark.parametrize(
    ("answers", "why"),
    [
        ([], "does not resolve on this machine"),
        (["192.0.2.32", "192.0.2.31"], "has several addresses: 192.0.2.31, 192.0.2.32"),
        (["127.0.1.1"], "resolves to 127.0.1.1, which is not the address of a host"),
        (["2001:db8::31"], "has no IPv4 address, only 2001:db8::31"),
        (["192.0.2.21"], "resolves to 192.0.2.21, which w1 has too"),
    ],
)
def test_an_unusable_answer_concerns_only_its_own_host(dns: Dns, answers: list[str], why: str) -> None:
    dns.update({"n1.example": answers, "n2.example": ["192.0.2.42"]})
    wrong, right, other = resolved(named("n1"), named("n2"), examples.W1)
    assert wrong.unresolved.startswith(f"n1.example {why}")
    assert (right.address, other) == ("192.0.2.42", examples.W1)


def test_names_are_resolved_in_parallel(monkeypatch: pytest.MonkeyPatch) -> None:
    all_waiting = threading.Barrier(20, timeout=30)
    monkeypatch.setattr(resolver, "lookup", lambda _: [f"192.0.2.{all_waiting.wait() + 1}"])
    assert not any(host.unresolved for host in resolved(*(named(f"n{number}") for number in range(20))))


def test_a_resolver_that_does_not_answer_is_not_waited_for(monkeypatch: pytest.MonkeyPatch) -> None:
    ended = threading.Event()
    monkeypatch.setattr(resolver, "SECONDS", 0.01)
    monkeypatch.setattr(resolver, "lookup", lambda _: ended.wait() and [])
    assert resolved(named("n1"))[0].unresolved == naming("DNS", "0.01 s")
    ended.set()


@pytest.mark.parametrize("answers", [["10.0.0.99"], []])
def test_a_member_keeps_the_address_of_its_node_whatever_dns_answers(
    tmp_path: Path, dns: Dns, answers: list[str]
) -> None:
    dns["w1.example"] = answers
    live = session(tmp_path, (), workers=resolved(named("w1")))
    live.load(live.cluster)
    assert [(host.address, host.unresolved) for host in live.cluster.workers] == [("10.0.0.2", "")]
    assert list(live.warnings) == [naming("w1", "w1.example", answer, "10.0.0.2") for answer in answers]


def test_a_host_without_an_address_fails_preflight_and_the_others_join(tmp_path: Path) -> None:
    good, lost = context.host("n1", 11), resolved(named("n2"))[0]
    live = session(tmp_path, [good], standby=(good, lost))
    with pytest.raises(PreflightError, match=r"n2: refused: .*n2\.example"):
        add_node.prepare(live, [good, lost], keep_going=False, progress=print)
    plan = add_node.prepare(live, [good, lost], keep_going=True, progress=print).plan
    host_plans.check(live, plan)
    assert plan.hosts == (good,)


@pytest.mark.parametrize(
    ("change", "balancer", "needed"),
    [
        ({"adds_to": "workers"}, "haproxy", {"n1"}),
        ({"adds_to": "workers"}, "local", {"n1", "m1"}),
        ({"adds_to": "masters"}, "haproxy", {"n1", "m1", "lb1"}),
        ({"removes_from": "workers", "dead": ("n1",)}, "local", set()),
        ({"adds_to": ""}, "local", set()),
    ],
)
def test_a_change_needs_only_the_addresses_that_it_writes(
    change: dict[str, Any], balancer: str, needed: set[str]
) -> None:
    plan = Plan(change="change", cluster="prod", hosts=(examples.N1,), steps=(), **change)
    cluster = examples.cluster(settings=examples.settings(loadbalancer=balancer))
    assert {host.name for host in addresses.needed_by(plan, cluster)} == needed


def test_a_journal_has_the_address_that_the_run_began_with() -> None:
    plan = Plan(change="add-node", cluster="prod", hosts=(named("n1").at("192.0.2.31"),), steps=())
    assert Plan.model_validate(plan.to_json()).hosts[0].address == "192.0.2.31"


def test_a_host_is_chosen_in_capitals_and_with_a_trailing_dot() -> None:
    assert new_hosts.choose(examples.cluster(), ["N1."]) == (examples.N1,)


def test_a_name_on_the_command_line_is_resolved(dns: Dns) -> None:
    with pytest.raises(InputError, match=r"n7\.example .*resolve") as refused:
        new_hosts.choose(examples.cluster(), [named("n7")])
    assert "--node-ip" in refused.value.hint
    dns["n7.example"] = ["192.0.2.21"]
    with pytest.raises(InputError, match=r"address 192\.0\.2\.21 is w1's"):
        new_hosts.choose(examples.cluster(), [named("n7")])
    dns["n7.example"] = ["192.0.2.37"]
    assert new_hosts.choose(examples.cluster(), [named("n7")])[0].address == "192.0.2.37"


def test_keys_are_trusted_under_the_name_for_ssh() -> None:
    host = named("n1", port=2222, jump="bastion.example:2200").model_copy(update={"node_ip": "192.0.2.31"})
    found = trust.targets(examples.cluster(standby=(host,)), ["n1", "N1.Example.", "Bastion.Example"], None)
    own = {"[n1]:2222", "[n1.example]:2222"}
    assert [target.names for target in found] == [own, own, {"[bastion.example]:2200"}]
