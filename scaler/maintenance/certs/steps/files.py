"""Replace the certificates that a plan renews, on a host or on this machine, and restore the previous ones."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.clients.probes import certificates as facts
from scaler.clients.ssh import host_script
from scaler.errors import StepError
from scaler.host.change import renewal as script
from scaler.install.certificates import signer_for, survey
from scaler.install.credentials import extra_sans_by_path
from scaler.model.base import Value
from scaler.model.certificates import HERE
from scaler.model.run_state import RunState
from scaler.pki import bundles, names
from scaler.preflight.parity import sources

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.probes.certificates import HostCertificates
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.pki.renewal import Signer


class _Result(Value):
    expired: tuple[str, ...] = ()


def read(context: StepContext, host: Host | None) -> HostCertificates:
    """Return the certificates of ``host``, or of this machine."""
    settings = context.cluster.settings
    return facts.inspect(context.ssh, host, settings) if host else facts.inspect_here(settings, _records(context))


def due_on(context: StepContext, name: str) -> set[str]:
    """Return the fingerprints of the certificates that the plan renews on the host called ``name``."""
    return context.plan.renewal.fingerprints.get(name, set()) if context.plan.renewal else set()


def _create_signer(context: StepContext) -> Signer:
    found = survey(context.ssh, context.clock, context.cluster, (), _records(context))
    signer = signer_for(context.ssh, context.clock, context.cluster, found)
    for name, host in found.found.items():
        due = due_on(context, name)
        signer.due |= {each.parsed for each in host.certificates if each.entry.fingerprint in due}
    return signer


_SIGNER = RunState(_create_signer)


def signer_of(context: StepContext) -> Signer:
    """Return the signer of the run; the first call reads the control plane."""
    return context[_SIGNER]


def replace(context: StepContext, host: Host | None) -> HostCertificates:
    """Replace the due certificates that are still in place, and keep them; return what was there before."""
    found = read(context, host)
    due, signer, renewed, paths = due_on(context, found.host), signer_of(context), {}, set()
    settings = context.cluster.settings
    extra_sans = {} if settings.adopted else extra_sans_by_path(settings)
    if host and host.name in {member.name for member in context.cluster.etcd}:
        member = sources.read(context.ssh, context.cluster, host)
        path = sources.peer_certificate(member)
        extra_sans[path] = (*extra_sans.get(path, ()), *sources.addresses(member))
    for entry, old in found.certificates:
        if entry.source == "file" and entry.fingerprint in due:
            new = signer.renew_ca(old) if entry.kind == "ca" else signer.renew(old)
            wanted_names = extra_sans.get(entry.what, ()) if entry.kind == "leaf" else ()
            for name in names.missing(bundles.as_pem(new), wanted_names):
                new = signer.add_name(new, name)
            renewed[entry.fingerprint] = {"pem": bundles.as_pem(new).decode(), "ends": entry.ends.timestamp()}
            paths.add(entry.what)
    real = [path for path, file in found.files.items() if file.path in paths]
    # Also without any file: the record marks the host as unfinished until its services are back.
    _call(context, host, "replace", run=context.run, paths=real, renewed=renewed)
    return found


def restore(context: StepContext, host: Host | None) -> None:
    """Put back the certificates that the run has replaced; raises StepError if one of them has expired."""
    if expired := _call(context, host, "restore", runs=context.runs, now=context.clock.now().timestamp()).expired:
        raise StepError(f"{host.name if host else HERE}: the previous certificate of {', '.join(expired)} has expired")


def forget(context: StepContext, host: Host | None, *, of_all_runs: bool = False) -> None:
    """Delete the previous certificates."""
    _call(context, host, "forget", runs=None if of_all_runs else context.runs)


def _records(context: StepContext) -> Path:
    return context.snapshots.parent


def _call(context: StepContext, host: Host | None, function: str, **request: Any) -> _Result:  # noqa: ANN401 - JSON
    failed = "its certificates could not be changed"
    if host:
        return host_script.change(context.ssh, host, f"renewal.{function}", request, _Result, failed=failed)
    try:
        return _Result.model_validate(getattr(script, function)(**request, records=str(_records(context))))
    except OSError as e:
        raise StepError(f"{HERE}: {failed}: {e}", hint="check the permissions and the free space") from e
