"""Install all files on the new masters or etcd hosts without starting services, then test their certificates."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.parallel import Threads
from scaler.clients.ssh import https, on_each
from scaler.clients.timeouts import limit_text
from scaler.control_plane.etcd.learner import has_lost_its_member
from scaler.control_plane.steps.place_files import ETCD_UNIT, install_hosts, joined_group, reset_host
from scaler.engine.host_context import failures_on, hosts_except, run_checked
from scaler.errors import ScalerError, StepError
from scaler.install.installer import choose
from scaler.model.plans.step import Step, Tag
from scaler.nodes import send_ahead
from scaler.pki import names

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from scaler.clients.ssh.https import HttpResponse
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

LISTEN_SECONDS = 20.0
# etcd ignores what follows the question mark, and its members never send it: it identifies scaler's requests.
_PROBE_PATH = "/version?scaler"


class MasterStaged(Step):
    """Ensure that files and units are installed, nothing runs, and the certificates are complete and work with etcd."""

    name = "master_staged"
    title = "Install files and certificates (no services started)"
    phase = "Prepare"
    words = "install files"
    tags = (Tag.NEEDS_DRAIN, Tag.INSTALLS_TEMPLATES)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        return [
            *choose(settings).masters.describe_files(plan, settings),
            "Test TLS with the new certificates between the host and each etcd member, both ways, on 2379 and 2380.",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Install the files, check the names in the certificates, and test TLS connections to and from each member."""
        for host in hosts:
            # A host that was off during its rollback still has that member's data, with which no new member starts.
            if has_lost_its_member(context, host):
                reset_host(context, host)
        failures = install_hosts(context, hosts, units_to_start=[], send_binaries_ahead=True)
        members = _etcd_hosts_after_join(context, failed_names=failures.keys())
        running_members = hosts_except(members, {host.name for host in hosts})

        def check_host(host: Host) -> None:
            """Check the host's certificates, and its connections to and from etcd's members."""
            _must_have_all_names(context, host)
            responses = _connect_to_members(context, host, running_members)
            # These tests use OpenSSL, which refuses some certificates that etcd accepts. scaler verifies such a
            # certificate itself and trusts it explicitly ("pins" it). The test in the other direction must do so too.
            needs_pinning = any(response.pinned for response in responses)
            other_members = hosts_except(members, {host.name})
            _must_be_reached_by_members(context, host, other_members, pin=needs_pinning)

        installed_hosts = hosts_except(hosts, failures)
        return failures | failures_on(installed_hosts, check_host)

    def undo(self, context: StepContext, host: Host) -> None:
        """Stop the units and restore the host's previous state."""
        reset_host(context, host)
        send_ahead.undo(context, host)


def _etcd_hosts_after_join(context: StepContext, *, failed_names: Container[str]) -> list[Host]:
    """Return the inventory's etcd hosts, and the joining hosts that get a member and have not failed."""
    hosts_by_name = {host.name: host for host in context.cluster.etcd}
    if _adds_etcd_members(context):
        for host in hosts_except(context.plan.joining, failed_names):
            hosts_by_name[host.name] = host
    return list(hosts_by_name.values())


def _adds_etcd_members(context: StepContext) -> bool:
    """Return whether the new hosts get an etcd member."""
    if context.plan.adds_to == "etcd":
        return True
    # A new master gets a member only if etcd is stacked, that is, runs on the masters.
    return context.has_stacked_etcd


def _must_have_all_names(context: StepContext, host: Host) -> None:
    """Raise StepError if a certificate on ``host`` lacks a name or address that the installer requires."""
    group = joined_group(context)
    required_names_by_path = context.installer.masters.required_names(context.cluster, host, group)
    for path, required in required_names_by_path.items():
        pem = run_checked(context, host, ["cat", path], failed=f"{host.name}: {path} cannot be read")
        missing = names.missing(pem.encode(), required)
        if missing:
            raise StepError(
                f"{host.name}: {path} does not carry {', '.join(missing)}",
                hint="issue it with these names, or let scaler issue it",
            )


def _connect_to_members(context: StepContext, host: Host, members: Sequence[Host]) -> list[HttpResponse]:
    """Connect to each member's client and peer port with the certificates that the host will use there.

    Returns the responses; raises StepError if a connection fails.
    """
    installer = context.installer.masters
    requests: list[https.Request] = []
    for member in members:
        if _adds_etcd_members(context):
            peer_tls_files = installer.etcd_tls(peer=True)
            requests.append(https.Request(address=member.address, port=2380, path="/members", **peer_tls_files))
        if context.plan.adds_to == "masters":
            client_tls_files = installer.etcd_tls(peer=False)
            requests.append(https.Request(address=member.address, port=2379, path="/health", **client_tls_files))
    responses = https.send(context.ssh, host, requests)
    for request, response in zip(requests, responses, strict=True):
        if response.error:
            raise StepError(
                f"{host.name} cannot connect to etcd at {request.address}:{request.port}: {response.error}",
                hint="check firewalls between the two, and that both have certificates of the same CA",
            )
    return responses


def _must_be_reached_by_members(context: StepContext, host: Host, members: Sequence[Host], *, pin: bool) -> None:
    """Listen on etcd's ports of the new host and connect from each member's host, to detect one-way firewalls.

    The listener uses OpenSSL, which refuses some certificates that etcd accepts. With ``pin``, it explicitly trusts
    each member's certificate that etcd would accept.
    """
    if not _adds_etcd_members(context):
        return
    tls_files = context.installer.masters.etcd_tls(peer=True)
    pinned_certificates = https.client_certificates(context.ssh, host, members, tls_files) if pin else []
    if _runs_etcd(context, host):
        # An earlier run has started the learner, so no listener is needed. Test only the peer port: a learner
        # answers on its client port only after it has caught up.
        errors_by_member = on_each(members, lambda member: _why_unreachable(context, member, host, ports=(2380,)))
    else:
        ports = (2379, 2380)
        listen = partial(
            https.listen, context.ssh, host, ports, files=tls_files, path=_PROBE_PATH, pinned=pinned_certificates
        )
        with Threads(1) as pool:
            # The listener runs in the background while the members connect.
            listener = pool.submit(listen, clients=len(members), seconds=LISTEN_SECONDS)
            errors_by_member = on_each(members, lambda member: _why_unreachable(context, member, host, ports))
            listener.result()

    # Each value is the text of a connection error (empty on success), or the ScalerError of a test that could not run.
    for name, error in errors_by_member.items():
        if error:
            reason = error.message if isinstance(error, ScalerError) else error
            raise StepError(
                f"{name} does not reach etcd's ports of {host.name}: {reason}",
                hint=f"check firewalls from {name} to {host.address}, ports 2379 and 2380",
            )


def _runs_etcd(context: StepContext, host: Host) -> bool:
    """Return whether etcd is running or starting on ``host``."""
    state = context.ssh.run(host, ["systemctl", "show", "--property=SubState", ETCD_UNIT]).out.strip()
    return state in {"SubState=running", "SubState=start"}


def _why_unreachable(context: StepContext, source: Host, target: Host, ports: Sequence[int]) -> str:
    """Connect from ``source`` to the ``ports`` of ``target``, with retries; return the error, or an empty string."""

    def connect(port: int) -> str:
        """Send one request to ``port`` of the new host; return the error, if any."""
        files = context.installer.masters.etcd_tls(peer=True)
        request = https.Request(address=target.address, port=port, path=_PROBE_PATH, **files)
        responses = https.send(context.ssh, source, [request], seconds=3)
        return responses[0].error

    # The target listens for LISTEN_SECONDS, so each of etcd's two ports gets half of that time.
    for port in ports:
        if why := wait_while(context.clock, partial(connect, port), timeout=LISTEN_SECONDS / 2, every=0.1):
            return f"port {port}: {why}; waited {limit_text(LISTEN_SECONDS / 2)}"
    return ""


STAGE_MASTER = MasterStaged()
