"""A session reaches the API through SSH where it has to, and never takes a broken tunnel for a failed server."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING

import pytest

from scaler.access.kubeconfig import export
from scaler.autoscaler.poller import Poller
from scaler.cli.options import NewHostFlags
from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.kube import SilentServerError, resources
from scaler.clients.kube.transport import UntrustedServerError
from scaler.clients.parallel import run_each
from scaler.control_plane.endpoint import addresses_of
from scaler.errors import InputError, UnreachableError
from scaler.maintenance.rolling.recovery import needs_recovery
from scaler.model.state import NO_CLUSTER
from scaler.nodes.join import new_hosts
from scaler.nodes.leave.checks import must_be_lost
from scaler.pki.certificates import alternative_names
from scaler.session.session import opened
from scaler.status.api import master_snapshot
from tests.messages import naming
from tests.unit.clients.kube.server import NAME, Handler, Server
from tests.unit.clients.tunnel.private_site import NO_FORWARDING

if TYPE_CHECKING:
    from scaler.session.session import Session
    from tests.unit.clients.tunnel.private_site import PrivateSite


def write(session: Session, seconds: float = 10) -> object:
    """Send one request, on a new connection and without a retry."""
    return session.kube.within(seconds).patch(resources.NODES, "n1", {})


@pytest.mark.parametrize("firewall", ["no route", "refuses", "drops", "no name", "another machine"])
def test_the_bastion_forwards_if_the_api_does_not_answer_directly(site: PrivateSite, firewall: str) -> None:
    site.firewall = firewall
    bastion = site.sshd("bastion")
    session = site.session(site.sshd("m1", NO_FORWARDING), jump=bastion)
    assert session.kube.version() == "1.30.0"
    assert alternative_names(session.certificate_at("127.0.0.1", site.api.server_port)) == [NAME]
    assert bastion.logins == 1


def test_a_server_that_answered_directly_is_never_tried_through_ssh(site: PrivateSite) -> None:
    site.firewall = "open"
    bastion = site.sshd("bastion")
    session = site.session(site.sshd("m1"), jump=bastion)
    assert write(session)
    site.firewall = "refuses"
    assert session.kube.why_not_ready() == naming("refused")
    assert bastion.logins == 0


def test_ssh_does_not_hide_a_broken_endpoint_from_a_machine_that_reaches_the_masters(site: PrivateSite) -> None:
    master = site.sshd("m1", address="127.0.0.1")
    session = site.session(master, api_server_port=site.stack.enter_context(Server()).server_port)
    assert session.kube.why_not_ready() == naming("unreachable")
    assert master.logins == 0


def test_a_master_forwards_if_the_bastion_permits_only_ssh(site: PrivateSite) -> None:
    master = site.sshd("m1")
    assert write(site.session(master, jump=site.sshd("bastion", f"PermitOpen {master.endpoint}")))


def test_another_master_takes_over_and_the_server_s_own_host_comes_last(site: PrivateSite) -> None:
    own = site.sshd("m1", address="127.0.0.1")
    other = site.sshd("m2")
    session = site.session(own, other)
    assert write(session)
    assert other.logins == 1
    other.stop()
    assert write(session)
    assert own.logins == 1


def test_loopback_never_means_the_bastion(site: PrivateSite) -> None:
    site.write_kubeconfig({"server": f"https://localhost:{site.api.server_port}"})
    bastion = site.sshd("bastion")
    with pytest.raises(UnreachableError, match="forbids"):
        write(site.session(site.sshd("m1", NO_FORWARDING), jump=bastion))
    assert write(site.session(site.sshd("m2"), jump=bastion))


@pytest.mark.parametrize("firewall", ["no route", "refuses"])
def test_names_each_machine_that_forbids_forwarding(site: PrivateSite, firewall: str) -> None:
    site.firewall = firewall
    master = site.sshd("m1", NO_FORWARDING)
    bastion = site.sshd("bastion", f"PermitOpen {master.endpoint}")
    with pytest.raises(UnreachableError) as refused:
        write(site.session(master, jump=bastion))
    assert refused.value.with_hint == naming(bastion.endpoint, master.endpoint, site.api.address, "AllowTcpForwarding")


def test_the_certificate_is_verified_through_the_tunnel(site: PrivateSite) -> None:
    site.write_kubeconfig({"tls-server-name": "other.example.test"})
    with pytest.raises(UntrustedServerError):
        write(site.session(site.sshd("m1")))
    assert not site.api.requests


def test_the_variable_forces_or_forbids_the_tunnel(site: PrivateSite, monkeypatch: pytest.MonkeyPatch) -> None:
    master = site.sshd("m1")
    assert site.session(master, api_tunnel="never").kube.why_not_ready() == naming("unreachable")
    site.firewall = "open"
    assert write(site.session(master, api_tunnel="always"))
    assert master.logins == 1
    monkeypatch.setenv("SCALER_API_TUNNEL", "yes")
    with pytest.raises(InputError, match="auto, always, never"):
        site.session(master)


def test_a_proxy_of_the_kubeconfig_wins(site: PrivateSite) -> None:
    site.firewall = "open"
    proxy = site.stack.enter_context(Server(tls=False))
    site.write_kubeconfig({"proxy-url": f"http://{proxy.address}"})
    assert write(site.session(site.sshd("m1", NO_FORWARDING), api_tunnel="always"))
    assert proxy.requests


@pytest.mark.parametrize("fault", ["cut", "blackhole"])
@pytest.mark.parametrize("only_ssh", [False, True])
def test_a_cut_tunnel_comes_back(
    site: PrivateSite, monkeypatch: pytest.MonkeyPatch, fault: str, *, only_ssh: bool
) -> None:
    master = site.sshd("m1")
    bastion = site.sshd("bastion", f"PermitOpen {master.endpoint if only_ssh else 'any'}")
    session = site.session(master, jump=bastion, reconnect_seconds=60)
    assert write(session)
    monkeypatch.setattr("scaler.clients.ssh.login.CONNECT_TIMEOUT", 1.0)
    getattr(bastion, fault)()
    assert write(session, seconds=1)
    assert len(site.api.requests) == 2


def test_a_cut_repeats_a_read_but_not_a_write(site: PrivateSite, monkeypatch: pytest.MonkeyPatch) -> None:
    master = site.sshd("m1")
    session = site.session(master)
    respond = Handler.send_response

    def cut_before_some_responses(handler: Handler, status: int) -> None:
        if len(site.api.requests) != 2:
            master.cut()
        respond(handler, status)

    monkeypatch.setattr(Handler, "send_response", cut_before_some_responses)
    assert session.kube.within(10).version()
    with pytest.raises(UnreachableError, match=r"through SSH on m1.*SSH was lost"):
        write(session)
    assert len(site.api.requests) == 3


@pytest.mark.parametrize("has_worked", [False, True])
def test_a_broken_bastion_is_no_failure_of_a_server_or_host(site: PrivateSite, *, has_worked: bool) -> None:
    bastion = site.sshd("bastion")
    session = site.session(site.sshd("m1"), jump=bastion)
    masters = session.cluster.masters
    assert not has_worked or write(session)
    bastion.stop()
    with pytest.raises(UnreachableError, match=bastion.endpoint):
        must_be_lost(session, NO_CLUSTER, masters, group="masters")
    with pytest.raises(UnreachableError, match=bastion.endpoint) as unknown:
        session.kube.why_not_ready()
    assert master_snapshot(masters[0], unknown.value).ready is None
    assert not needs_recovery(session)


@pytest.mark.parametrize("has_worked", [False, True])
def test_a_server_that_is_down_behind_a_working_tunnel_is_down(site: PrivateSite, *, has_worked: bool) -> None:
    session = site.session(site.sshd("m1"), jump=site.sshd("bastion"))
    assert not has_worked or write(session)
    site.stop_api()
    with pytest.raises(SilentServerError, match=r"through SSH.*refused") as down:
        session.kube.must_be_ready()
    assert master_snapshot(session.cluster.masters[0], down.value).ready is False
    assert needs_recovery(session)


def test_a_refused_key_is_not_tried_again_and_again(site: PrivateSite) -> None:
    bastion = site.sshd("bastion", "LogLevel VERBOSE")
    session = site.session(site.sshd("m1"), site.sshd("m2"), jump=bastion)
    bastion.authorized_keys.write_text("")
    for _ in range(3):
        with pytest.raises(UnreachableError, match="not accepted"):
            write(session)
    assert bastion.log.read_text().count("Connection from") == 1


@pytest.mark.long
def test_parallel_requests_share_one_login_and_leave_nothing_open(site: PrivateSite) -> None:
    master = site.sshd("m1")
    session = site.session(master)
    expected = write(session)
    threads = threading.active_count()
    results = run_each(map(str, range(20)), lambda _: write(session), at_once=4)
    assert list(results.values()) == [expected] * 20
    assert master.logins == 1
    assert not wait_while(SystemClock(), lambda: threading.active_count() > threads, timeout=10, every=0.01)


def test_guards_get_the_addresses_of_a_name_that_only_the_site_resolves(site: PrivateSite) -> None:
    assert write(site.session(site.resolving_sshd("m1")))
    assert addresses_of("known.internal") == {"192.0.2.1"}
    assert addresses_of("other.internal") == set()


def test_behind_a_bastion_the_site_resolves_names_before_the_first_request(site: PrivateSite) -> None:
    site.session(site.resolving_sshd("m1"), jump=site.sshd("bastion"))
    assert addresses_of("known.internal") == {"192.0.2.1"}


def test_a_new_host_keeps_the_address_that_only_the_site_resolves(site: PrivateSite) -> None:
    cluster = site.cluster(site.resolving_sshd("m1"), jump=site.sshd("bastion"))
    (host,) = new_hosts.choose(cluster, NewHostFlags().parse_hosts(["w=known.internal"]))
    assert (host.node_ip, host.connection.address) == ("192.0.2.1", "known.internal")
    with pytest.raises(InputError, match="does not resolve"):
        new_hosts.choose(cluster, NewHostFlags().parse_hosts(["w=other.internal"]))


def test_the_endpoint_may_have_a_name_that_only_the_site_resolves(site: PrivateSite) -> None:
    # sshd takes this for 127.0.0.1, but the resolver of the tests does not know it.
    site.write_kubeconfig({"server": f"https://0x7f000001:{site.api.server_port}"})
    site.firewall = "open"
    master = site.sshd("m1")
    assert write(site.session(master))
    assert master.logins == 1


@pytest.mark.long
def test_further_servers_do_not_wait_for_a_firewall_that_drops(
    site: PrivateSite, monkeypatch: pytest.MonkeyPatch
) -> None:
    site.firewall = "drops"
    session = site.session(site.sshd("m1"), jump=site.sshd("bastion"))
    assert write(session)

    def version_at(address: str) -> str:
        return session.kube.at(f"{address}:{site.api.server_port}").within(10).version()

    assert "refused" in str(run_each(["127.0.0.3"], version_at, seconds=8)["127.0.0.3"])
    monkeypatch.setattr("scaler.clients.tunnel.probes.HEAD_START_SECONDS", 60)
    assert run_each(["127.1"], version_at, seconds=8) == {"127.1": "1.30.0"}


def test_a_watch_streams_through_a_proxy_command_until_it_is_cut(
    site: PrivateSite, monkeypatch: pytest.MonkeyPatch
) -> None:
    def send_one_event(handler: Handler) -> None:
        handler.wfile.write(b'HTTP/1.1 200 OK\r\nContent-Length: 999\r\n\r\n{"type": "ADDED", "object": {}}\n')

    monkeypatch.setattr(Handler, "do_GET", send_one_event)
    monkeypatch.setattr("scaler.clients.ssh.transport._PROBE_SECONDS", 0.05)
    master = site.sshd("m1")
    with opened(site.behind_command(master)) as session:
        events = session.kube.watch(resources.NODES, seconds=10)
        assert next(events) == ("ADDED", {})
        master.cut()
        with pytest.raises(UnreachableError, match="SSH was lost"):
            next(events)


@pytest.mark.parametrize("first_firewall", ["open", "no route"])
def test_the_autoscaler_finds_a_new_way_after_a_failed_poll(
    site: PrivateSite, monkeypatch: pytest.MonkeyPatch, first_firewall: str
) -> None:
    old = site.sshd("m1")
    new = site.sshd("moved")
    cluster = site.behind_command(old).model_copy(update={"directory": site.directory / "unchanged"})
    site.ssh_config.write_text(old.block())
    monkeypatch.setattr("scaler.clients.kube.nodes", lambda kube: kube.within(5).patch(resources.NODES, "n", {}) and [])
    monkeypatch.setattr("scaler.workers.scale.failed_joins.read", lambda *_: {})
    site.firewall = first_firewall
    poller = Poller("prod", cluster, SystemClock())
    poller.inspect()
    site.firewall = "no route"
    old.stop()
    site.ssh_config.write_text(new.block(alias="m1"))
    with pytest.raises(UnreachableError):
        poller.inspect()
    poller.inspect()
    assert new.logins == 1


def test_an_exported_kubeconfig_says_how_to_pass_the_bastion(site: PrivateSite) -> None:
    master = site.sshd("m1")
    assert export(site.cluster(master))[1] == []
    assert export(site.cluster(master, jump=site.sshd("bastion")))[1] == [naming("proxy-url", "scaler kubectl")]


def test_the_autoscaler_uses_the_tunnel(site: PrivateSite) -> None:
    poller = Poller("prod", site.cluster(site.sshd("m1")), SystemClock())
    assert poller._kube.version() == "1.30.0"


def test_a_request_waits_for_a_bastion_that_restarts(site: PrivateSite, monkeypatch: pytest.MonkeyPatch) -> None:
    bastion = site.sshd("bastion")
    session = site.session(site.sshd("m1"), jump=bastion, reconnect_seconds=60)
    assert write(session)
    command = bastion._command
    commands_after_each_pause = [["false"], ["false"], command]
    monkeypatch.setattr(SystemClock, "sleep", lambda *_: setattr(bastion, "_command", commands_after_each_pause.pop(0)))
    bastion._command = ["false"]
    bastion.cut()
    assert write(session)
    assert not commands_after_each_pause
