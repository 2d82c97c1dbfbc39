"""Find the kubelet's resolvConf, without which no pod starts, and check that pods can use its name servers."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.host.unit_files import parse_unit
from scaler.model.endpoints import is_loopback
from scaler.model.findings import Finding, FindingKind
from scaler.preflight import Check, NewHost, unmet_unless

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.model.facts import NodeSetup
    from scaler.model.inventory import Cluster, Host
    from scaler.model.worker_model import WorkerModel

DEFAULT = "/etc/resolv.conf"
RESOLVED = "/run/systemd/resolve/resolv.conf"
_RESOLVED_STUB = "127.0.0.53"
_FLAG = re.compile(r"""(?m)^[^#\n]*--resolv-conf[= ]\\?["']?([^\s"'\\]*)""")


def _configured_file(cluster: Cluster, host: Host, model: WorkerModel | None) -> str | None:
    """Return the file that the model or the inventory names; None if neither does."""
    if model:
        texts = "\n".join(model.texts.values())
        choices = [*_FLAG.findall(texts)[-1:], model.kubelet_config.get("resolvConf")]
    else:
        variables = cluster.variables_of(host)
        flags, config = variables.get("kubelet_extra_args"), variables.get("kubelet_config")
        choices = [
            flags.get("resolv-conf") if isinstance(flags, dict) else None,
            config.get("resolvConf") if isinstance(config, dict) else None,
            variables.get("kubelet_resolv_conf") or None,
        ]
    return next((each for each in choices if isinstance(each, str)), None)


def required_file(cluster: Cluster, host: Host, model: WorkerModel | None) -> str:
    """Return the file that the host must have; empty if the kubelet reads none, or if the join creates it."""
    configured = _configured_file(cluster, host, model)
    path = DEFAULT if configured is None else configured
    created = model is not None and _creates(model, path)
    # A path with a variable is known only on the host.
    return path if re.fullmatch(r"/[^${]+", path) and not created else ""


def _creates(model: WorkerModel, path: str) -> bool:
    """Return whether the model has the file ``path``, or a unit that names it in ExecStartPre."""
    for text in model.texts.values():
        if any(path in command for command in parse_unit(text).values("ExecStartPre")):
            return True
    return path in model.files


def files_to_read(cluster: Cluster, hosts: Sequence[Host], model: WorkerModel | None) -> list[str]:
    """Return the files from which the kubelets of ``hosts`` may take name servers."""
    return sorted({RESOLVED, *(required_file(cluster, host, model) for host in hosts)} - {""})


def kubelet_file(cluster: Cluster, host: Host, model: WorkerModel | None, servers: Mapping[str, Sequence[str]]) -> str:
    """Return the file that the kubelet of ``host`` would use, given the ``servers`` by file; empty if unknown."""
    path = required_file(cluster, host, model)
    unit_chooses = not model and _configured_file(cluster, host, None) is None
    return RESOLVED if unit_chooses and _RESOLVED_STUB in servers.get(path, ()) else path


def _loopback_servers(subject: NewHost, setup: NodeSetup) -> tuple[str, list[str]]:
    """Return the file that the new kubelet would use on a host with ``setup``, and the loopback addresses in it."""
    path = kubelet_file(subject.cluster, subject.host, subject.model, setup.name_servers)
    return path, list(filter(is_loopback, setup.name_servers.get(path, ())))


def _check(subject: NewHost) -> Iterator[Finding]:
    """Check that the kubelet's resolv.conf has no loopback address, with which CoreDNS would forward to itself."""
    path, servers = _loopback_servers(subject, subject.facts.setup)
    if not servers:
        return
    message = (
        f"{path}, the kubelet's resolvConf, has the loopback name server {', '.join(servers)}: "
        "pods cannot reach it, and a CoreDNS that forwards to it exits with a loop error"
    )
    remedy = "write the site's name servers into that file"
    if not subject.model:
        remedy += ", or name another file in kubelet_resolv_conf"
    if path == DEFAULT and _RESOLVED_STUB in servers and subject.facts.setup.name_servers.get(RESOLVED):
        remedy = f"run there: ln -sf {RESOLVED} {DEFAULT}"
    # A cluster whose nodes all have such a file has a DNS that does not use it.
    usual = bool(subject.running) and all(_loopback_servers(subject, each)[1] for each in subject.running.values())
    forwards_elsewhere = DEFAULT not in subject.cluster.settings.coredns_forward
    yield Finding(unmet_unless(usual or forwards_elsewhere, FindingKind.note), "loopback-name-server", message, remedy)


CHECKS = [Check("name_servers", _check, of_nodes=True)]
