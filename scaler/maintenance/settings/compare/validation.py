"""Find the errors that new files would bring: by the rules of ``scaler lint``, and by the components' own binaries."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.clients.probes.components.read import NAMES
from scaler.lint import rules
from scaler.lint.rules.values import feature_gates
from scaler.maintenance.rolling.binaries import NewBinaries
from scaler.maintenance.rolling.new_files import finding_text, parse_component
from scaler.maintenance.settings.compare import fixed
from scaler.maintenance.settings.compare.facts import CONFIGURATIONS, ENVIRONMENT_FILES, unit_path
from scaler.model.component_versions import VARIABLES
from scaler.model.redaction.forms import redact
from scaler.model.setting_lines import with_word
from scaler.model.upgrade import CONTROLLERS, project_of

if TYPE_CHECKING:
    from collections.abc import Hashable

    from scaler.clients.local.store import Store
    from scaler.clients.probes.components.collect import Unit
    from scaler.clients.probes.components.model import Component
    from scaler.maintenance.settings.compare.files import HostFiles
    from scaler.model.findings import Finding
    from scaler.model.inventory import Host


class FileValidator:
    """Check each change of a component once, for all hosts that are alike."""

    def __init__(self, store: Store) -> None:
        self._binaries = NewBinaries(store)
        self._errors: dict[Hashable, list[str]] = {}

    def refusals(self, files: HostFiles, old: Unit, new: Unit) -> list[Finding]:
        """Return a refusal for each error that the ``new`` unit has, and the ``old`` one has not."""
        if new.component not in NAMES:
            return []
        machine = files.installed.setup.machine.model_dump_json()
        key = (new.version, machine, _shared_text(old, files.host), _shared_text(new, files.host))
        if key not in self._errors:
            self._errors[key] = [_with_variable(error, new.component) for error in self._new_errors(files, old, new)]
        return [fixed.refusal(redact(error), "correct the setting in the inventory") for error in self._errors[key]]

    def _new_errors(self, files: HostFiles, old: Unit, new: Unit) -> list[str]:
        settings = files.cluster.settings.for_host(files.host)
        project = project_of(new.component)
        version = new.version or getattr(settings, VARIABLES[project]) or ""

        def lint(component: Component) -> list[rules.LintFinding]:
            machine = files.installed.setup.machine
            subject = rules.LintSubject(component, version, version, settings.kubernetes_version, machine)
            return [finding for finding in rules.examine(files.host.name, subject) if finding.error]

        before = parse_component(old, {})
        after = parse_component(new, {})
        known = {finding.message for finding in lint(before)}
        if errors := [finding_text(finding) for finding in lint(after) if finding.message not in known]:
            return errors
        # The binary may have to be downloaded first.
        if project == "kubernetes" and _flags_and_gates(after) - _flags_and_gates(before):
            return self._binaries.refusals(after, settings)
        return []


def _with_variable(error: str, service: str) -> str:
    """Return ``error`` with the inventory's variable in place of the line of a file that is not written yet."""
    role = service.replace("-", "_")
    variables = {CONFIGURATIONS.get(service): f"{role}_config", ENVIRONMENT_FILES["etcd"]: "etcd_config"}
    if service in {"kubelet", "kube-apiserver", *CONTROLLERS}:
        variables[unit_path(service)] = f"{role}_extra_args"
    place, _, message = error.partition(": ")
    variable = variables.get(re.sub(r":[0-9]+$", "", place))
    return f"{variable}: {message}" if variable else error


def _shared_text(unit: Unit, host: Host) -> str:
    """Return all texts of ``unit`` without the host's name and address."""
    text = "\n".join([*(file.text for file in unit.files), *unit.environment.values(), *unit.configs.values()])
    return with_word(with_word(text, host.address, "ADDRESS"), host.name, "NAME")


def _flags_and_gates(component: Component) -> set[str]:
    gates = {f"{gate}={value}" for gate, value, _ in feature_gates(component)}
    return gates | {flag.name for flag in component.flags}
