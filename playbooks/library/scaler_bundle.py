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
  - With O(state=sent) the action plugin only sends the binaries, for a later O(state=present) with O(sent).
  - What changes the host goes on when the connection is lost. It is a unit of its own, one at a time on a host; who
    asks for the same O(operation) again gets its result.
options:
  files: {description: Files, type: list, elements: dict, default: []}
  units: {description: 'Units in the order in which they start ({name}). A start is waited for, with {start_seconds} for
          that long at most: one that is at it then goes on by itself. With {may_fail} a failed start is no error',
          type: list, elements: dict, default: []}
  users: {description: 'System users to create first ({name, home})', type: list, elements: dict, default: []}
  groups: {description: System groups to create first, type: list, elements: str, default: []}
  owners: {description: 'For new directories that do not belong to root, {owner, group} by path', type: dict,
           default: {}}
  payload: {description: Archive on the host with what was missing, type: str}
  sent: {description: 'Directory that may have an archive that was sent ahead; with present it is used, and removed',
         type: str}
  receipt: {description: Where the receipt is kept, type: str, default: /var/lib/scaler/receipt.json}
  claim: {description: Whose bundle this is; with absent what is another's stays, type: dict, default: {}}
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
notices: {description: What became of files that were changed by hand, returned: success, type: list, elements: str}
stays: {description: What stays of a node on its host, returned: with absent, type: list, elements: str}
zstd: {description: Whether the archive may have Zstandard files besides gzip files, returned: with missing, type: bool}
payload_bytes: {description: Bytes of the archive that was sent, returned: success, type: int}
"""

import base64
import contextlib
import fcntl
import grp
import hashlib
import json
import os
import pwd
import re
import shutil
import signal
import stat
import sys
import tarfile
import tempfile
import time
import traceback
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any, Callable, Collection, Dict, Iterable, Iterator, List, NamedTuple, NoReturn, Optional, Set, Tuple

import scaler_zstd
from scaler_digests import BLOCK, KNOWN, digest_of
from scaler_edits import Written, is_plain, is_text
from scaler_kernel import record_kernel, restore_kernel
from scaler_module import NOT_FOUND, TIMED_OUT, Module, limit_text, read, remove, run, scaled
from scaler_networks import remove_networks
from scaler_pods import end_pods, mounts_below, remove_containers, remove_docker_containers, unmount
from scaler_rules import remove_chains

CACHE = Path("/var/cache/scaler")
PYTHON = "/usr/bin/python3"
STARTING = ("--property=Job", "--property=ActiveState", "--property=SubState")
BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
RUNNING = Path("/run/scaler")
# Longer than all units of a host together need to start or to fail.
WAIT_SECONDS = 900
SCOPE_SECONDS = 5.0
# Unpacking, SHA-256 and writes run without Python's lock.
THREADS = 4
PACKED_BLOCK = 1 << 16
# Binaries are flushed piece by piece: what else uses the disk waits behind all that is flushed at once. An etcd member
# holds up the cluster's writes meanwhile, so beside one the pieces are smaller, and there is only one thread.
FLUSH_BYTES = 4 << 20
FLUSH_BYTES_BESIDE_ETCD = 1 << 20
PROCESSES = Path("/proc")


def runs_etcd(processes: Path) -> bool:
    """Return whether an etcd member runs on this host."""
    for name in processes.glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if read(name / "comm") == "etcd\n":
                return True
    return False


def in_cache(digest: str) -> bool:
    """Tell whether this host has what that SHA-256 says, by its very bytes."""
    return digest_of(CACHE / digest) == digest


def owner_of(file: Dict[str, Any]) -> Tuple[int, int]:
    """Return the user's and the group's number of ``file``."""
    return file.get("ids") or (pwd.getpwnam(file["owner"]).pw_uid, grp.getgrnam(file["group"]).gr_gid)


def target_of(file: Dict[str, Any]) -> Path:
    """Return the path that ``file`` is renamed to."""
    return Path(file.get("target", file["dest"]))


def as_edited(file: Dict[str, Any], written: Written) -> Dict[str, Any]:
    """Return ``file`` as it is placed: with what was changed by hand, also a stricter mode or a link in its place."""
    path, edit = Path(file["dest"]), file.get("edit", {})
    if edit.get("keep"):
        return {**file, "keep": True}
    if "link" in file or not path.is_file() or not (edit or file["dest"] in written.files):
        return file
    found = path.stat()
    placed = {**file, "target": str(path.resolve())}
    if "content" not in edit:
        return {**placed, "mode": f"{int(file['mode'], 8) & (found.st_mode | 0o7700):o}"}
    mode, ids = f"{stat.S_IMODE(found.st_mode):o}", (found.st_uid, found.st_gid)
    return {**placed, "content": edit["content"], "sha256": edit["sha256"], "mode": mode, "ids": ids}


def with_own_python(file: Dict[str, Any]) -> Dict[str, Any]:
    """Return ``file``; if it ``runs_python`` and this host has no /usr/bin/python3, with this interpreter instead."""
    if not file.get("runs_python") or os.path.exists(PYTHON):
        return file
    content = base64.b64decode(file["content"]).replace(f"{PYTHON} ".encode(), os.fsencode(f"{sys.executable} "))
    return {**file, "content": base64.b64encode(content).decode(), "sha256": hashlib.sha256(content).hexdigest()}


def systemctl(*argv: str) -> CompletedProcess:
    """Run systemctl; the caller looks at the result."""
    return run(["systemctl", *argv])


def act(verb: str, name: str, seconds: float) -> str:
    """Start or reload a unit, for ``seconds`` if any; return why it did not, nothing where it did or is still at it."""
    done = systemctl(verb, *(["--no-block"] if seconds else []), name)
    if done.returncode != 0:
        return done.stderr.strip() or f"exit status {done.returncode}"
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        shown = dict(line.split("=", 1) for line in systemctl("show", *STARTING, name).stdout.splitlines())
        # A unit without a job is active or has failed, though systemd may start it again by itself.
        if shown.get("Job", "0") in {"", "0"}:
            return "" if shown["ActiveState"] == "active" else f"it is {shown['ActiveState']} ({shown['SubState']})"
        time.sleep(0.1)
    return ""


def states(units: List[Dict[str, Any]]) -> Dict[str, Tuple[bool, bool]]:
    """Return, by one question, of each unit whether it is active and whether it is enabled."""
    names = [unit["name"] for unit in units]
    shown = systemctl("show", "--property=ActiveState", "--property=UnitFileState", *names).stdout if names else ""
    blocks = [dict(line.split("=", 1) for line in block.splitlines()) for block in shown.strip().split("\n\n")]
    return {
        name: (block.get("ActiveState") == "active", block.get("UnitFileState") == "enabled")
        for name, block in zip(names, blocks)
    }


class Operation:
    """One change of this host: the only one that runs, done once, and done to its end if nobody waits for it."""

    def __init__(self, module: Module, directory: Path, wait_seconds: float) -> None:
        self.module = module
        self.directory = directory
        self.wait_seconds = wait_seconds
        self.name: str = module.params["operation"]
        self.result = self.directory / f"{self.name}.json"
        self.detached = False
        self.unit = ""
        self.lock = -1

    def begin(self) -> None:
        """Wait until no other operation runs on this host; one that was done already ends here with its result."""
        self.directory.mkdir(mode=0o700, exist_ok=True)
        self.lock = os.open(self.directory, os.O_RDONLY | os.O_DIRECTORY)
        signal.signal(signal.SIGALRM, self.too_long)
        signal.alarm(round(scaled(self.wait_seconds)))
        fcntl.flock(self.lock, fcntl.LOCK_EX)
        signal.alarm(0)
        for left in self.directory.iterdir():
            # A result that was never collected belongs to a run that has continued without it, or has ended.
            if left != self.result:
                left.unlink()
        if self.result.exists():
            self.tell(self.result.read_text())

    def too_long(self, *_: object) -> NoReturn:
        """End: another operation does not."""
        self.module.fail_json(
            msg=f"another operation of scaler runs on this host for more than {limit_text(self.wait_seconds)}"
        )
        raise SystemExit(1)

    def outlive(self) -> None:
        """Go on in a process that does not end with the connection; the one that came only waits for it and tells."""
        # Open the file before the fork: once the lock is free, another operation may remove it.
        partial = os.open(self.result.with_suffix(".new"), os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600)
        child = os.fork()
        if child:
            os.close(self.lock)
            # Continue after a hangup, to reap the child.
            signal.signal(signal.SIGHUP, signal.SIG_IGN)
            os.waitpid(child, 0)
            os.lseek(partial, 0, os.SEEK_SET)
            with os.fdopen(partial) as result:
                text = result.read()
            # Do not check the exit status: systemd may kill the child when its unit is stopped, after the result is
            # complete.
            if not text.endswith("}\n"):
                self.module.fail_json(msg="the change of this host was killed before its end")
            self.tell(text)
        self.detached = True
        os.setsid()
        nowhere = os.open(os.devnull, os.O_RDWR)
        for descriptor in (0, 1, 2):
            os.dup2(nowhere, descriptor)
        sys.stdout = os.fdopen(partial, "w")
        self.leave_the_session()

    def leave_the_session(self) -> None:
        """Become a unit: a login's own processes may be ended with it."""
        if not Path("/run/systemd/system").exists():
            return
        unit, own = f"scaler-{self.name}.scope", str(os.getpid())
        manager = ["org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager"]
        # If systemd does not notice that the unit is empty, the stop ends with a timeout. Do not keep that as a failed
        # unit.
        properties = ["PIDs", "au", "1", own, "TimeoutStopUSec", "t", "1000000"]
        start = ["busctl", "call", *manager, "StartTransientUnit", "ssa(sv)a(sa(sv))", unit, "fail"]
        done = run([*start, "3", *properties, "CollectMode", "s", "inactive-or-failed", "0"], timeout=30)
        if done.returncode not in {0, TIMED_OUT}:
            # systemd has CollectMode from 236 on.
            done = run([*start, "2", *properties, "0"], timeout=30)
        why = done.stderr.strip()
        deadline = time.monotonic() + scaled(SCOPE_SECONDS)
        while not why and f"/{unit}" not in read(Path("/proc/self/cgroup")):
            if time.monotonic() > deadline:
                why = f"it is not in {unit} after {limit_text(SCOPE_SECONDS)}"
            time.sleep(0.002)
        self.unit = "" if why else unit
        if why:
            self.module.warn(f"this change has no unit of its own and may end with the connection: {why}")

    def end(self, error: BaseException) -> NoReturn:
        """Put the result, whole, where it is looked for, and end the process that outlives."""
        try:
            if not isinstance(error, SystemExit):
                self.module.fail_json(msg=f"internal error: {error!r}", exception=traceback.format_exc())
        except SystemExit:
            pass
        finally:
            sys.stdout.flush()
            self.result.with_suffix(".new").replace(self.result)
            self.end_the_unit()
            os._exit(0)

    def end_the_unit(self) -> None:
        """Have systemd forget the unit: in a container with cgroup v1 it is not notified that the cgroup is empty."""
        if self.unit:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
            systemctl("stop", "--no-block", self.unit)

    def tell(self, text: str) -> NoReturn:
        """Tell Ansible what the operation came to; the result stays until it is known to have arrived."""
        sys.stdout.write(text)
        sys.stdout.flush()
        raise SystemExit(0)


class Staging:
    """The staged files of one run, and the directories and accounts that were created for them."""

    def __init__(self, module: Module, cache: Path, processes: Path, owner_of: Callable[..., Tuple[int, int]]) -> None:
        self.module = module
        self.cache = cache
        self.processes = processes
        self.owner_of = owner_of
        self.staged: Dict[str, Path] = {}
        # Digests of the binaries that are on this host already and need not be sent.
        self.here: Set[str] = set()
        self.made: List[str] = []
        self.new_users: List[str] = []
        self.new_groups: List[str] = []
        self.notices: List[str] = []


class Bundle(Staging):
    """One run of the module."""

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

    def fail(self, message: str, **more: object) -> NoReturn:
        """End with ``message``; what was staged is removed, so every old file is intact."""
        for temporary in self.staged.values():
            remove(temporary)
        for directory in reversed(self.made):
            with contextlib.suppress(OSError):
                Path(directory).rmdir()
        if self.staged:
            remove_accounts(self.new_users, self.new_groups)
        self.module.fail_json(msg="\n".join([message, *self.notices]), **more)
        raise SystemExit(1)

    # -- present ------------------------------------------------------------------------------------------------

    def present(self) -> None:
        """Bring every file and unit to the wanted state."""
        written = Written(self.receipt.parent)
        self.must_be_decided(written)
        changed = [file for file in (as_edited(each, written) for each in self.files) if differs(file)]
        binaries = {file["sha256"] for file in changed if "content" not in file}
        self.here = {digest for digest in binaries if in_cache(digest)}
        missing = self.missing(binaries)
        names = [file["dest"] for file in changed]
        answer: Dict[str, Any] = {"changed_files": names, "missing": missing, "payload_bytes": 0}
        if self.module.diff:
            answer["diff"] = [diff(file) for file in changed]
        if self.module.check_mode:
            self.validate_content(changed)
            self.module.exit_json(changed=bool(changed) or units_differ(self.units, self.running), **answer)
        if missing:
            self.module.exit_json(changed=False, zstd=bool(scaler_zstd.library()), **answer)
        self.operation.outlive()
        if not changed:
            self.remove_archives()
        else:
            for directory in self.module.params["wipe"]:
                self.must_lead_somewhere(Path(directory))
            # Read the state now. Later the directories have files of the units.
            before = {} if self.receipt.exists() else self.state()
            self.make_users()
            answer["payload_bytes"] = self.stage(changed)
            self.validate(changed)
            self.make_empty_directories()
            self.keep_copies(changed, written)
            self.remember(changed, before)
            self.put(changed)
        written.record(self.files, names)
        restart = {unit for file in changed for unit in file["units"]}
        started = run_units(self.units, self.running, restart, names, self.fail)
        answer["notices"] = self.notices
        self.module.exit_json(changed=bool(changed or started), units=started, **{**answer, "missing": []})

    def archives(self) -> List[str]:
        """Return the archives on this host that may have binaries of this bundle."""
        sent = self.module.params["sent"]
        # One that was sent ahead is not flushed, so it counts only until the next boot.
        paths = [self.module.params["payload"], sent and os.path.join(sent, f"{read(BOOT_ID).strip()}.tar")]
        return [path for path in paths if path and os.path.exists(path)]

    def remove_archives(self) -> None:
        """Remove the archives, also one that has not arrived completely."""
        if self.module.params["payload"]:
            remove(Path(self.module.params["payload"]))
        if self.module.params["sent"]:
            shutil.rmtree(self.module.params["sent"], ignore_errors=True)

    def missing(self, digests: Iterable[str]) -> List[str]:
        """Return those of ``digests`` that the controller has to send."""
        if self.module.params["payload"]:
            return []
        return sorted(set(digests) - self.here - set(members_of(self.archives())))

    def must_be_decided(self, written: Written) -> None:
        """End with the files that were changed by hand, unless each one's ``edit`` is about its present content."""
        edits = [(file, written.edit_of(file)) for file in self.files]
        undecided = [edit for file, edit in edits if edit and edit["found"] != file.get("edit", {}).get("found")]
        if undecided:
            self.module.exit_json(changed=False, edits=undecided)

    def keep_copies(self, changed: List[Dict[str, Any]], written: Written) -> None:
        """Copy the files that were changed by hand, and name those that somebody else wrote before scaler came."""
        try:
            for file in changed:
                path = Path(file["dest"])
                if file.get("edit"):
                    self.notices += written.before_change(file, self.kept)
                elif written.is_foreign(file) and is_text(path):
                    self.notices.append(
                        f"{path} is replaced; the previous version is {self.kept / kept_name(str(path))}"
                    )
            # The receipt's time is all that is known about files of earlier versions, and it is about to change.
            written.store()
        except OSError as e:
            self.fail(f"cannot write to this host: {e.strerror} ({e.filename}); every old file is as it was")

    def state(self) -> Dict[str, Any]:
        """Return the state of the directories that the units, and the pods, will fill, and of the kernel."""
        by_units, by_pods = self.module.params["wipe"], self.module.params["filled_by_pods"]
        state = {**state_of([*by_units, *by_pods]), "wipe": by_units, "filled_by_pods": by_pods}
        if self.module.params["kernel"]:
            contents = [file.get("content", "") for file in self.files if file["dest"].startswith("/etc/sysctl")]
            state["kernel"] = record_kernel(base64.b64decode(each).decode(errors="replace") for each in contents)
        return state

    def make_users(self) -> None:
        """Make the system groups and users that files and units name."""
        for name in self.module.params["groups"]:
            try:
                grp.getgrnam(name)
            except KeyError:
                self.new_groups.append(name)
                done = run(["groupadd", "--system", name])
                if done.returncode != 0:
                    self.fail(f"group {name} cannot be created: {done.stderr.strip()}")
        for user in self.module.params["users"]:
            try:
                pwd.getpwnam(user["name"])
            except KeyError:
                line = f"u {user['name']} - - {user['home']}"
                self.new_users.append(user["name"])
                # From standard input, since systemd has --inline only from 238 on.
                done = run(["systemd-sysusers", "-"], stdin=f"{line}\n")
                if done.returncode != 0:
                    self.fail(f"user {user['name']} cannot be created: {done.stderr.strip()}")

    def stage(self, changed: List[Dict[str, Any]]) -> int:
        """Write every changed file beside its place, verified and flushed; return the archive's size in bytes."""
        try:
            for file in changed:
                if "link" in file:
                    self.link(file)
                elif "content" in file:
                    content = base64.b64decode(file["content"])
                    self.must_match(file, write_file(self.create(file), file["mode"], self.owner_of(file), [content]))
            return self.stage_binaries([file for file in changed if file["dest"] not in self.staged], {})
        except OSError as e:
            self.fail(f"cannot write to this host: {e.strerror} ({e.filename}); every old file is as it was")

    def stage_binaries(self, files: List[Dict[str, Any]], installed: Dict[str, Path]) -> int:
        """Stage ``files`` in parallel, out of the cache, the ``installed`` files or the archives; return their size."""
        try:
            members = members_of(self.archives())
            lacking = [file["dest"] for file in files if file["sha256"] not in {*self.here, *members}]
            if lacking:
                self.fail(f"the archive lacks {', '.join(lacking)}")
            threads, piece = (1, FLUSH_BYTES_BESIDE_ETCD) if runs_etcd(self.processes) else (THREADS, FLUSH_BYTES)

            def fill(file: Dict[str, Any]) -> str:
                digest = file["sha256"]
                here = digest in self.here
                blocks = blocks_of(installed.get(digest, self.cache / digest)) if here else unpacked(members[digest])
                return write_file(self.staged[file["dest"]], file["mode"], self.owner_of(file), blocks, piece)

            for file in files:
                self.create(file)
            # The largest first, so that all threads end at about the same time.
            files = sorted(files, key=lambda file: -members[file["sha256"]].size if file["sha256"] in members else 0)
            with ThreadPoolExecutor(threads) as pool:
                digests = list(pool.map(fill, files))
            for file, digest in zip(files, digests):
                self.must_match(file, digest)
            return sum(map(os.path.getsize, self.archives()))
        finally:
            self.remove_archives()

    def link(self, file: Dict[str, Any]) -> None:
        """Stage a symbolic link."""
        dest = Path(file["dest"])
        self.make_directories(dest.parent)
        self.staged[file["dest"]] = dest.with_name(f".{dest.name}.{os.getpid()}")
        self.staged[file["dest"]].symlink_to(file["link"])

    def create(self, file: Dict[str, Any]) -> Path:
        """Create the empty file in which ``file`` is staged."""
        dest = target_of(file)
        self.make_directories(dest.parent)
        descriptor, name = tempfile.mkstemp(dir=dest.parent, prefix=f".{dest.name}.")
        os.close(descriptor)
        self.staged[file["dest"]] = Path(name)
        return Path(name)

    def must_match(self, file: Dict[str, Any], digest: str) -> None:
        """End unless ``digest``, that of what was staged, is the expected one."""
        if digest != file["sha256"]:
            self.fail(f"{target_of(file)}: SHA-256 {digest} arrived, {file['sha256']} is expected; nothing was changed")

    def validate(self, changed: List[Dict[str, Any]]) -> None:
        """Let the program in a file's ``check`` look at what is staged; a refusal leaves the old file in place."""
        for file in changed:
            if file.get("check"):
                self.must_be_taken(file, self.staged[file["dest"]])

    def validate_content(self, changed: List[Dict[str, Any]]) -> None:
        """Validate in check mode: each program looks at a copy that is removed again."""
        for file in changed:
            if file.get("check") and "content" in file:
                dest = Path(file["dest"])
                beside = dest.parent if dest.parent.is_dir() else None
                with tempfile.NamedTemporaryFile(dir=beside, prefix=f".{dest.name}.") as copy:
                    copy.write(base64.b64decode(file["content"]))
                    copy.flush()
                    self.must_be_taken(file, Path(copy.name))

    def must_be_taken(self, file: Dict[str, Any], path: Path) -> None:
        """End where the program in the ``check`` of ``file`` refuses its content, which is at ``path``."""
        argv = [*file["check"], str(path)]
        done = run(argv, timeout=60)
        if done.returncode in {NOT_FOUND, TIMED_OUT}:
            self.fail(f"{file['dest']} cannot be checked, the old one stays: {done.stderr.strip()}")
        if done.returncode != 0:
            self.fail(f"{file['dest']} is refused by {argv[0]}, the old one stays: {done.stderr.strip()}")

    def make_empty_directories(self) -> None:
        """Create the directories that the units would make."""
        private = self.module.params["private_directories"]
        for directory in (*private, *self.module.params["directories"]):
            self.make_directories(Path(directory))
        # One that exists, such as the mount point of a disk, gets its mode back with the others in "wipe".
        for directory in {str(Path(each)) for each in private} & {*self.made, *self.module.params["wipe"]}:
            os.chmod(directory, 0o700)

    def make_directories(self, path: Path) -> None:
        """Make ``path`` and its parents, and name the new ones in the receipt."""
        for directory in reversed([p for p in (path, *path.parents) if not p.exists()]):
            self.must_lead_somewhere(directory)
            directory.mkdir(mode=0o755)
            self.made.append(str(directory))
            if str(directory) in self.module.params["owners"]:
                os.chown(str(directory), *self.owner_of(self.module.params["owners"][str(directory)]))

    def must_lead_somewhere(self, path: Path) -> None:
        """End where ``path`` is a link to nothing."""
        if path.is_symlink() and not path.exists():
            self.fail(
                f"{path} is a link to {os.readlink(path)}, which does not exist; every old file is as it was. "
                "Mount its disk, or create that directory"
            )

    def remember(self, changed: List[Dict[str, Any]], before: Dict[str, Any]) -> None:
        """Write the receipt before anything is replaced: what was there, and whose bundle this is."""
        receipt = read_receipt(self.receipt) or {"files": {}, "units": [], "directories": [], "before": before}
        receipt["directories"] += self.made
        receipt["users"] = [*receipt.get("users", ()), *self.new_users]
        if self.new_groups:
            receipt["groups"] = [*receipt.get("groups", ()), *self.new_groups]
        record_files(receipt, changed, self.kept)
        record_units(receipt, self.units)
        # A run by hand has no claim. Then the claim of an unfinished scaler run stays.
        receipt["claim"] = self.module.params["claim"] or receipt.get("claim", {})
        write_receipt(self.receipt, receipt)

    def put(self, changed: List[Dict[str, Any]]) -> None:
        """Rename all staged files into place and make that last."""
        for file in changed:
            remove_manifest_link(Path(file["dest"]))
            self.staged.pop(file["dest"]).replace(target_of(file))
        for directory in {target_of(file).parent for file in changed}:
            descriptor = os.open(directory, os.O_RDONLY)
            os.fsync(descriptor)
            os.close(descriptor)

    # -- cached -------------------------------------------------------------------------------------------------

    def cached(self) -> None:
        """Keep every binary of the bundle in the host's cache, and nothing that no bundle has any more."""
        wanted = {file["sha256"]: Path(file["dest"]) for file in self.files if "content" not in file}
        lacking = [digest for digest in wanted if not in_cache(digest)]
        old = sorted(path for path in CACHE.iterdir() if path.name not in wanted) if CACHE.is_dir() else []
        # Files that a worker already has in place need not be sent for the cache.
        self.here = {digest for digest in lacking if digest_of(wanted[digest]) == digest}
        missing = self.missing(lacking)
        changed = bool(lacking or old)
        names = [str(wanted[digest]) for digest in lacking] + [str(path) for path in old]
        answer: Dict[str, Any] = {"changed_files": names, "missing": missing, "payload_bytes": 0}
        if self.module.check_mode:
            self.module.exit_json(changed=changed, **answer)
        if missing or not changed:
            self.module.exit_json(changed=False, zstd=bool(scaler_zstd.library()), **answer)
        self.operation.outlive()
        answer["payload_bytes"] = self.fill({digest: wanted[digest] for digest in lacking})
        for path in old:
            path.unlink()
        self.module.exit_json(changed=True, **answer)

    def fill(self, lacking: Dict[str, Path]) -> int:
        """Put each of ``lacking`` into the cache, whole or not at all; return the archive's size in bytes."""
        common = {"mode": "0644", "owner": "root", "group": "root"}
        entries = [{"dest": str(CACHE / digest), "sha256": digest, **common} for digest in lacking]
        try:
            size = self.stage_binaries(entries, lacking)
            self.put(entries)
        except OSError as e:
            self.fail(f"cannot write to this host: {e.strerror} ({e.filename}); the cache is as it was")
        return size

    # -- absent -------------------------------------------------------------------------------------------------

    def absent(self) -> None:
        """Stop the units, end the pods, put back what the receipt names, wipe the directories given."""
        receipt = read_receipt(self.receipt)
        if receipt is None:
            self.module.exit_json(changed=False, changed_files=[])
            return
        must_be_ours(self.module, receipt.get("claim", {}))
        files: Dict[str, Optional[str]] = receipt["files"]
        if self.module.check_mode:
            self.module.exit_json(changed=True, changed_files=sorted(files))
        self.operation.outlive()
        written = Written(self.receipt.parent)
        notices = written.before_removal(sorted(files))
        units = [unit["name"] for unit in receipt["units"]]
        beside = [os.path.dirname(name) for name in files if name.endswith(("/ctr", "/docker"))]
        os.environ["PATH"] = os.pathsep.join([*beside, os.environ.get("PATH", os.defpath)])
        containers = stop(receipt["units"], pods=self.module.params["pods"])
        for command in self.module.params["before"]:
            # Continue after an error: the next preflight finds what a command has left.
            run([sys.executable if word == PYTHON else word for word in command], timeout=60)
        if self.module.params["pods"]:
            end_pods()
            for why in remove_chains(containers):
                self.module.warn(f"rules of Kubernetes are left in the packet filter: {why}")
            remove_networks(self.module.params["networks"])
        stays = remove_docker_bridge(files)
        remove(KNOWN)
        before = receipt.get("before", {"paths": {}, "mounts": []})
        stays += restore_kernel(before.get("kernel")) if self.module.params["kernel"] else []
        # Receipts of older versions do not have the state of these.
        known = [each for each in self.module.params["filled_by_pods"] if each in before.get("filled_by_pods", ())]
        for directory in dict.fromkeys((*self.module.params["wipe"], *before.get("wipe", ()), *known)):
            if directory not in self.module.params["keep"]:
                self.wipe(directory, before)
        restore_owners(before["paths"])
        put_back(files, self.kept, receipt["directories"])
        systemctl("daemon-reload")
        systemctl("reset-failed", *units)
        for unit in receipt["units"]:
            if unit["active"]:
                systemctl("start", unit["name"])
        remove_accounts(receipt.get("users", []), receipt.get("groups", []))
        self.receipt.unlink()
        written.forget(sorted(files))
        with contextlib.suppress(OSError):
            # Another bundle's receipt may be in it.
            self.receipt.parent.rmdir()
        self.module.exit_json(changed=True, changed_files=sorted(files), units=units, notices=notices, stays=stays)

    def wipe(self, directory: str, before: Dict[str, Any]) -> None:
        """Reset ``directory`` to its state ``before``; end where something cannot be unmounted there."""
        mounted = wipe(Path(directory), before["paths"], before["mounts"])
        if mounted:
            why = (
                f"{', '.join(mounted)} cannot be unmounted; {directory} was not emptied, since that would empty it too"
            )
            self.module.fail_json(msg=why)


def differs(file: Dict[str, Any]) -> bool:
    """Tell whether ``file`` is not what it should be: content, mode or owner."""
    path = Path(file["dest"])
    if file.get("keep") and path.exists():
        return False
    if "link" in file:
        return not path.is_symlink() or os.readlink(path) != file["link"]
    if digest_of(path) != file["sha256"]:
        return True
    found = path.stat()
    try:
        owner, group = owner_of(file)
    except KeyError:  # a user that is made with the files
        return True
    return found.st_mode & 0o7777 != int(file["mode"], 8) or (found.st_uid, found.st_gid) != (owner, group)


def diff(file: Dict[str, Any]) -> Dict[str, str]:
    """Return the difference for --diff; of a secret and of a binary only that there is one."""
    dest = file["dest"]
    if "link" in file:
        return {"prepared": f"{dest}: will become a link to {file['link']}\n"}
    if not is_plain(file):
        return {"prepared": f"{dest}: will become {file['sha256'][:16]}... (content not shown)\n"}
    before = Path(dest).read_text(encoding="utf-8", errors="replace") if Path(dest).exists() else ""
    after = base64.b64decode(file["content"]).decode(errors="replace")
    return {"before_header": dest, "after_header": dest, "before": before, "after": after}


def read_receipt(path: Path) -> Optional[Dict[str, Any]]:
    """Return what an earlier run left, None where there was none."""
    try:
        receipt: Dict[str, Any] = json.loads(path.read_text())
    except (FileNotFoundError, ValueError):
        return None
    return receipt


def units_differ(units: List[Dict[str, Any]], running: List[Dict[str, Any]]) -> bool:
    """Tell, for check mode, whether a unit would be started or enabled."""
    now = states(units)
    started = any(not now[u["name"]][0] for u in running if u.get("state", "started") == "started")
    return started or any(not now[u["name"]][1] for u in running if u.get("enabled", True))


def run_units(
    units: List[Dict[str, Any]],
    running: List[Dict[str, Any]],
    restart: Set[str],
    changed: List[str],
    fail: Callable[..., NoReturn],
) -> List[str]:
    """Reload systemd if need be, then enable and start (or restart) the units in order; return those acted on."""
    if any("/systemd/" in name for name in changed):
        systemctl("daemon-reload")
    acted = []
    now = states(units)
    names = [unit["name"] for unit in running if unit.get("enabled", True)]
    if not all(now[name][1] for name in names):
        done = systemctl("enable", "--no-reload", *names)
        if done.returncode != 0:
            fail(f"units cannot be enabled: {done.stderr.strip()}")
        acted += names
    for unit in running:
        name = unit["name"]
        active = now[name][0]
        if unit.get("state", "started") == "placed" or (active and name not in restart):
            continue
        # Only a restart applies a changed unit file. A unit that is still starting is not interrupted.
        reload = unit.get("reload") and f"/etc/systemd/system/{name}" not in changed
        verb = "start" if name not in restart else "reload" if active and reload else "restart"
        acted.append(name)
        why = act(verb, name, float(unit.get("start_seconds", 0)))
        if why and not unit.get("may_fail"):
            fail(f"{name} does not start: {why}", log=log_of(name))
    return acted


def stop(units: List[Dict[str, Any]], *, pods: bool) -> Set[str]:
    """Stop the units, the last one first, and the pods' containers once no kubelet starts them; return those."""
    names = [unit["name"] for unit in reversed(units)]
    containers = set()
    if not names:
        return containers
    if pods:
        # Docker may require flanneld, and would stop with it.
        runtime = [name for name in names if name.startswith(("containerd", "docker", "flannel"))]
        systemctl("stop", *[name for name in names if name not in runtime])
        containers = remove_containers()
        if any(name.startswith("docker") for name in runtime):
            containers |= remove_docker_containers()
    systemctl("stop", *names)
    systemctl("disable", "--no-reload", *[unit["name"] for unit in units if not unit["enabled"]])
    return containers


def must_be_ours(module: Module, claim: Dict[str, Any]) -> None:
    """End where the host is another's than is said."""
    said = module.params["claim"]
    other = [key for key in ("cluster", "node") if said.get(key) and claim.get(key, said[key]) != said[key]]
    if other:
        whose = f"node {claim.get('node')} of cluster {claim.get('cluster')}"
        module.fail_json(msg=f"this host is {whose}; nothing was changed")


def record_files(receipt: Dict[str, Any], changed: List[Dict[str, Any]], kept: Path) -> None:
    """Add new files to ``receipt``, and copy the files that they replace into the directory ``kept``."""
    for file in changed:
        dest = Path(file["dest"])
        if file["dest"] in receipt["files"]:
            continue
        name = None
        if os.path.lexists(dest):
            name = kept_name(file["dest"])
            kept.mkdir(parents=True, exist_ok=True, mode=0o700)
            copy(dest, kept / name)
        receipt["files"][file["dest"]] = name


def record_units(receipt: Dict[str, Any], units: List[Dict[str, Any]]) -> None:
    """Add new units to ``receipt``, each with its current state."""
    known = [unit["name"] for unit in receipt["units"]]
    now = states(units)
    for unit in units:
        if unit["name"] not in known:
            active, enabled = now[unit["name"]]
            receipt["units"].append({"name": unit["name"], "enabled": enabled, "active": active})


def write_receipt(path: Path, receipt: Dict[str, Any]) -> None:
    """Replace the receipt at ``path`` atomically."""
    path.parent.mkdir(parents=True, exist_ok=True)
    temporary = path.with_suffix(".new")
    with temporary.open("w") as out:
        json.dump(receipt, out, indent=1)
        out.flush()
        os.fsync(out.fileno())
    temporary.replace(path)


def remove_docker_bridge(files: Dict[str, Optional[str]]) -> List[str]:
    """Remove docker0 if Docker came with the receipt's ``files``; return what stays of that Docker."""
    if not any(name.endswith("/dockerd") and not kept for name, kept in files.items()):
        return []
    run(["ip", "link", "delete", "docker0"])
    return ["Docker's rules in iptables, until you reboot it"]


def kept_name(dest: str) -> str:
    """Return the name under which the file that was at ``dest`` before the bundle is kept."""
    return hashlib.sha256(dest.encode()).hexdigest()


def remove_accounts(users: List[str], groups: List[str]) -> None:
    """Remove the system users and groups that were made for the bundle."""
    for name in users:
        run(["userdel", name])
    for name in groups:
        run(["groupdel", name])


def write_file(path: Path, mode: str, owner: Tuple[int, int], blocks: Iterable[bytes], piece: int = FLUSH_BYTES) -> str:
    """Write and flush ``blocks`` to ``path``, with ``mode`` and ``owner``; return their SHA-256."""
    found, flushed = hashlib.sha256(), 0
    with open(os.open(path, os.O_WRONLY | os.O_NOFOLLOW), "wb") as out:
        for block in blocks:
            found.update(block)
            for start in range(0, len(block), piece):
                out.write(block[start : start + piece])
                if out.tell() - flushed >= piece:
                    flushed = out.tell()
                    os.fdatasync(out.fileno())
        os.fchmod(out.fileno(), int(mode, 8))
        os.fchown(out.fileno(), *owner)
        out.flush()
        os.fsync(out.fileno())
    return found.hexdigest()


def blocks_of(path: Path) -> Iterator[bytes]:
    """Yield the blocks of a file."""
    with path.open("rb") as source:
        yield from iter(lambda: source.read(BLOCK), b"")


class Member(NamedTuple):
    """Where a compressed file is in an archive."""

    archive: str
    offset: int
    size: int
    zstd: bool


def members_of(archives: List[str]) -> Dict[str, Member]:
    """Return the files in ``archives`` that this host can unpack, by digest; an archive that is cut off has none."""
    found = []
    for path in reversed(archives):
        with contextlib.suppress(tarfile.TarError), tarfile.open(path, mode="r:") as archive:
            found += [(path, each) for each in archive]
    return {
        each.name.partition(".")[0]: Member(path, each.offset_data, each.size, each.name.endswith(".zst"))
        for path, each in found
        if not each.name.endswith(".zst") or scaler_zstd.library()
    }


def unpacked(member: Member) -> Iterator[bytes]:
    """Yield the content of ``member``; where it is damaged, what comes before."""
    with open(member.archive, "rb") as source, contextlib.suppress(zlib.error):
        source.seek(member.offset)
        if member.zstd:
            yield from scaler_zstd.decompress(source, member.size)
            return
        inflater = zlib.decompressobj(16 + zlib.MAX_WBITS)
        for at in range(0, member.size, PACKED_BLOCK):
            yield inflater.decompress(source.read(min(PACKED_BLOCK, member.size - at)))
        yield inflater.flush()


def remove_manifest_link(unit: Path) -> None:
    """Delete the hard link that a unit of an earlier release makes to itself: the new unit would leave it behind."""
    link = Path("/etc/kubernetes/manifests", unit.stem + ".manifest")
    with contextlib.suppress(OSError):
        if unit.suffix == ".service" and link.samefile(unit):
            link.unlink()


def put_back(files: Dict[str, Optional[str]], kept: Path, directories: List[str]) -> None:
    """Give each file its former content out of ``kept``, or remove it; then the directories made for them."""
    for name, before in files.items():
        path = Path(name)
        if before is None:
            remove(path)
        elif os.path.lexists(kept / before):
            path.parent.mkdir(parents=True, exist_ok=True)
            copy(kept / before, path)
    shutil.rmtree(kept, ignore_errors=True)
    for directory in reversed(directories):
        # Another program may have put files there since. Then the directory stays.
        with contextlib.suppress(OSError):
            Path(directory).rmdir()


def copy(source: Path, target: Path) -> None:
    """Make ``target`` what ``source`` is: the same link, or a file with its content, owner, mode and times."""
    if source.is_symlink():
        remove(target)
        target.symlink_to(os.readlink(source))
        return
    descriptor, name = tempfile.mkstemp(dir=target.parent, prefix=f".{target.name[:200]}.")
    os.close(descriptor)
    shutil.copyfile(source, name)
    found = source.stat()
    os.chown(name, found.st_uid, found.st_gid)
    shutil.copystat(source, name)
    os.replace(name, target)


def state_of(directories: List[str]) -> Dict[str, Any]:
    """Return mode and owner of each path in ``directories``, and what is mounted below them."""
    tops = [Path(directory).resolve() for directory in directories if Path(directory).is_dir()]
    paths = {}
    for top in tops:
        below = [os.path.join(place, name) for place, names, files in os.walk(top) for name in (*names, *files)]
        for path in (str(top), *below):
            found = os.lstat(path)
            paths[path] = [found.st_mode, found.st_uid, found.st_gid]
    return {"paths": paths, "mounts": [mount for top in tops for mount in mounts_below(top)]}


def restore_owners(paths: Dict[str, List[int]]) -> None:
    """Give each of ``paths`` its former mode and owner: a unit may have changed them, for a user that is removed."""
    for name, (mode, uid, gid) in paths.items():
        with contextlib.suppress(OSError):
            found = os.lstat(name)
            if [found.st_mode, found.st_uid, found.st_gid] != [mode, uid, gid]:
                os.chown(name, uid, gid, follow_symlinks=False)
                if not stat.S_ISLNK(mode):
                    os.chmod(name, stat.S_IMODE(mode))


def wipe(given: Path, paths: Collection[str] = (), mounts: Collection[str] = ()) -> List[str]:
    """Unmount and remove what is in the directory ``given``, and the directory itself; ``paths`` and ``mounts`` stay.

    Return what cannot be unmounted: then nothing was removed. A link is followed once, at the top, and stays with its
    target, as a mount point does. No other file system is entered, so that nothing is ever removed through a mount.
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


def empty(path: Path, device: int, paths: Collection[str] = ()) -> None:
    """Remove what is in ``path`` on the file system ``device``, and nothing of another one; ``paths`` stay."""
    with contextlib.suppress(OSError):
        for entry in os.scandir(path):
            with contextlib.suppress(OSError):
                own = entry.stat(follow_symlinks=False).st_dev
                if not entry.is_dir(follow_symlinks=False):
                    if entry.path not in paths:
                        os.unlink(entry.path)
                elif entry.path in paths:
                    empty(Path(entry.path), own, paths)
                elif own == device:
                    empty(Path(entry.path), device)
                    os.rmdir(entry.path)


def log_of(unit: str) -> str:
    """Return the end of the unit's log."""
    return run(["journalctl", "-u", unit, "-n", "300", "--no-pager", "-o", "cat"]).stdout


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
        {"present": bundle.present, "absent": bundle.absent, "cached": bundle.cached}[module.params["state"]]()
    except BaseException as e:
        if operation.detached:
            operation.end(e)
        raise
