"""Say how to remove a difference between masters or etcd members: the commands to run and the variables to set."""

from __future__ import annotations

import math
import posixpath
import re
import shlex
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

import yaml

from scaler.clients.ansible.etcd_settings import SECTIONS
from scaler.clients.probes.running import ETCD
from scaler.clients.ssh.hops import with_real_login
from scaler.model.redaction.known import SECRETS
from scaler.model.setting_lines import with_word
from scaler.preflight.parity import compare
from scaler.preflight.parity.setups import as_text

if TYPE_CHECKING:
    from pydantic import JsonValue

    from scaler.model.inventory import Cluster, Host
    from scaler.preflight.parity.setups import Setup

_IN_SECTION = re.compile(
    r"(peer-)?((?:client-)?(?:cert|key)-file|trusted-ca-file|client-cert-auth|auto-tls|allowed-.*)"
)
# Flags that only these variables may set.
_VARIABLES = {"service-cluster-ip-range": "service_cidr", "cluster-cidr": "pod_cidr"}
_VARIABLES |= {"node-cidr-mask-size": "pod_cidr_node_mask"}
_DUAL_STACK = _VARIABLES | {"node-cidr-mask-size-ipv4": "pod_cidr_node_mask"}
_DUAL_STACK |= {"node-cidr-mask-size-ipv6": "pod_cidr_node_mask_ipv6"}


@dataclass
class Remedies:
    """Collect what makes hosts equal to the one whose setting is kept."""

    cluster: Cluster
    _steps: list[str] = field(default_factory=list)
    _restarts: dict[str, set[str]] = field(default_factory=dict)
    # Variables by the host that alone needs them; "" for all hosts.
    _variables: dict[str, dict[str, Any]] = field(default_factory=dict)

    def add(self, setup: Setup, kept: Setup, component: str, setting: str) -> None:
        """Make ``setting`` of ``setup`` equal to that of ``kept``."""
        for name in dict.fromkeys((setting, compare.KEYS.get(setting, setting))):
            mine, value = (each.settings(component).get(name) for each in (setup, kept))
            wanted = _moved(value, kept.host, setup.host) if compare.OWN_ADDRESS.fullmatch(name) else value
            if as_text(mine) != as_text(wanted):
                only = setup.host.name if name.startswith("--") and wanted != value else ""
                is_secret = value is not None and SECRETS.is_secret(name, as_text(value))
                hidden = f"VALUE AS ON {kept.host.name}" if is_secret else None
                if setup.from_variables:
                    self._set_variable(only, component, name, hidden or (wanted if only else value))
                else:
                    self._set_on_host(setup.host, component, name, hidden or wanted)
            for path in compare.compared_files(kept, component, name):
                if compare.same_content(setup.found.files.get(path), kept.found.files[path]):
                    continue
                if setup.from_variables:
                    self._fetch(setup, kept, component, path)
                elif setting in compare.KEYS and path in setup.found.files:
                    self._steps.append(f"on {setup.host.name}, replace {path} by one like that of {kept.host.name}")
                else:
                    pack = self._ssh(kept.host, "tar", "-chPf", "-", path)
                    self._steps.append(f"{pack} | {self._ssh(setup.host, 'tar', '--backup', '-xPf', '-')}")
        if not setup.planned:
            self._restarts.setdefault(setup.host.name, set()).add(component)

    def lines(self) -> list[str]:
        """Return the commands, then the variables."""
        lines = list(dict.fromkeys(self._steps))
        for name, components in self._restarts.items():
            restart = f"systemctl daemon-reload && systemctl restart {' '.join(sorted(components))}"
            lines.append(f"on {name}, while the others are healthy: {restart}")
        for name, variables in self._variables.items():
            whose = f"the variables of the host {name}" if name else "the cluster's variables"
            lines.append(f"in {whose}, in addition to the existing entries:")
            lines += yaml.safe_dump(variables, width=math.inf).splitlines()
        return lines

    def _variable(self, host: str, name: str) -> dict[str, Any]:
        entries: dict[str, Any] = self._variables.setdefault(host, {}).setdefault(name, {})
        return entries

    def _set_variable(self, host: str, component: str, setting: str, value: JsonValue) -> None:
        role, name = component.replace("-", "_"), setting.removeprefix("--")
        if name == setting and value is None:
            self._steps.append(f"remove {name} from {role}_environment, or from systemd's DefaultEnvironment")
        elif name == setting:
            entries = self._variables.setdefault(host, {}).setdefault(f"{role}_environment", [])
            entries[:] = dict.fromkeys([*entries, f"{name}={as_text(value)}"])
        elif name in _DUAL_STACK and value and self.cluster.settings.dual_stack:
            self._variables.setdefault(host, {})[_DUAL_STACK[name]] = _as_field(value)
        elif name in _VARIABLES and value and "," not in as_text(value):
            self._variables.setdefault(host, {})[_VARIABLES[name]] = _as_field(value)
        elif component != ETCD:
            self._variable(host, f"{role}_extra_args")[name] = value
        elif found := _IN_SECTION.fullmatch(name):
            section = next(key for key, prefix in SECTIONS.items() if prefix == (found[1] or ""))
            self._variable(host, "etcd_config").setdefault(section, {})[found[2]] = _as_field(value)
        else:
            self._variable(host, "etcd_config")[name] = _as_field(value)

    def _set_on_host(self, host: Host, component: str, setting: str, value: JsonValue) -> None:
        change = f"remove {setting}" if value is None else f"set {setting}={as_text(value)}"
        self._steps.append(f"on {host.name}, {change} in the files of {component} (systemctl cat {component})")

    def _fetch(self, setup: Setup, kept: Setup, component: str, path: str) -> None:
        """Copy a file to this machine: to where scaler takes it from, or else to the inventory's directory."""
        target, directory = setup.sources.get(path), self.cluster.directory.absolute()
        if target and target.parent == self.cluster.settings.pki_dir / "hosts" / setup.host.name:
            like = f"with the subject, the CA and the shared names of {path} on {kept.host.name}"
            self._steps += [f"issue {target} and its key {like}"] if target.suffix == ".crt" else []
            return
        # A file in pki_dir may also be the source of another file, which is right as it is.
        others = [each for each, source in setup.sources.items() if source == target and each in kept.found.files]
        if not target or any(compare.same_content(setup.found.files[each], kept.found.files[each]) for each in others):
            relative = posixpath.join("files", path.lstrip("/"))
            target = directory / relative
            variable = "etcd_files" if component == ETCD else "kube_apiserver_files"
            self._variable("", variable)[path] = relative
        target = Path(target).absolute()
        file, new, old = (shlex.quote(f"{target}{ending}") for ending in ("", ".new", ".old"))
        before = f"cp -p {file} {old}" if target.exists() else f"mkdir -p {shlex.quote(str(target.parent))}"
        self._steps.append(f"(umask 077 && {before} && {self._ssh(kept.host, 'cat', path)} > {new} && mv {new} {file})")

    def _ssh(self, host: Host, *command: str) -> str:
        connection = with_real_login(host).connection
        words = ["ssh", "-o", f"UserKnownHostsFile={self.cluster.settings.known_hosts.absolute()}"]
        words += ["-i", str(connection.key)] if connection.key else []
        if connection.way:
            # The command itself may have a token.
            hidden = "YOUR_PROXY_COMMAND" if connection.way.proxy_command else ""
            words += connection.way.model_copy(update={"proxy_command": hidden}).arguments
        words += ["-J", f"{connection.jump_user}@{connection.jump}"] if connection.jump else []
        words += (
            ["-p", str(connection.port)] if connection.port != type(connection).model_fields["port"].default else []
        )
        remote = shlex.join([*([connection.sudo] if connection.needs_sudo else []), *command])
        return shlex.join([*words, f"{connection.user}@{connection.address}", remote])


def _moved(value: JsonValue, old: Host, new: Host) -> JsonValue:
    """Return ``value`` with the address and the name of ``new`` for those of ``old``."""
    if isinstance(value, list):
        return [_moved(each, old, new) for each in value]
    if not isinstance(value, str):
        return value
    return with_word(with_word(value, old.address, new.address), old.name, new.name)


def _as_field(value: JsonValue) -> JsonValue:
    """Return a flag's value with the type that it has in YAML."""
    return yaml.safe_load(value) if isinstance(value, str) and re.fullmatch(r"true|false|[1-9]\d*", value) else value
