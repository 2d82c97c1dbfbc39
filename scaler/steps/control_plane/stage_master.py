"""Install all files on a new master or etcd host without starting services, then test its certificates."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.gateways.clock import wait_until
from scaler.gateways.etcd import PKI
from scaler.gateways.parallel import Threads
from scaler.gateways.ssh import https, on_each
from scaler.pki import names
from scaler.steps.base import etcd_binaries, master_binaries
from scaler.steps.control_plane import master_credentials
from scaler.steps.control_plane.place_files import ETCD_UNIT, place, restore

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

LISTEN_SECONDS = 20.0
# etcd ignores what follows the question mark, and its members never send it: it identifies scaler's requests.
_REACH = "/version?scaler"
APISERVER_CERTIFICATE = "/etc/kubernetes/pki/apiserver.crt"
_AS_PEER = {"ca_file": f"{PKI}/ca.crt", "certificate": f"{PKI}/peer.crt", "key": f"{PKI}/peer.key"}
_AS_API_SERVER = {
    "ca_file": "/etc/kubernetes/pki/etcd-ca.crt",
    "certificate": "/etc/kubernetes/pki/etcd-client.crt",
    "key": "/etc/kubernetes/pki/etcd-client.key",
}


class MasterStaged:
    """Ensure that files and units are installed, nothing runs, and the certificates are complete and work with etcd."""

    title = "Install files and certificates (no services started)"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        files = etcd_binaries(settings) if plan.makes == "etcd" else master_binaries(settings)
        lines = [
            f"write {', '.join(f'{b.name} {b.version}' for b in files)}, certificates of its own, configuration, units",
            "read its certificates there: every name and address it will be called by",
        ]
        if found := plan.from_master:
            lines = [
                f"write as on {found.reference}, with its own address and list of members: {', '.join(found.copied)}",
                f"issue from the same CAs, with the same subjects: {', '.join(found.issued)}",
            ]
        return [
            *lines,
            "make TLS handshakes both ways between it and each member, on 2379 and 2380, with those certificates",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Install the files, check the names in the certificates, and test TLS connections to and from each member."""
        failures: Failures = {}
        for host in hosts:
            try:
                place(context, host, [])
                _must_have_all_names(context, host)
                _must_reach_members(context, host)
                _must_be_reached_by_members(context, host)
            except ScalerError as e:
                failures[host.name] = f"{e.message} ({e.hint})" if e.hint else e.message
        return failures

    def undo(self, context: StepContext, host: Host) -> None:
        """Stop the units and restore the host's previous state."""
        restore(context, host)


def _must_have_all_names(context: StepContext, host: Host) -> None:
    wanted = {
        path: subject
        for path, subject in master_credentials.serving_subjects(context.cluster, host).items()
        if _is_placed(context, path)
    }
    for path, subject in wanted.items():
        result = context.ssh.run(host, ["cat", path])
        if result.status != 0:
            raise StepError(f"{host.name}: {path} cannot be read: {result.err.strip()}")
        missing = names.missing(result.out.encode(), (*subject.dns, *subject.addresses))
        if missing:
            raise StepError(
                f"{host.name}: {path} does not carry {', '.join(missing)}",
                hint="issue it with these names, or let scaler issue it",
            )


def _tls(context: StepContext, *, peer: bool) -> dict[str, str]:
    """Return the files with which a member, or an API server, connects to etcd."""
    return context.reference.part(etcd=peer).tls if context.reference else _AS_PEER if peer else _AS_API_SERVER


def _is_placed(context: StepContext, path: str) -> bool:
    if context.reference:
        return False
    if path == APISERVER_CERTIFICATE:
        return context.plan.makes == "masters"
    return context.plan.makes == "etcd" or context.own_etcd


def _must_reach_members(context: StepContext, host: Host) -> None:
    """Connect to each member's client and peer port with the certificates that the host will use there."""
    asks: list[https.Request] = []
    for each in context.cluster.etcd:
        if each.name == host.name:
            continue
        if context.plan.makes == "etcd" or context.own_etcd:
            asks.append(https.Request(address=each.address, port=2380, path="/members", **_tls(context, peer=True)))
        if context.plan.makes == "masters":
            asks.append(https.Request(address=each.address, port=2379, path="/health", **_tls(context, peer=False)))
    for ask, answer in zip(asks, https.send(context.ssh, host, asks), strict=True):
        if answer.error:
            raise StepError(
                f"{host.name} cannot talk to etcd at {ask.address}:{ask.port}: {answer.error}",
                hint="check firewalls between the two, and that both have certificates of the same CA",
            )


def _must_be_reached_by_members(context: StepContext, host: Host) -> None:
    """Listen on etcd's ports of the new host and connect from each member's host, to detect one-way firewalls."""
    if not (context.plan.makes == "etcd" or context.own_etcd):
        return
    others = [each for each in context.cluster.etcd if each.name != host.name]
    with Threads(1) as pool:
        # A learner that an earlier run started listens there itself; on its client port only when it has caught up.
        state = context.ssh.run(host, ["systemctl", "show", "--property=SubState", ETCD_UNIT]).out.strip()
        runs = state in {"SubState=running", "SubState=start"}
        ports = (2380,) if runs else (2379, 2380)
        clients, seconds = len(others), LISTEN_SECONDS
        listen = partial(https.listen, context.ssh, host, ports, files=_tls(context, peer=True), path=_REACH)
        listening = None if runs else pool.submit(listen, clients=clients, seconds=seconds)
        results = on_each(others, lambda other: _reaches(context, other, host, ports))
        if listening:
            listening.result()
    for name, why in results.items():
        if why:
            value = why.message if isinstance(why, ScalerError) else why
            raise StepError(
                f"{name} does not reach etcd's ports of {host.name}: {value}",
                hint=f"check firewalls from {name} to {host.address}, ports 2379 and 2380",
            )


def _reaches(context: StepContext, other: Host, host: Host, ports: Sequence[int]) -> str:
    """Connect from ``other`` to each port until it answers; return the last error if one does not."""
    for port in ports:
        ask = https.Request(address=host.address, port=port, path=_REACH, **_tls(context, peer=True))
        why = ""

        def answers(ask: https.Request = ask) -> bool:
            nonlocal why
            why = https.send(context.ssh, other, [ask], seconds=3)[0].error
            return not why

        if not wait_until(context.clock, answers, timeout=LISTEN_SECONDS / 2, every=0.5):
            return f"port {port}: {why}"
    return ""


STAGE_MASTER = MasterStaged()
