"""Apply a bundle on a host: all files staged and verified, then put in place, then units reloaded and started."""

# This runs on hosts: Python 3.6 and its standard library only.

DOCUMENTATION = r"""
module: scaler_bundle
short_description: Place all files of a host as a whole, then run its units
description:
  - Every file is written beside its place, verified by SHA-256 and flushed before the first one is renamed, so a full
    disk or a wrong digest leaves the host as it was.
  - A file's C(check), a program and its arguments, looks at the new content first, in check mode too; what it refuses
    is not put in place.
  - What was there before is kept and named in a receipt, which O(state=absent) uses to put it back. That holds for the
    directories in O(wipe) too; a link or a mount point among them always stays.
  - What was written last is recorded beside the receipt. A file that was changed since is never replaced or removed
    without a copy and a notice, and is replaced only as its C(edit) says, which the action plugin sets.
  - With O(state=cached) nothing is put in place. The binaries among O(files) are kept in C(/var/cache/scaler), each by
    its SHA-256, for a later O(state=present) that then need not be sent them; nothing else stays there.
  - A change continues when the connection is lost. It runs in its own unit, one at a time on a host. A second
    request with the same O(operation) returns the stored result.
options:
  files: {description: Files, type: list, elements: dict, default: []}
  units: {description: 'Units in the order in which they start ({name}). A start is waited for, with {start_seconds} for
          that long at most: one that is at it then goes on by itself. With {may_fail} a failed start is no error.
          A {foreign} unit is neither stopped nor disabled with absent, only restarted if it runs',
          type: list, elements: dict, default: []}
  users: {description: 'System users to create first ({name, home}), and the {groups} that they join', type: list,
          elements: dict, default: []}
  groups: {description: System groups to create first, type: list, elements: str, default: []}
  owners: {description: 'The {owner, group, mode} of directories, by path. An existing one gets them only if they are
           not root:root, and gets its own back with absent', type: dict, default: {}}
  payload: {description: Archive on the host with what was missing, type: str}
  sent: {description: 'Directory that may have binaries that were sent ahead; they are used, and removed', type: str}
  receipt: {description: Where the receipt is kept, type: str, default: /var/lib/scaler/receipt.json}
  claim: {description: The cluster and node that own the bundle; absent refuses other owners, type: dict, default: {}}
  wipe: {description: 'Directories that the units fill. With present their state is recorded, with absent what was added
         since is unmounted and removed', type: list, elements: str, default: []}
  keep: {description: 'With absent, those of O(wipe) that stay as they are', type: list, elements: str, default: []}
  filled_by_pods: {description: 'Directories that daemons of the network fill: as O(wipe), but for those whose state was
                   not recorded, which stay', type: list, elements: str, default: []}
  networks: {description: 'Networks of the pods: with absent, addresses and routes in them go', type: list,
             elements: str, default: []}
  directories: {description: Directories that the units would make; they go with the files unless something is in them,
                type: list, elements: str, default: []}
  private_directories: {description: 'As O(directories), with mode 0700 if new or in O(wipe)', type: list,
                        elements: str, default: []}
  run: {description: 'Units to enable and start, by default all; the others are only recorded', type: list,
        elements: str}
  pods: {description: 'With absent, whether pods and their packet filter chains are removed too', type: bool,
         default: true}
  kernel: {description: 'With present the kernel settings of a node are recorded, with absent they are restored',
           type: bool, default: false}
  before: {description: 'With absent, commands to run once the units have stopped', type: list, elements: list,
           default: []}
  operation: {description: Name of this change of this host; one that is asked for again is not done again, type: str,
              required: true}
  state: {description: Wanted state, type: str, choices: [present, absent, cached], default: present}
author: scaler
"""

EXAMPLES = r"""
- name: Install a unit with its configuration and start it
  scaler_bundle:
    operation: x-1
    files:
      - {dest: /etc/systemd/system/x.service, template: x/x.service.j2, units: [x.service]}
    units:
      - {name: x.service}
"""

RETURN = r"""
changed_files: {description: Files that were, or would be, written, returned: success, type: list, elements: str}
missing: {description: Digests the host needs and has not got, returned: when something is missing, type: list}
edits: {description: Files that were changed by hand and have no C(edit), returned: when nothing was done for them,
        type: list, elements: dict}
faults: {description: Settings and services that do not work on the host, returned: success, type: list, elements: str}
notices: {description: What became of files that were changed by hand, returned: success, type: list, elements: str}
stays: {description: What stays of a node on its host, returned: with absent, type: list, elements: str}
zstd: {description: Whether the archive may have Zstandard files besides gzip files, returned: with missing, type: bool}
payload_bytes: {description: Bytes of the archive that was sent, returned: success, type: int}
"""

import base64
import contextlib
import grp
import hashlib
import os
import pwd
import re
import sys
from pathlib import Path
from typing import Any, Collection, Dict, List, Optional, Tuple

from scaler_directories import empty, owners_of, restore_owners, state_of
from scaler_edits import Written, is_text
from scaler_files import diff, differs, with_manual_edits
from scaler_kernel import record_kernel, restore_kernel
from scaler_module import Module
from scaler_networks import remove_networks
from scaler_operation import Operation
from scaler_pods import end_pods, mounts_below, unmount
from scaler_receipts import (
    check_claim,
    foreign_units,
    read_receipt,
    record_files,
    record_units,
    restore_files,
    write_receipt,
)
from scaler_recovery import clean_up_staging, discard_unflushed
from scaler_rules import remove_chains
from scaler_staging import Staging, remove_accounts
from scaler_units import PreviousFiles, run_loaders, run_units, start_again, stop_units, units_differ, without_loaders

from scaler.host import disk, zstd
from scaler.host.change.files import remove
from scaler.host.change.kept_files import forget_host_with
from scaler.host.change.loaders import override_warnings
from scaler.host.change.node import joining
from scaler.host.digests import KNOWN, digest_of
from scaler.host.programs import run, systemctl
from scaler.host.read.records import kept_name
from scaler.migrations.on_hosts import manifest_links

CACHE = Path("/var/cache/scaler")
PYTHON = "/usr/bin/python3"
RUNNING = Path("/run/scaler")
# Longer than all units of a host together need to start or to fail.
WAIT_SECONDS = 900
PROCESSES = Path("/proc")


def in_cache(digest: str) -> bool:
    """Return whether the cache has a file whose content has the SHA-256 ``digest``."""
    return digest_of(CACHE / digest) == digest


def owner_of(file: Dict[str, Any]) -> Tuple[int, int]:
    """Return the UID and the GID for ``file``."""
    return file.get("ids") or (pwd.getpwnam(file["owner"]).pw_uid, grp.getgrnam(file["group"]).gr_gid)


def with_own_python(file: Dict[str, Any]) -> Dict[str, Any]:
    """Return ``file``; if it ``runs_python`` and this host has no /usr/bin/python3, with this interpreter instead."""
    if not file.get("runs_python") or os.path.exists(PYTHON):
        return file
    content = base64.b64decode(file["content"]).replace(f"{PYTHON} ".encode(), os.fsencode(f"{sys.executable} "))
    return {**file, "content": base64.b64encode(content).decode(), "sha256": hashlib.sha256(content).hexdigest()}


class Bundle(Staging):
    """The order of the work for each state: present, cached and absent."""

    def __init__(self, module: Module, operation: Operation) -> None:
        super().__init__(module, CACHE, PROCESSES, owner_of)
        self.operation = operation
        self.files: List[Dict[str, Any]] = [with_own_python(file) for file in module.params["files"]]
        self.units: List[Dict[str, Any]] = module.params["units"]
        wanted = module.params["run"]
        # The units to start now. The receipt has all units, since all are stopped when the bundle is removed.
        self.running = [unit for unit in self.units if wanted is None or unit["name"] in wanted]
        self.receipt = Path(module.params["receipt"])
        # The files that this bundle replaced. Each bundle has its own directory, since its receipt has its own
        # lifetime.
        self.kept = self.receipt.with_suffix(".kept")

    # -- present ------------------------------------------------------------------------------------------------

    def present(self) -> None:
        """Bring every file and unit to the wanted state."""
        written = Written(self.receipt.parent)
        self.report_undecided_edits(written)
        changed = [
            file for file in (with_manual_edits(each, written) for each in self.files) if differs(file, owner_of)
        ]
        binaries = {file["sha256"] for file in changed if "content" not in file}
        installed = self.installed(binaries)
        self.local_digests = {digest for digest in binaries if digest in installed or in_cache(digest)}
        missing = self.missing_digests(binaries)
        names = [file["dest"] for file in changed]
        answer: Dict[str, Any] = {"changed_files": names, "missing": missing, "payload_bytes": 0}
        services = without_loaders(self.running)
        if self.module.diff:
            answer["diff"] = [diff(file) for file in changed]
        if self.module.check_mode:
            self.validate_in_check_mode(changed)
            self.module.exit_json(changed=bool(changed) or units_differ(self.units, services), **answer)
        if missing:
            self.module.exit_json(changed=False, zstd=bool(zstd.library()), **answer)
        self.operation.outlive()
        # Only a node's bundle has kernel settings, and only a join has a claim.
        joins = self.module.params["kernel"] and self.module.params["claim"]
        begins_join = joins and (not self.receipt.exists() or self.recover_join())
        if not changed:
            self.remove_archives()
        else:
            for directory in self.module.params["wipe"]:
                self.refuse_dangling_link(Path(directory))
            # Read the state now. Later the directories have files of the units.
            before = {} if self.receipt.exists() else self.read_host_state()
            taken = self.directories_of_accounts()
            self.record_intent(changed)
            self.create_accounts()
            answer["payload_bytes"] = self.stage(changed, installed)
            self.validate(changed)
            self.make_empty_directories()
            self.keep_copies(changed, written)
            self.update_receipt(changed, before, taken)
            self.grant_access(taken)
        if begins_join:
            joining.begin(str(self.receipt.parent))
        previous = PreviousFiles(services, changed, str(self.receipt.parent))
        self.rename_into_place(changed)
        written.record(self.files, names)
        remove(self.intent)
        if changed:
            manifest_links.delete(str(self.receipt.parent))
        restart = {unit for file in changed for unit in file["units"]}
        self.faults += run_loaders(self.running, [file["dest"] for file in self.files], self.fail)
        self.faults += override_warnings(names)
        started = run_units(self.units, services, restart, names, self.fail, previous)
        answer.update(notices=self.notices, faults=self.faults)
        self.module.exit_json(changed=bool(changed or started), units=started, **{**answer, "missing": []})

    def recover_join(self) -> bool:
        """Return whether the host has booted during its join; if so, discard what it may not have flushed."""
        records = str(self.receipt.parent)
        receipt = read_receipt(self.receipt)
        since = joining.interrupted_since(records)
        if receipt and since:
            use_clients_among(receipt["files"])
            discard_unflushed(receipt, records, since)
        return bool(since)

    def installed(self, digests: Collection[str]) -> Dict[str, Path]:
        """Return a destination that has the content already, for each of ``digests`` that has one."""
        places = [(file["sha256"], Path(file["dest"])) for file in self.files if "content" not in file]
        return {each: path for each, path in places if each in digests and path.is_file() and digest_of(path) == each}

    def report_undecided_edits(self, written: Written) -> None:
        """Exit and report the manually edited files that have no ``edit`` decision for their current content."""
        edits = [(file, written.edit_of(file)) for file in self.files]
        undecided = [edit for file, edit in edits if edit and edit["found"] != file.get("edit", {}).get("found")]
        if undecided:
            self.module.exit_json(changed=False, edits=undecided)

    def keep_copies(self, changed: List[Dict[str, Any]], written: Written) -> None:
        """Back up manually edited files, and add a notice for each replaced text file that scaler did not write."""
        try:
            for file in changed:
                path = Path(file["dest"])
                if file.get("edit"):
                    self.notices += written.before_change(file, self.kept)
                elif written.is_foreign(file) and is_text(path):
                    self.notices.append(
                        f"{path} is replaced; the previous version is {self.kept / kept_name(str(path))}"
                    )
            # Each installed file needs its entry before the receipt changes.
            written.store()
        except OSError as e:
            self.fail(f"cannot write to this host: {e.strerror} ({e.filename}); every old file is as it was")

    def read_host_state(self) -> Dict[str, Any]:
        """Return the state of the directories that the units, and the pods, will fill, and of the kernel."""
        by_units, by_pods = self.module.params["wipe"], self.module.params["filled_by_pods"]
        state = {**state_of([*by_units, *by_pods]), "wipe": by_units, "filled_by_pods": by_pods}
        if self.module.params["kernel"]:
            contents = [file.get("content", "") for file in self.files if file["dest"].startswith("/etc/sysctl")]
            state["kernel"] = record_kernel(base64.b64decode(each).decode(errors="replace") for each in contents)
        return state

    def update_receipt(self, changed: List[Dict[str, Any]], before: Dict[str, Any], taken: List[str]) -> None:
        """Record the host's previous state and the bundle's claim in the receipt, before any file is replaced."""
        receipt = read_receipt(self.receipt) or {"files": {}, "units": [], "directories": [], "before": before}
        receipt["directories"] += self.new_directories
        receipt["users"] = [*receipt.get("users", ()), *self.new_users]
        if self.new_groups:
            receipt["groups"] = [*receipt.get("groups", ()), *self.new_groups]
        if taken:
            # The first record of a directory has the host's own owner.
            receipt["owners"] = {**owners_of(map(os.path.realpath, taken)), **receipt.get("owners", {})}
        memberships = self.missing_memberships()
        if memberships:
            receipt["memberships"] = [*receipt.get("memberships", ()), *memberships]
        record_files(receipt, changed, self.kept)
        record_units(receipt, self.units)
        # Only a rollback of the run that installed the bundle may remove it.
        first_claim = receipt.get("claim") or self.module.params["claim"]
        receipt["first_run"] = receipt.get("first_run") or first_claim.get("run", "")
        # A run by hand has no claim. Then the claim of an unfinished scaler run stays.
        receipt["claim"] = self.module.params["claim"] or receipt.get("claim", {})
        write_receipt(self.receipt, receipt)

    # -- cached -------------------------------------------------------------------------------------------------

    def cached(self) -> None:
        """Store the bundle's binaries in the host's cache, and delete all other files there."""
        wanted = {file["sha256"]: Path(file["dest"]) for file in self.files if "content" not in file}
        lacking = [digest for digest in wanted if not in_cache(digest)]
        old = sorted(path for path in CACHE.iterdir() if path.name not in wanted) if CACHE.is_dir() else []
        # Files that a worker already has in place need not be sent for the cache.
        installed = self.installed(lacking)
        self.local_digests = set(installed)
        missing = self.missing_digests(lacking)
        changed = bool(lacking or old)
        names = [str(wanted[digest]) for digest in lacking] + [str(path) for path in old]
        answer: Dict[str, Any] = {"changed_files": names, "missing": missing, "payload_bytes": 0}
        if self.module.check_mode:
            self.module.exit_json(changed=changed, **answer)
        if not changed:
            self.remove_archives()
        if missing or not changed:
            self.module.exit_json(changed=False, zstd=bool(zstd.library()), **answer)
        self.operation.outlive()
        answer["payload_bytes"] = self.fill_cache(lacking, installed)
        for path in old:
            path.unlink()
        self.module.exit_json(changed=True, **answer)

    def fill_cache(self, lacking: List[str], installed: Dict[str, Path]) -> int:
        """Add each binary in ``lacking`` to the cache atomically; return the size of the archive in bytes."""
        common = {"mode": "0644", "owner": "root", "group": "root"}
        entries = [{"dest": str(CACHE / digest), "sha256": digest, **common} for digest in lacking]
        try:
            size = self.stage_binaries(entries, installed)
            self.rename_into_place(entries)
        except OSError as e:
            self.fail(f"cannot write to this host: {e.strerror} ({e.filename}); the cache is as it was")
        return size

    # -- absent -------------------------------------------------------------------------------------------------

    def absent(self) -> None:
        """Stop the units, terminate the pods, reset their directories, and restore the files in the receipt."""
        receipt = read_receipt(self.receipt)
        if receipt is None:
            self.module.exit_json(changed=False, changed_files=[])
            return
        check_claim(self.module, receipt.get("claim", {}))
        files: Dict[str, Optional[str]] = receipt["files"]
        if self.module.check_mode:
            self.module.exit_json(changed=True, changed_files=sorted(files))
        self.operation.outlive()
        written = Written(self.receipt.parent)
        notices = written.before_removal(sorted(files))
        foreign = foreign_units(receipt)
        own_units = [unit for unit in without_loaders(receipt["units"]) if unit["name"] not in foreign]
        units = [unit["name"] for unit in own_units]
        use_clients_among(files)
        if self.module.params["kernel"]:
            # The images stay on the host, and a later join would use them.
            self.recover_join()
        containers = stop_units(own_units, pods=self.module.params["pods"])
        for command in self.module.params["before"]:
            # Continue after an error: the next preflight finds what a command has left.
            run([sys.executable if word == PYTHON else word for word in command], timeout=60)
        if self.module.params["pods"]:
            end_pods()
            self.faults += remove_chains(containers)
            remove_networks(self.module.params["networks"])
        stays = remove_docker_bridge(files)
        remove(KNOWN)
        before = receipt.get("before", {"paths": {}, "mounts": []})
        stays += restore_kernel(before.get("kernel")) if self.module.params["kernel"] else []
        # A directory whose state is not recorded may have files of others.
        known = [each for each in self.module.params["filled_by_pods"] if each in before.get("filled_by_pods", ())]
        filled = dict.fromkeys((*self.module.params["wipe"], *before.get("wipe", ()), *known))
        for directory in filled:
            if directory not in self.module.params["keep"]:
                self.wipe(directory, before)
        restore_owners({**receipt.get("owners", {}), **before["paths"]})
        restore_files(files, self.kept, receipt["directories"])
        systemctl("daemon-reload")
        systemctl("reset-failed", *units)
        self.faults += start_again(own_units, foreign)
        for user, group in receipt.get("memberships", ()):
            run(["gpasswd", "--delete", user, group])
        remove_accounts(receipt.get("users", []), receipt.get("groups", []))
        # Without the receipt, nothing could remove what a power cut brings back.
        disk.flush_file_systems([*filled, *map(os.path.dirname, (*filled, *files))])
        self.remove_records(written, sorted(files))
        self.module.exit_json(
            changed=True, changed_files=sorted(files), units=units, notices=notices, faults=self.faults, stays=stays
        )

    def remove_records(self, written: Written, names: List[str]) -> None:
        """Remove the receipt, and all else that is recorded about the bundle and its files ``names``."""
        if self.module.params["kernel"]:
            joining.forget(str(self.receipt.parent))
        forget_host_with(str(self.receipt))
        remove(self.receipt)
        written.forget(names)
        with contextlib.suppress(OSError):
            # Another bundle's receipt may be in it.
            self.receipt.parent.rmdir()

    def wipe(self, directory: str, before: Dict[str, Any]) -> None:
        """Reset ``directory`` to its state ``before``; fail if a mount below it cannot be unmounted."""
        mounted = wipe(Path(directory), before["paths"], before["mounts"])
        if mounted:
            why = (
                f"{', '.join(mounted)} cannot be unmounted; {directory} was not emptied, since that would empty it too"
            )
            self.module.fail_json(msg=why)


def use_clients_among(files: Collection[str]) -> None:
    """Put the directories of the bundle's ctr and docker first in PATH."""
    beside = [os.path.dirname(name) for name in files if name.endswith(("/ctr", "/docker"))]
    os.environ["PATH"] = os.pathsep.join([*beside, os.environ.get("PATH", os.defpath)])


def remove_docker_bridge(files: Dict[str, Optional[str]]) -> List[str]:
    """Remove docker0 if the bundle installed Docker; return descriptions of Docker's leftovers."""
    if not any(name.endswith("/dockerd") and not kept for name, kept in files.items()):
        return []
    run(["ip", "link", "delete", "docker0"])
    return ["Docker's rules in iptables, until you reboot it"]


def wipe(given: Path, paths: Collection[str] = (), mounts: Collection[str] = ()) -> List[str]:
    """Unmount and remove what is in the directory ``given``, and the directory itself; ``paths`` and ``mounts`` stay.

    Return mounts that cannot be unmounted; then nothing is removed. A link is followed once, at the top, and stays with
    its target, as a mount point does. No other file system is entered, so that nothing is ever removed through a mount.
    """
    path = given.resolve()
    unmount(mount for mount in mounts_below(path) if mount not in mounts)
    left = [mount for mount in mounts_below(path) if mount not in mounts]
    if left or not path.is_dir():
        return left
    empty(path, path.stat().st_dev, paths)
    if not (given.is_symlink() or os.path.ismount(path) or str(path) in paths):
        with contextlib.suppress(OSError):
            path.rmdir()
    return []


def main(module: Module) -> None:
    """Run the module."""
    # The modes of new directories are the same whatever the login's umask is.
    os.umask(0o022)
    operation = Operation(module, RUNNING, WAIT_SECONDS)
    if not re.fullmatch(r"[A-Za-z0-9_-]{1,200}", operation.name):
        module.fail_json(msg=f"{operation.name!r} is no name of an operation")
    bundle = Bundle(module, operation)
    try:
        if not module.check_mode:
            operation.begin()
            clean_up_staging(bundle.intent, bundle.receipt)
        {"present": bundle.present, "absent": bundle.absent, "cached": bundle.cached}[module.params["state"]]()
    except BaseException as e:
        if operation.detached:
            operation.end(e)
        raise
