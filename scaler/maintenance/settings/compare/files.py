"""Decide which files of one host are written, deleted or kept, and which units restart for them."""

from __future__ import annotations

import hashlib
import re
import threading
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from scaler.clients.ansible_reader.client import VaultError
from scaler.clients.local import user_files
from scaler.errors import PreflightError, ScalerError
from scaler.host.unit_files import parse_unit
from scaler.install.binaries import worker_binaries
from scaler.inventory import role_files
from scaler.inventory.role_files import BundleName, RoleFile
from scaler.maintenance.settings.compare import facts, lines
from scaler.maintenance.settings.compare.own_values import OwnValues
from scaler.model import edited_files
from scaler.model.findings import Finding
from scaler.model.imported_images import IMAGES_ON_HOSTS
from scaler.model.names import ARCHITECTURES
from scaler.model.settings_change import FileChange, ServiceGroup
from scaler.model.upgrade import CONTROLLERS
from scaler.pki import bundles

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.clients.local.store import Store
    from scaler.clients.ssh import Ssh
    from scaler.maintenance.settings.compare.facts import InstalledFile, InstalledHost
    from scaler.model.inventory import Cluster, Host

# The group of each service that does not belong to the node. A role has the name of its service.
_GROUPS: dict[str, ServiceGroup] = {
    "haproxy": "loadbalancer",
    "nginx": "loadbalancer",
    "keepalived": "loadbalancer",
    "etcd": "etcd",
    "kube-apiserver": "apiserver",
    "kube-controller-manager": "controllers",
    "kube-scheduler": "controllers",
}
# Credentials, programs, images, and the files of services that a host had in an earlier role.
_NEVER_DELETED = re.compile(
    r"/etc/(kubernetes|etcd)/pki/.*|/etc/kubernetes/([\w-]+\.(kubeconfig|conf)|manifests/.*\.manifest)"
    r"|.*/(bridge|host-local|loopback|portmap|etcd|etcdctl|etcdutl)|/var/lib/scaler/.*"
    r"|/etc/systemd/system/(etcd|kube-lb|scaler-images)\.service|/etc/kube-lb/.*|/etc/etcd/etcd\.(conf|yaml)"
    rf"|{re.escape(facts.CNI_CONFIGURATION)}"
)
_HASHING = threading.Lock()
_DROP_IN = re.compile(r"/etc/systemd/system/([\w-]+)\.service\.d/.*")


def group_of(service: str) -> ServiceGroup:
    """Return the group of a service or of a role."""
    return _GROUPS.get(service.replace("_", "-"), "node")


class HostFiles:
    """The files that the inventory describes for a host, and their ``changes``; the constructor reads the host.

    ``fallbacks`` are variables of the roles for values that the host's files no longer show.
    """

    def __init__(self, cluster: Cluster, ssh: Ssh, host: Host, fallbacks: Mapping[str, Any]) -> None:
        self.cluster = cluster
        self.host = host
        self.warnings: list[Finding] = []
        self.conflicts: list[str] = []
        self.changes: dict[str, FileChange] = {}
        self.left_to_operator: list[Finding] = []
        self.kept_edits: list[Finding] = []
        # For each edited file with a change that its services have not read: scaler's last text, and its new one.
        self.before_edits: dict[str, str] = {}
        self.wanted_edits: dict[str, str] = {}
        self._restarted: set[str] = set()
        self._conflicting_roles: set[str] = set()

        installed = facts.read(ssh, host)
        own = OwnValues(cluster, host, installed)
        self.own_variables = {**fallbacks, **own.variables()}
        variables = self.own_variables | {"etcd_config": own.etcd_config()}
        self.bundles = {
            name: role_files.render(cluster, host, name, variables) for name in _bundles_of(cluster, host, installed)
        }
        self.wanted: dict[str, RoleFile] = {}
        self.binaries: dict[str, str] = {}
        self.services: list[str] = []
        for bundle in self.bundles.values():
            self.wanted |= {file.path: file for file in bundle.files}
            self.binaries |= bundle.binaries
            self.services += [unit["name"].removesuffix(".service") for unit in bundle.units]
        self._add_encryption()
        obsolete = self._obsolete_paths(installed)
        self.installed = facts.with_files(ssh, host, installed, [*self.wanted, *obsolete])

        wanted_texts = {path: _text_of(file) for path, file in self.wanted.items() if not file.source}
        # If the host lacks one of scaler's own files, there are no old values to compare with.
        self.old_texts = wanted_texts | self.installed.texts()
        self.new_texts = dict(self.old_texts)
        self._decide([path for path in obsolete if path in self.installed.files])

    def compare_binaries(self, ssh: Ssh, store: Store) -> None:
        """Add the changes of image archives and CNI plugins. The host hashes only those whose record differs."""
        settings = self.cluster.settings.for_host(self.host)
        architecture = ARCHITECTURES.get(self.installed.architecture, settings.kubernetes_arch)
        if self.binaries and architecture != settings.kubernetes_arch:
            self.conflicts.append(f"it is no {settings.kubernetes_arch} host; give it kubernetes_arch: {architecture}")
            return
        in_store = {binary.path: binary for binary in worker_binaries(settings)}
        digests = {}
        for path, name in self.binaries.items():
            is_imported = path.startswith(IMAGES_ON_HOSTS) and "images" not in self._conflicting_roles
            if is_imported or name.startswith("cni-plugins/"):
                digests[path] = store.digest(in_store[name])
        unconfirmed = [path for path in digests if self.installed.digests.get(path) != digests[path]]
        self.installed = facts.with_files(ssh, self.host, self.installed, unconfirmed)
        for path in unconfirmed:
            self._compare_binary(path, digests[path])

    def _compare_binary(self, path: str, digest: str) -> None:
        found = self.installed.files.get(path)
        name = self.binaries[path]
        if found and found.sha256 == digest:
            return
        if found and self._keeps_edit(path):
            # Calico's pods, for example, install their own builds of some plugins.
            advice = _overwrite_advice(path)
            message = f"{path} was replaced on the host, and is kept; to get {name}, {advice}"
            self.keep_edit(Finding.note("edited-file-kept", message))
            return
        self.changes[path] = FileChange(
            path=path,
            group="node",
            action="change" if found else "create",
            lines=(f"+({name})",),
            fingerprint=digest,
            binary=name,
        )
        if path.startswith(IMAGES_ON_HOSTS):
            self._restarted.add(facts.IMAGES_SERVICE)

    def leave_to_operator(self, difference: Finding) -> None:
        """Report a difference that apply does not remove, and that counts for ``--check``."""
        self.warnings.append(difference)
        self.left_to_operator.append(difference)

    def keep_edit(self, edit: Finding) -> None:
        """Report an edit by hand that stays, and does not count for ``--check``."""
        self.warnings.append(edit)
        self.kept_edits.append(edit)

    def restarts(self) -> dict[ServiceGroup, tuple[str, ...]]:
        """Return each group with changes, or with an interrupted run, and its units to restart in order."""
        restarts: dict[ServiceGroup, tuple[str, ...]] = dict.fromkeys(self.installed.unfinished, ())
        restarts |= {change.group: () for change in self.changes.values()}
        restarted = self._with_dependent_kubelet()
        for name, bundle in self.bundles.items():
            for unit in (entry["name"] for entry in bundle.units):
                service = unit.removesuffix(".service")
                # worker_files may name any unit, also the user's own haproxy.service.
                group = "node" if name == "worker" else group_of(service)
                if service in restarted or unit in self.installed.unfinished.get(group, ()):
                    restarts[group] = (*restarts.get(group, ()), unit)
        return restarts

    def _with_dependent_kubelet(self) -> set[str]:
        """Return the restarted services; systemd restarts the kubelet together with a unit that it requires."""
        unit = parse_unit(*(file.text for file in self.installed.unit("kubelet", self.new_texts).files))
        required = unit.words("Requires", "BindsTo", "PartOf")
        if any(f"{service}.service" in required for service in self._restarted):
            return self._restarted | {"kubelet"}
        return self._restarted

    @property
    def is_master_or_member(self) -> bool:
        """Whether the host runs an API server or etcd."""
        return "master" in self.bundles or "etcd" in self.bundles

    def texts_in_use(self) -> list[dict[str, str]]:
        """Return the sets of texts with which the node's services may run, after an interrupted run or an edit."""
        texts = [self.old_texts]
        if "node" in self.installed.unfinished:
            texts.append(self.old_texts | self.installed.previous)
        if self.before_edits:
            texts.append(self.old_texts | self.before_edits)
        return texts

    def has_other_content(self, path: str) -> bool:
        """Return whether the host lacks the wanted content of ``path``."""
        found = self.installed.files.get(path)
        return found is None or found.sha256 != _digest(self.wanted[path])

    def is_done(self, change: FileChange) -> bool:
        """Return whether a planned ``change`` has been made."""
        if change.action == "keep" and change.path in self.wanted:
            return self.wanted[change.path].role not in self._conflicting_roles
        if change.path in self.wanted:
            return change.action != "delete" and not self.has_other_content(change.path)
        return change.action == "delete" and change.path not in self.installed.files

    def _add_encryption(self) -> None:
        """Add the encryption configuration, which a new master gets from pki_dir with its credentials."""
        if "master" not in self.bundles or facts.ENCRYPTION in self.wanted:
            return
        source = self.cluster.settings.pki_dir / "encryption.yaml"
        try:
            content = user_files.read_pem(source)
        except (OSError, VaultError) as error:
            # The user of a job may not be allowed to read pki_dir.
            why = error.with_hint if isinstance(error, VaultError) else f"{source}: {error.strerror}"
            message = f"{facts.ENCRYPTION} is not compared: {why}"
            fix = f"after a change of {source}, run as a user who can read it: scaler apply"
            self.warnings.append(Finding.action("encryption-not-compared", message, fix=fix))
            return
        self.wanted[facts.ENCRYPTION] = RoleFile(
            path=facts.ENCRYPTION,
            content=content,
            role="kube_apiserver",
            mode="0600",
            secret=True,
            units=("kube-apiserver.service",),
            source=source,
        )

    def _obsolete_paths(self, installed: InstalledHost) -> list[str]:
        """Return the files that scaler wrote for settings that the inventory no longer has."""
        paths: set[str] = set()
        for name in self.bundles.keys() - {"loadbalancer"}:
            paths.update(installed.receipts[name])
        for bundle in self.bundles.values():
            paths -= bundle.unrendered_paths
        return sorted(path for path in paths - self.wanted.keys() if not _NEVER_DELETED.fullmatch(path))

    def _decide(self, obsolete: list[str]) -> None:
        """Fill ``changes``. A role with a conflict keeps all its files, since they may depend on each other."""
        differing = []
        for file in self.wanted.values():
            found = self.installed.files.get(file.path)
            if conflict := self._conflict(file, found):
                self.conflicts.append(conflict)
                self._conflicting_roles.add(file.role)
            elif found is None or self._must_replace(file, found):
                differing.append(file)
        written = [file for file in differing if file.role not in self._conflicting_roles]
        self.new_texts |= {file.path: _text_of(file) for file in written}
        for file in written:
            self._write(file)
        for file in self.wanted.values():
            found = self.installed.files.get(file.path)
            if found and file.role not in self._conflicting_roles and _has_changed_since_edit(file, found):
                self._activate_edit(file, found)
        deleted = [path for path in obsolete if self._former_role(path) not in self._conflicting_roles]
        for path in deleted:
            if not self._keeps_edit(path):
                self.new_texts[path] = ""
        for path in deleted:
            self._delete(path)

    def _keeps_edit(self, path: str) -> bool:
        patterns = self.cluster.variables_of(self.host).get("overwrite_files")
        return self.installed.files[path].edited and not edited_files.may_overwrite(path, patterns)

    def _conflict(self, file: RoleFile, found: InstalledFile | None) -> str:
        """Return why ``file`` can be neither written nor left as it is; empty if it can."""
        if not self.has_other_content(file.path):
            return ""
        if found is None or not self._keeps_edit(file.path) or _edit_has_all_changes(file, found):
            return ""
        before_edit = found.model_copy(update={"text": found.last_text or found.text})
        changed_lines = ", ".join(_content_lines(file, before_edit, by_hand=not found.last_text))
        return (
            f"{file.path} was changed by hand, and the inventory changes it too ({changed_lines}), "
            f"so {file.role} keeps its files; "
            f"make the change there, or {_overwrite_advice(file.path)}"
        )

    def _must_replace(self, file: RoleFile, found: InstalledFile) -> bool:
        if found.sha256 == _digest(file):
            if _new_mode(file, found) != file.mode:
                message = f"{file.path} has the stricter mode {found.mode}, which is kept"
                self.keep_edit(Finding.note("edited-file-kept", message))
            return bool(_attribute_lines(file, found))
        if self._keeps_edit(file.path):
            message = f"{file.path} was changed by hand, and is kept"
            self.keep_edit(Finding.note("edited-file-kept", message))
            return False
        if file.source and _was_renewed(file, found):
            message = f"{file.path} was renewed on the host, and is kept"
            self.leave_to_operator(Finding.action("renewed-on-host", message, fix=f"copy it to {file.source}"))
            return False
        return True

    def _activate_edit(self, file: RoleFile, found: InstalledFile) -> None:
        """Restart the services that have not read an edited file, which has or gets the inventory's change."""
        group, services = self._services_of(file)
        # The operator, an upgrade or a reboot may have restarted them.
        services -= {unit.removesuffix(".service") for unit in found.started_since}
        if not services:
            return
        self._restarted |= services
        if found.last_text:
            self.before_edits[file.path] = found.last_text
            self.wanted_edits[file.path] = _text_of(file)
        if file.path not in self.changes:
            message = f"{file.path} has the change already, and a rollback cannot undo an edit by hand"
            self.warnings.append(Finding.impact("edit-not-undoable", message))
            changed_lines = _content_lines(file, found.model_copy(update={"text": found.last_text}), by_hand=False)
            self.changes[file.path] = FileChange(path=file.path, group=group, action="keep", lines=changed_lines)

    def _services_of(self, file: RoleFile) -> tuple[ServiceGroup, set[str]]:
        """Return the group of ``file``, and the services that read it when they start."""
        services = {unit.removesuffix(".service") for unit in file.units}
        group = group_of(file.role)
        if group == "etcd":
            # The playbook never restarts a member.
            services.add("etcd")
        if file.source:
            readers = self._readers(file.path, self.new_texts)
            if readers and readers <= set(CONTROLLERS):
                group = "controllers"
                services = set()
            services |= readers
        return group, services

    def _write(self, file: RoleFile) -> None:
        found = self.installed.files.get(file.path)
        group, services = self._services_of(file)
        changed_lines = _attribute_lines(file, found) if found else ()
        if self.has_other_content(file.path):
            by_hand = found is not None and (found.edited or file.path not in self.installed.listed)
            if by_hand:
                message = f"{file.path} was written or changed by hand, and is replaced; a copy is kept"
                self.warnings.append(Finding.impact("edited-file-replaced", message))
            changed_lines += _content_lines(file, found, by_hand=by_hand)
            old_text = found.text if found else None
            if file.source or old_text is None or not lines.have_same_effect(file.path, old_text, _text_of(file)):
                self._restarted |= services
        self.changes[file.path] = FileChange(
            path=file.path,
            group=group,
            action="change" if found else "create",
            lines=changed_lines,
            fingerprint=_fingerprint(file.content, self.cluster.name + file.path) if _has_users_content(file) else "",
        )

    def _delete(self, path: str) -> None:
        if self._keeps_edit(path):
            self.conflicts.append(
                f"{path} was changed by hand, and the inventory no longer has it; "
                f"delete it, or {_overwrite_advice(path)}"
            )
            return
        if readers := self._readers(path, self.new_texts):
            users = ", ".join(sorted(readers))
            message = f"{path} is kept, since {users} uses it; the inventory lacks it for new hosts"
            fix = "put it back into the inventory, or delete the setting that names it"
            self.leave_to_operator(Finding.unmet("removed-file-in-use", message, fix=fix))
            self.new_texts[path] = self.old_texts.get(path, "")
            return
        group = group_of(self._former_role(path))
        if not self._readers(path, self.old_texts).isdisjoint(CONTROLLERS):
            group = "controllers"
        if drop_in := _DROP_IN.fullmatch(path):
            self._restarted.add(drop_in[1])
        elif path.startswith("/etc/containerd/") and "/certs.d/" not in path:
            self._restarted.add("containerd")
        self.changes[path] = FileChange(path=path, group=group, action="delete")

    def _former_role(self, path: str) -> str:
        """Return the role that wrote a file which the inventory no longer has."""
        if path in self.installed.receipts.get("worker", ()):
            return "containerd" if "/containerd" in path else "host"
        is_of_etcd = self.installed.files[path].owner == "etcd" or "master" not in self.bundles
        return "etcd" if is_of_etcd else "kube_apiserver"

    def _readers(self, path: str, texts: Mapping[str, str]) -> set[str]:
        """Return the services whose unit or configuration names ``path``."""
        mention = re.compile(rf"(?<![\w./-]){re.escape(path)}(?![\w./-])")
        readers = set()
        for service in self.services:
            unit = self.installed.unit(service, texts)
            settings = [*(file.text for file in unit.files), *unit.environment.values(), *unit.configs.values()]
            if any(map(mention.search, settings)):
                readers.add(service)
        return readers


def _bundles_of(cluster: Cluster, host: Host, installed: InstalledHost) -> list[BundleName]:
    """Return the bundles that the groups of ``host`` give it; raises PreflightError if it lacks one."""

    def is_in(group: tuple[Host, ...]) -> bool:
        return any(member.name == host.name for member in group)

    kind = cluster.settings.loadbalancer
    had_balancer = "loadbalancer" in installed.receipts and not kind.startswith("existing")
    is_master = is_in(cluster.masters)
    wanted: dict[BundleName, bool] = {
        "loadbalancer": is_in(cluster.loadbalancers) and (kind in {"haproxy", "nginx"} or had_balancer),
        "etcd": is_in(cluster.etcd) and ("etcd" in installed.receipts or not is_master),
        "master": is_master,
        "worker": "worker" in installed.receipts if is_master else is_in(cluster.workers),
    }
    names = [name for name in wanted if wanted[name]]
    for name in names:
        if name not in installed.receipts:
            raise PreflightError(
                f"{host.name}: scaler did not install it: /var/lib/scaler/{name}.json is missing",
                hint="change its settings yourself, or replace the host",
            )
    return names


def _edit_has_all_changes(file: RoleFile, found: InstalledFile) -> bool:
    """Return whether the edited file has every change since scaler wrote it; without a record, every line."""
    if found.last_sha256 == _digest(file):
        return True
    if found.text is None or file.secret:
        return False
    if lines.have_same_effect(file.path, found.text, _text_of(file)):
        return True
    try:
        return edited_files.keep_edits(found.text, found.last_text or "", _text_of(file), file.members) is not None
    except ScalerError:
        return False


def _has_changed_since_edit(file: RoleFile, found: InstalledFile) -> bool:
    """Return whether the inventory has other settings for an edited file than scaler wrote last."""
    if not found.edited or found.last_sha256 in {"", _digest(file)}:
        return False
    if found.last_text is None:
        # A digest does not show whether only the members differ.
        return not file.members
    last = edited_files.without_members(found.last_text, file.members)
    return not lines.have_same_effect(file.path, last, edited_files.without_members(_text_of(file), file.members))


def _was_renewed(file: RoleFile, found: InstalledFile) -> bool:
    """Return whether the host has a later version of the user's certificate, as ``certs renew`` leaves it."""
    wanted = bundles.certificates(file.content)
    present = bundles.certificates(found.text or "")
    if not wanted or [old.public_key() for old in wanted] != [new.public_key() for new in present]:
        return False
    return any(new.not_valid_before_utc > old.not_valid_before_utc for old, new in zip(wanted, present, strict=True))


def _has_users_content(file: RoleFile) -> bool:
    """Return whether ``file`` has the content of a user's file; the CA of a registry has no ``source``."""
    return file.source is not None or file.path.endswith(".crt")


def _content_lines(file: RoleFile, found: InstalledFile | None, *, by_hand: bool) -> tuple[str, ...]:
    old_text = found.text if found else ""
    if file.secret or _has_users_content(file) or old_text is None or (found and found.secret):
        return (lines.NOT_SHOWN,)
    return lines.changed_lines(file.path, old_text, _text_of(file), by_hand=by_hand)


def _attribute_lines(file: RoleFile, found: InstalledFile) -> tuple[str, ...]:
    old = f"(mode {found.mode}, owner {found.owner}:{found.group})"
    new = f"(mode {_new_mode(file, found)}, owner {file.owner}:{file.group})"
    return () if old == new else (f"-{old}", f"+{new}")


def _new_mode(file: RoleFile, found: InstalledFile) -> str:
    """Return the mode that ``scaler_bundle`` sets, which adds no permission for the group or for others."""
    return f"{int(file.mode, 8) & (int(found.mode, 8) | 0o7700):04o}"


def _fingerprint(content: bytes, salt: str) -> str:
    # Hosts are compared in parallel. Without the lock, each thread would miss the cache, and need 16 MiB.
    with _HASHING:
        return _slow_hash(content, salt)


@lru_cache(maxsize=1024)
def _slow_hash(content: bytes, salt: str) -> str:
    """Return a hash that is too slow to search passwords with, and too short to confirm one of many."""
    return hashlib.scrypt(content, salt=salt.encode(), n=1 << 14, r=8, p=1, dklen=3).hex()


def _digest(file: RoleFile) -> str:
    return hashlib.sha256(file.content).hexdigest()


def _text_of(file: RoleFile) -> str:
    return "" if b"\0" in file.content else file.content.decode(errors="replace")


def _overwrite_advice(path: str) -> str:
    return f"set overwrite_files: [{path}] in the inventory, which keeps a copy"
