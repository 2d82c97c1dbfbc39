"""Decide what an upgrade changes on one host, and check the result with the rules of ``scaler lint``.

A unit or configuration file is written again only if scaler's template differs between the two versions, if the new
version refuses the present file, or if a new minor would get a feature gate that the inventory no longer has. All other
files stay as they are, whatever the inventory has by now.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.control_plane.api_clients.departure import masters_by_alias
from scaler.errors import InputError
from scaler.install import component_files
from scaler.inventory import node_inputs, role_files
from scaler.lint import rules
from scaler.lint.rules.values import feature_gates
from scaler.maintenance.rolling.new_files import finding_text, parse_component
from scaler.maintenance.upgrade import facts
from scaler.maintenance.upgrade.versions import containerd_successors
from scaler.model import component_versions, containerd_config, edited_files, node_features, profiles
from scaler.model.findings import Finding
from scaler.model.redaction.forms import redact, without_generated_words
from scaler.model.registries import PASSWORDS_PATH
from scaler.model.upgrade import CONTROL_PLANE, MEMBER, NODE, RUNTIME, HostUpgrade, project_of
from scaler.model.versions import minor, parts, release

if TYPE_CHECKING:
    from collections.abc import Collection, Hashable, Iterator, Mapping

    from scaler.clients.probes.components.model import Component
    from scaler.clients.ssh import Ssh
    from scaler.maintenance.rolling.binaries import NewBinaries
    from scaler.maintenance.upgrade.facts import HostComponents
    from scaler.model.inventory import Cluster, Host
    from scaler.model.upgrade import Project, Upgrade

_ABOUT_VERSIONS = {"etcd", "runtime"}


class CheckedHost(NamedTuple):
    """What changes on a host; it cannot be upgraded if there are ``errors``."""

    change: HostUpgrade
    errors: list[str]
    warnings: list[Finding]


def components_of(cluster: Cluster, host: Host, *, node: bool) -> list[str]:
    """Return the components that scaler may upgrade on ``host``; those of its ``node`` only if that is wanted."""
    names = [*MEMBER] if any(each.name == host.name for each in cluster.etcd) else []
    names += [n for n in CONTROL_PLANE if n not in MEMBER and any(m.name == host.name for m in cluster.masters)]
    return names + [n for n in NODE if node and (n not in RUNTIME or cluster.settings.runtime_source == "store")]


def read_components(ssh: Ssh, cluster: Cluster, host: Host, *, node: bool) -> HostComponents:
    """Read the components that scaler may upgrade on ``host``."""
    files = {
        name: [*component_files.binary_paths(cluster.settings, name), *component_files.text_files(name)]
        for name in components_of(cluster, host, node=node)
    }
    return facts.read(ssh, host, files, cluster.settings.bin_dir)


def render_files(
    cluster: Cluster,
    host: Host,
    component: str,
    paths: Collection[str],
    versions: Mapping[Project, str],
    own_variables: Mapping[str, object],
) -> list[role_files.RoleFile]:
    """Return the files of ``component`` at ``paths``, as a host with ``versions`` gets them."""
    if not paths:
        return []
    variables = {component_versions.VARIABLES[project]: version for project, version in versions.items()}
    role = component.replace("-", "_")
    return role_files.render_some(cluster, host, role, paths, {**variables, **own_variables})


class HostCheck:
    """Compare the ``installed`` components of ``host`` with the versions of ``upgrade``."""

    def __init__(
        self, cluster: Cluster, host: Host, installed: HostComponents, upgrade: Upgrade, binaries: NewBinaries
    ) -> None:
        self._binaries = binaries
        self._cluster, self._host, self._installed, self._upgrade = cluster, host, installed, upgrade
        self._units = {unit.component: unit for unit in installed.setup.units}
        self._parsed: dict[Hashable, Component] = {}
        self._findings: dict[Hashable, list[rules.LintFinding]] = {}
        self._variables = dict(self._own_values())

    def pending(self, components: list[str]) -> tuple[str, ...]:
        """Return those of ``components`` that are outdated, or that an earlier run has not finished."""
        names = [name for name in components if self._installed.has(name)]
        return tuple(name for name in names if self._is_outdated(name) or name in self._installed.unfinished)

    def check(self, components: list[str]) -> CheckedHost:
        """Return the upgrade of the pending ``components``, whose new binaries are on this machine."""
        installed, settings = self._installed, self._cluster.settings
        pending = list(self.pending(components))
        if not pending:
            return CheckedHost(HostUpgrade(), [], [])
        files, errors, warnings = dict[str, str](), list[str](), list(self._runtime_warnings(pending))
        for name in self._units.keys() & {*components, "containerd"}:
            texts = self._new_texts(name, pending) if name in pending else {}
            if kept := [path for path in texts if path in installed.edited and not self._may_overwrite(path)]:
                message = f"{kept[0]} was changed by hand, so {name} keeps its files"
                fix = f"to replace it and keep a copy, set overwrite_files: [{kept[0]}] and run: scaler apply"
                warnings.append(Finding.action("edited-file-not-upgraded", message, fix=fix))
                texts = {}
            files |= {path: _changed_lines(self._texts(name)[path], text) for path, text in texts.items()}
            if config := texts.get(containerd_config.PATH):
                errors += self._containerd_errors(config)
                if PASSWORDS_PATH in config:
                    files[PASSWORDS_PATH] = "write the logins in the format of config.toml"
            findings, known = self._lint(name, pending, texts), {each.message for each in self._lint(name, [], {})}
            errors += [finding_text(each) for each in findings if each.error] or self._refusals(name, pending, texts)
            # The other warnings are not about this upgrade.
            new = (each for each in findings if each.message not in known or each.cause in _ABOUT_VERSIONS)
            warnings += [_with_place(each) for each in new if not each.error]
        replaced = {*files, *(path for name in pending for path in component_files.binary_paths(settings, name))}
        overwritten = sorted(replaced.intersection(installed.edited))
        own = {path for name in pending for path in component_files.text_files(name)}
        for path in overwritten:
            message = f"{path} was changed by hand, and is replaced; a copy is kept"
            warnings.append(Finding.impact("edited-file-replaced", message))
        for path in (own - replaced) & {*installed.edited}:
            warnings.append(Finding.note("edited-file-kept", f"{path} was changed by hand, and is kept"))
        change = HostUpgrade(
            components=tuple(pending),
            files=files,
            variables=self._variables,
            overwritten=overwritten,
            unfinished=tuple(name for name in pending if name in installed.unfinished),
            unverified=tuple(filter(self._runs_new_version, pending)),
        )
        return CheckedHost(change, sorted(errors), sorted(warnings, key=str))

    def _containerd_errors(self, config: str) -> Iterator[str]:
        """Yield the reasons why the host cannot get ``config`` as its config.toml."""
        if reason := containerd_config.storage_change(self._texts("containerd")[containerd_config.PATH], config):
            yield f"{reason}; remove the node and add it again, or revert containerd_config"
        try:
            node_inputs.read_registries(self._cluster, self._host)
        except InputError as error:
            yield error.with_hint

    def _wanted(self, name: str) -> str:
        return self._upgrade.versions[project_of(name)]

    def _is_outdated(self, name: str) -> bool:
        if project_of(name) not in self._upgrade.versions:
            return False
        return parts(next(iter(self._installed.versions_of(name)), "")) < parts(self._wanted(name))

    def _runs_new_version(self, name: str) -> bool:
        """Return whether a component needs neither new binaries nor a restart; runc has no unit to restart."""
        if self._is_outdated(name):
            return False
        unit = self._units.get(name)
        return unit is None or (bool(unit.running) and unit.running == unit.version)

    def _may_overwrite(self, path: str) -> bool:
        return edited_files.may_overwrite(path, self._cluster.variables_of(self._host).get("overwrite_files"))

    def _texts(self, name: str) -> dict[str, str]:
        return {each.path: each.text for each in self._units[name].files} | self._units[name].configs

    def _own_values(self) -> Iterator[tuple[str, str | bool]]:
        """Yield the variables of the roles that the host's installation chose, and that the inventory may lack."""
        yield from {"node_name": self._host.name, "node_ip": self._host.address}.items()
        yield profiles.VARIABLE, self._installed.profile
        if "kubelet" in self._units:
            config = self._texts("kubelet").get(node_features.FILES[node_features.RESERVE], "")
            yield node_features.RESERVE, node_features.mark(node_features.RESERVE) in config.splitlines()
            yield "_kubelet_on_master", any(master.name == self._host.name for master in self._cluster.masters)

        def value(component: str, flag: str, field: str = "") -> str:
            found = self._component(component, {}).value(flag, field) if component in self._units else None
            return found.value if found else ""

        yield "node_ip6", value("kubelet", "node-ip").partition(",")[2]
        yield "kube_proxy_mode", value("kube-proxy", "proxy-mode", "mode")
        yield "kube_proxy_ipvs_scheduler", value("kube-proxy", "ipvs-scheduler", "ipvs.scheduler")
        signer = value("kube-controller-manager", "cluster-signing-cert-file")
        yield "_kube_controller_manager_has_chain", signer.endswith("/ca-signer.crt")

    def _new_texts(self, name: str, pending: list[str]) -> dict[str, str]:
        """Return the files of a component that have to be written again, by path."""
        present = next(iter(self._installed.versions_of(name)), self._wanted(name))
        try:
            old = self._render(name, present)
        except InputError:
            # containerd_config may have settings that only the new version knows.
            old = {}
        new, texts = self._render(name, self._wanted(name)), self._texts(name)
        refused = any(each.error for each in self._lint(name, pending, {})) or bool(self._refusals(name, pending, {}))
        # This machine may be unable to run the new binary, and any minor can remove a gate.
        new_minor = minor(present) < minor(self._wanted(name))
        drops_gates = new_minor and bool(self._gates(name, {}) - self._gates(name, new))
        changed = [path for path in new if refused or drops_gates or new[path] != old.get(path)]
        return {path: new[path] for path in changed if path in texts and texts[path] != new[path]}

    def _render(self, name: str, version: str) -> dict[str, str]:
        """Return the unit and the configuration that a component has with ``version``, by path."""
        versions = self._upgrade.versions | {project_of(name): version}
        paths = component_files.text_files(name)
        files = render_files(self._cluster, self._host, name, paths, versions, self._variables)
        return {file.path: file.content.decode() for file in files}

    def _gates(self, name: str, texts: Mapping[str, str]) -> set[tuple[str, str]]:
        return {(gate, value) for gate, value, _ in feature_gates(self._component(name, texts))}

    def _refusals(self, name: str, pending: list[str], texts: Mapping[str, str]) -> list[str]:
        """Return why the new binary of a component would not start, with ``texts`` in place of its files."""
        if name not in pending or project_of(name) != "kubernetes":
            return []
        settings = self._upgrade.applied_to(self._cluster.settings).for_host(self._host)
        reasons = self._binaries.refusals(self._component(name, texts), settings)
        return [f"{reason} (delete it from the inventory, or from a file that you edited)" for reason in reasons]

    def _runtime_warnings(self, pending: list[str]) -> Iterator[Finding]:
        if "containerd" not in pending:
            return
        wanted = self._wanted("containerd")
        present = next(iter(self._installed.versions_of("containerd")), wanted)
        if release(wanted) not in containerd_successors(present):
            yield Finding.impact(
                "containerd-skips-release",
                f"containerd supports no upgrade from {release(present)} to {release(wanted)}, which skips a release; "
                "upgrade it one minor at a time, or replace the host",
            )

    def _lint(self, name: str, pending: list[str], texts: Mapping[str, str]) -> list[rules.LintFinding]:
        """Return the findings for a component after the upgrade, with ``texts`` in place of its files."""
        key = (name, tuple(pending), tuple(texts.items()))
        if key not in self._findings:
            self._findings[key] = rules.examine(self._host.name, self._lint_subject(name, pending, texts))
        return self._findings[key]

    def _lint_subject(self, name: str, pending: list[str], texts: Mapping[str, str]) -> rules.LintSubject:
        unit = self._units[name]
        version = self._wanted(name) if name in pending else unit.version or unit.running
        runtime = {program: self._wanted(program) for program in RUNTIME if program in pending}
        return rules.LintSubject(
            self._component(name, texts),
            version,
            unit.running or unit.version or version,
            self._upgrade.versions["kubernetes"],
            self._installed.setup.machine.model_copy(update=runtime),
            masters_by_alias(self._cluster, self._host.name),
        )

    def _component(self, name: str, texts: Mapping[str, str]) -> Component:
        """Return the settings of a component with ``texts`` in place of its files; each variant is parsed once."""
        key = (name, tuple(texts.items()))
        if key not in self._parsed:
            self._parsed[key] = parse_component(self._units[name], texts)
        return self._parsed[key]


def _with_place(found: rules.LintFinding) -> Finding:
    """Return a finding of lint with its file and line in the message."""
    place = f"{found.file}:{found.line}" if found.line else found.file
    return Finding(found.kind, found.cause, f"{place}: {found.message}", found.fix)


def _changed_lines(old: str, new: str) -> str:
    """Return the lines that only one of the texts has, without secrets; the old one may have been changed by hand."""
    before, after = ([line.strip("\\ ") for line in text.splitlines()] for text in (old, new))
    deleted = (f"delete {edited_files.without_secrets(line, '')}" for line in before if line and line not in after)
    added = (f"add {redact(line)}" for line in after if line and line not in before)
    return "; ".join((*map(without_generated_words, deleted), *added)) or "reorder its lines"
