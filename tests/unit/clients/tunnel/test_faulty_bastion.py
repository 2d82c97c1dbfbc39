"""The fault of a bastion is reported soon, first and once."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler import status
from scaler.access import kubectl
from scaler.clients import dns
from scaler.clients.clock import SystemClock
from scaler.clients.kube import resources
from scaler.clients.kube.errors import TunnelError
from scaler.clients.parallel import catch_error, run_each
from scaler.session.session import opened
from scaler.status.health import problems
from tests.messages import naming
from tests.unit.clients.tunnel.private_site import NO_FORWARDING

if TYPE_CHECKING:
    from scaler.session.session import Session
    from tests.unit.clients.tunnel.private_site import PrivateSite

ADVICE = {"key": "--jump-key", "host key": "scaler trust", "forwarding": "AllowTcpForwarding", "off": "sshd"}


@pytest.fixture(autouse=True)
def _every_failure_is_slow(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("scaler.clients.tunnel.forwarding._SLOW_SECONDS", 0, raising=False)


def behind_bastion(site: PrivateSite, fault: str) -> Session:
    bastion = site.sshd("bastion", NO_FORWARDING)
    session = site.session(site.sshd("m1"), site.sshd("m2"), jump=bastion, reconnect_seconds=60)
    if fault == "key":
        bastion.authorized_keys.write_text("")
    elif fault == "host key":
        session.cluster.settings.known_hosts.write_text("")
    elif fault == "off":
        bastion.stop()
    return session


@pytest.mark.long
@pytest.mark.parametrize("fault", ADVICE)
def test_only_the_first_request_waits_and_the_cause_comes_first(
    site: PrivateSite, monkeypatch: pytest.MonkeyPatch, fault: str
) -> None:
    session = behind_bastion(site, fault)
    site.firewall = "times out once"
    pauses = []
    monkeypatch.setattr(SystemClock, "sleep", lambda _, seconds: pauses.append(seconds))
    for server in ("", "", f"127.0.0.3:{site.api.server_port}"):
        error = run_each([server], lambda name: session.kube.at(name).version(), seconds=8)[server]
        assert isinstance(error, TunnelError)
        assert error.why.startswith("its jump host")
    assert not pauses
    site.firewall = "open"
    assert session.kube.version()


@pytest.mark.parametrize("has_worked", [False, True])
def test_a_silent_bastion_is_tried_again_only_if_it_has_worked(site: PrivateSite, *, has_worked: bool) -> None:
    bastion = site.sshd("bastion")
    session = site.session(site.resolving_sshd("m1"), jump=bastion)

    def can_write() -> bool:
        result = catch_error(lambda: session.kube.within(10).patch(resources.NODES, "n1", {}))
        return isinstance(result, dict)

    assert not has_worked or can_write()
    with pytest.MonkeyPatch.context() as outage:
        outage.setattr(bastion, "_command", ["false"])
        bastion.cut()
        assert not can_write()
    assert can_write() is has_worked
    assert bool(dns.lookup_in_site("known.internal")) is has_worked
    session.routes.forget()
    assert can_write()


@pytest.mark.parametrize("firewall", ["no route", "refuses"])
@pytest.mark.parametrize("fault", ADVICE)
def test_status_reports_only_the_bastion(site: PrivateSite, fault: str, firewall: str) -> None:
    site.firewall = firewall
    snapshot = status.collect(behind_bastion(site, fault))
    (problem,) = problems(snapshot)
    error = status.error(snapshot, [problem])
    assert error is not None
    assert error.exit_code == 7
    assert error.message == naming("jump host", "127.0.0.2")
    assert error.hint == problem.fix == naming(ADVICE[fault])


def test_status_names_a_broken_proxy_command(site: PrivateSite) -> None:
    with opened(site.behind_command(site.sshd("m1"), site.sshd("m2"))) as session:
        site.ticket.unlink()
        snapshot = status.collect(session)
    assert "the ticket has expired" in str(status.error(snapshot, problems(snapshot)))


def test_status_does_not_blame_the_bastion_for_hosts_that_are_off(site: PrivateSite) -> None:
    master = site.sshd("m1")
    session = site.session(master, jump=site.sshd("bastion", f"PermitOpen {master.endpoint}"))
    master.stop()
    snapshot = status.collect(session)
    assert "no host and no API server" in str(status.error(snapshot, problems(snapshot)))


def test_status_advises_forwarding_if_only_ssh_works(site: PrivateSite) -> None:
    # The master is this machine, so it must not run the probes of status.
    master = site.sshd("m1", NO_FORWARDING, "ForceCommand false")
    snapshot = status.collect(site.session(master, jump=site.sshd("bastion", f"PermitOpen {master.endpoint}")))
    advice = [problem.fix for problem in problems(snapshot) if "forbids" in problem.message]
    assert advice == [naming("AllowTcpForwarding")] * 3


def test_kubectl_names_the_bastion_once_and_asks_only_for_the_ssh_ports(site: PrivateSite) -> None:
    cluster = behind_bastion(site, "forwarding").cluster
    with pytest.raises(TunnelError) as refused:
        kubectl.run(cluster, site.directory / "kubectl", ["get", "nodes"], pytest.fail)
    assert refused.value.message.count("forbids") == 1
    assert refused.value.hint == naming("AllowTcpForwarding", "SSH port")
    assert site.api.address not in refused.value.hint
    assert "one of them" not in refused.value.hint
