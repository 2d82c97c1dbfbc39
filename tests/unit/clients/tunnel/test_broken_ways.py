"""No guard takes a broken jump host or ProxyCommand for a host that is lost."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.parallel import catch_error
from scaler.control_plane.load_balancers import remove
from scaler.control_plane.load_balancers.steps import backends
from scaler.control_plane.steps.move_endpoint import failure_at
from scaler.errors import PreflightError, ScalerError, UnreachableError
from scaler.init import planning as init
from scaler.maintenance.certs.steps import control_plane
from scaler.maintenance.reboot import repair
from scaler.maintenance.restore import survey
from scaler.model.power import Power
from scaler.model.state import NO_CLUSTER
from scaler.network.load_balancers import Balancer
from scaler.nodes.leave.checks import must_be_lost, must_be_same
from scaler.session.session import Session, opened
from tests.unit.examples import node

if TYPE_CHECKING:
    from tests.unit.clients.tunnel.private_site import PrivateSite

pytestmark = pytest.mark.system

CAUSE = "its jump host|the ticket has expired"


@pytest.fixture(params=["jump host", "ProxyCommand"])
def cut_off(site: PrivateSite, request: pytest.FixtureRequest) -> Session:
    """A session whose masters run, but whose way to them is broken."""
    masters = [site.sshd("m1"), site.sshd("m2")]
    if request.param == "jump host":
        bastion = site.sshd("bastion")
        bastion.stop()
        return site.session(*masters, jump=bastion)
    session = site.stack.enter_context(opened(site.behind_command(*masters)))
    # An open connection outlives the ticket, and says nothing about new ones.
    session.ssh.run(session.cluster.masters[1], ["true"])
    site.ticket.unlink()
    return session


def test_no_host_is_removed_as_lost(cut_off: Session) -> None:
    hosts = cut_off.cluster.masters[:1]
    with pytest.raises(UnreachableError, match=CAUSE):
        must_be_lost(cut_off, NO_CLUSTER, hosts, group="masters")
    with pytest.raises(PreflightError, match=CAUSE):
        remove._read_leaving(cut_off, hosts, dead=True)
    with pytest.raises(PreflightError, match=CAUSE) as refused:
        must_be_same(cut_off, NO_CLUSTER, hosts, group="masters")
    assert "--dead" not in refused.value.hint


def test_no_host_is_fenced_power_cycled_or_left_out(cut_off: Session) -> None:
    host = cut_off.cluster.masters[0]
    error = catch_error(lambda: cut_off.ssh.run(host, ["true"]))
    assert isinstance(error, ScalerError)
    with pytest.raises(PreflightError, match=CAUSE):
        survey._must_be_as_named(cut_off.cluster, host, error, dead=True)
    powered = host.model_copy(update={"power": Power(power="command", power_command=("true",))})
    with pytest.raises(PreflightError, match=CAUSE):
        repair._answers(cut_off, powered, node(host.name, host.address, ready=False))
    context = cut_off.context_for_planning("add-master")
    assert not backends._may_be_down(context, Balancer(name=host.name, host=host), error)


def test_init_certs_and_a_new_endpoint_do_not_count_the_api_as_down(site: PrivateSite, cut_off: Session) -> None:
    with pytest.raises(UnreachableError, match=CAUSE):
        init._api_answers(cut_off)
    with pytest.raises(UnreachableError, match=CAUSE):
        control_plane._ready(cut_off.context_for_planning("add-master"))
    with pytest.raises(UnreachableError, match=CAUSE):
        failure_at(cut_off.kube, site.api.address)


def test_a_host_is_lost_if_its_proxy_command_reaches_another_one(site: PrivateSite) -> None:
    masters = [site.sshd(f"m{number}", address=f"127.0.0.{number}") for number in (1, 2, 3)]
    masters[0].stop()
    masters[1].stop()
    with opened(site.behind_command(*masters)) as session:
        assert must_be_lost(session, NO_CLUSTER, session.cluster.masters[:2], group="masters").keys() == {"m1", "m2"}


def test_a_host_with_another_proxy_command_proves_nothing(site: PrivateSite) -> None:
    cluster = site.behind_command(site.sshd("m1"), site.sshd("m2"))
    site.ssh_config.write_text(f"Host m1\nProxyCommand false %h %p\n{site.ssh_config.read_text()}")
    with opened(cluster) as session, pytest.raises(UnreachableError, match="no other host"):
        must_be_lost(session, NO_CLUSTER, cluster.masters[:1], group="masters")
