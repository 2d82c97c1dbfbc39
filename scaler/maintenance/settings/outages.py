"""Refuse settings that pass each program's own validation, and still cut clients off from the API."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.clients.parallel import run_each
from scaler.control_plane.steps.clients import has_anonymous_checks
from scaler.errors import ScalerError
from scaler.maintenance.settings.compare import fixed
from scaler.maintenance.settings.compare.values import EffectiveValues, parse_fields
from scaler.network import balancer_host
from scaler.network.load_balancers import haproxy, local
from scaler.preflight.balancers import maxconn_violations

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.clients.ssh import Ssh
    from scaler.maintenance.settings.compare.files import HostFiles
    from scaler.model.findings import Finding

_MAXCONN = re.compile(r"(?m)^\s*maxconn\s+([0-9]+)\s*$")
_MAXCONN_VARIABLES = {haproxy.DRIVER.configuration: "haproxy_maxconn", local.DRIVER.configuration: "kube_lb_maxconn"}
_CLIENTS_BY_AUTHORIZER = {"Node": "kubelets", "RBAC": "the controllers and all service accounts"}


def refusals(ssh: Ssh, compared: Mapping[str, HostFiles]) -> dict[str, list[Finding]]:
    """Return why the new files of each host would cause an outage; a fault that it has already blocks nothing."""
    by_host = {name: list(_denied_clients(files)) for name, files in compared.items()}
    for name, result in run_each(compared, lambda name: list(_too_many_connections(ssh, compared[name]))).items():
        # If the limit cannot be read, the reload shows it.
        if not isinstance(result, ScalerError):
            by_host[name] += result
    return by_host


def _denied_clients(files: HostFiles) -> Iterator[Finding]:
    if "master" not in files.bundles or not files.changes:
        return
    old = _ApiAccess(files, files.old_texts | files.before_edits)
    new = _ApiAccess(files, files.new_texts | files.wanted_edits)
    if has_anonymous_checks(files.cluster) and old.admits_check() and not new.admits_check():
        yield fixed.refusal(
            "the API server would refuse the load balancers' anonymous check of /readyz, and count as down",
            "keep kube_apiserver_anonymous_auth true, and do not turn it off in kube_apiserver_extra_args; "
            "an authentication-config can limit anonymous requests to /readyz",
        )
    for authorizer, clients in _CLIENTS_BY_AUTHORIZER.items():
        if new.lacks(authorizer) and not old.lacks(authorizer):
            yield fixed.refusal(
                f"the API server would lack the authorizer {authorizer}, which {clients} need",
                "keep Node and RBAC in authorization-mode or authorization-config of kube_apiserver_extra_args",
            )


def _too_many_connections(ssh: Ssh, files: HostFiles) -> Iterator[Finding]:
    for path, variable in _MAXCONN_VARIABLES.items():
        if path not in files.changes or path not in files.wanted or files.wanted[path].source:
            continue
        wanted = _MAXCONN.findall(files.new_texts[path])[:1]
        if not wanted or wanted == _MAXCONN.findall(files.old_texts[path])[:1]:
            continue
        facts = balancer_host.inspect(ssh, files.host, files.cluster.settings)
        yield from maxconn_violations(facts, variable, int(wanted[0]))


class _ApiAccess:
    """Who may use an API server that has the files ``texts``. A file that scaler does not write refuses nobody."""

    def __init__(self, files: HostFiles, texts: Mapping[str, str]) -> None:
        self._texts = texts
        self._values = EffectiveValues.of_unit(files.installed.unit("kube-apiserver", texts))

    def admits_check(self) -> bool:
        config = self._fields_of("--authentication-config")
        if config.get("anonymous.enabled") is False:
            return False
        if paths := _values_of(config.get("anonymous.conditions"), "path"):
            return "/readyz" in paths
        # A repeated flag has its last value.
        return self._values.first("--anonymous-auth").rpartition(",")[2].lower() not in {"false", "f", "0"}

    def lacks(self, authorizer: str) -> bool:
        if not self._values.first("--authorization-config"):
            return authorizer not in self._values.first("--authorization-mode").split(",")
        types = _values_of(self._fields_of("--authorization-config").get("authorizers"), "type")
        return bool(types) and authorizer not in types

    def _fields_of(self, flag: str) -> Mapping[str, object]:
        # The API server reads YAML or JSON, whatever the file's name is.
        return parse_fields("config.yaml", self._texts.get(self._values.first(flag), "")) or {}


def _values_of(items: object, key: str) -> list[object]:
    """Return the value of ``key`` in each mapping of the list ``items``."""
    if not isinstance(items, list):
        return []
    return [item.get(key) for item in items if isinstance(item, dict)]
