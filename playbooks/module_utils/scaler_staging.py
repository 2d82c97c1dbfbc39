"""Write files beside their destinations, verify them all, and only then rename them into place."""

import base64
import contextlib
import grp
import os
import pwd
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Callable, Dict, Iterable, List, NoReturn, Set, Tuple

from scaler_archives import Member, members_of, unpack
from scaler_files import target_of
from scaler_module import Module

from scaler.host import disk
from scaler.host.change.files import (
    FLUSH_BYTES,
    FLUSH_BYTES_BESIDE_ETCD,
    StagedFile,
    blocks_of,
    remove,
    write_record,
)
from scaler.host.programs import NOT_FOUND, TIMED_OUT, run, runs_etcd

# Unpacking, SHA-256 and writes run without Python's lock. Beside an etcd member there is only one thread.
THREADS = 4


class Staging:
    """The staged files of one run, and the directories and accounts that were created for them."""

    def __init__(self, module: Module, cache: Path, processes: Path, owner_of: Callable[..., Tuple[int, int]]) -> None:
        self.module = module
        self.cache = cache
        self.processes = processes
        self.owner_of = owner_of
        self.intent = Path(module.params["receipt"]).with_suffix(".staging")
        self.staged: Dict[str, StagedFile] = {}
        # Digests of the binaries that are on this host already and need not be sent.
        self.local_digests: Set[str] = set()
        self.new_directories: List[str] = []
        self.new_users: List[str] = []
        self.new_groups: List[str] = []
        self.notices: List[str] = []
        self.faults: List[str] = []

    def fail(self, message: str, **more: object) -> NoReturn:
        """Remove the staged files with their new directories and accounts, and fail with ``message``."""
        for staged in self.staged.values():
            staged.discard()
        if not self.module.check_mode and self.intent.exists():
            remove(self.intent)
        for directory in reversed(self.new_directories):
            with contextlib.suppress(OSError):
                Path(directory).rmdir()
        if self.staged:
            remove_accounts(self.new_users, self.new_groups)
        self.module.fail_json(msg="\n".join([message, *self.notices, *self.faults]), **more)
        raise SystemExit(1)

    def members(self) -> Dict[str, Member]:
        """Return the binaries that have arrived on this host, by digest."""
        sent = self.module.params["sent"]
        # Files that were sent ahead are not flushed, so they count only until the next boot.
        return members_of(self.module.params["payload"], sent and os.path.join(sent, disk.boot_id()))

    def remove_archives(self) -> None:
        """Remove the archive, and all that was sent ahead."""
        if self.module.params["payload"]:
            remove(Path(self.module.params["payload"]))
        if self.module.params["sent"]:
            shutil.rmtree(self.module.params["sent"], ignore_errors=True)

    def missing_digests(self, digests: Iterable[str]) -> List[str]:
        """Return the ``digests`` of the binaries that the controller has to send."""
        if self.module.params["payload"]:
            return []
        return sorted(set(digests) - self.local_digests - set(self.members()))

    def record_intent(self, changed: List[Dict[str, Any]]) -> None:
        """Record what is about to be created: after a power cut, the receipt may not have it yet."""
        params = self.module.params
        targets = [target_of(file) for file in changed]
        directories = {Path(name) for name in (*params["directories"], *params["private_directories"])}
        for path in (self.intent, *targets, *directories):
            directories.update(path.parents)
        intent = {
            "version": 1,
            "targets": [str(target) for target in targets],
            "digests": {
                file["dest"]: file["sha256"] for file in changed if "link" not in file and not file.get("edit")
            },
            "directories": [str(directory) for directory in directories if not os.path.lexists(directory)],
            "users": [user["name"] for user in params["users"] if not _exists(pwd.getpwnam, user["name"])],
            "groups": [name for name in params["groups"] if not _exists(grp.getgrnam, name)],
        }
        try:
            self.make_directories(self.intent.parent)
            write_record(str(self.intent), intent)
        except OSError as e:
            self.fail(f"cannot write to this host: {e.strerror} ({e.filename}); every old file is as it was")

    def create_accounts(self) -> None:
        """Create the missing system groups and users."""
        for name in self.module.params["groups"]:
            if not _exists(grp.getgrnam, name):
                self.new_groups.append(name)
                done = run(["groupadd", "--system", name])
                if done.returncode != 0:
                    self.fail(f"group {name} cannot be created: {done.stderr.strip()}")
        for user in self.module.params["users"]:
            if not _exists(pwd.getpwnam, user["name"]):
                line = f"u {user['name']} - - {user['home']}"
                self.new_users.append(user["name"])
                # From standard input, since systemd has --inline only from 238 on.
                done = run(["systemd-sysusers", "-"], stdin=f"{line}\n")
                if done.returncode != 0:
                    self.fail(f"user {user['name']} cannot be created: {done.stderr.strip()}")
        if self.new_users or self.new_groups:
            _flush_accounts()

    def directories_of_accounts(self) -> List[str]:
        """Return the existing directories that are to belong to another account than root, such as mount points."""
        owners = self.module.params["owners"]
        return [
            path for path, each in owners.items() if os.path.isdir(path) and {each["owner"], each["group"]} != {"root"}
        ]

    def missing_memberships(self) -> List[Tuple[str, str]]:
        """Return each user with a group that it has yet to join."""
        missing = []
        for user in self.module.params["users"]:
            for group in user.get("groups", ()):
                present = os.getgrouplist(user["name"], pwd.getpwnam(user["name"]).pw_gid)
                if grp.getgrnam(group).gr_gid not in present:
                    missing.append((user["name"], group))
        return missing

    def grant_access(self, directories: List[str]) -> None:
        """Hand over existing ``directories``, and add users to their groups; the receipt must have both."""
        for directory in directories:
            self.set_owner(directory)
        for user, group in self.missing_memberships():
            done = run(["gpasswd", "--add", user, group])
            if done.returncode != 0:
                self.fail(f"user {user} cannot join the group {group}: {done.stderr.strip()}")
            _flush_accounts()

    def stage(self, changed: List[Dict[str, Any]], installed: Dict[str, Path]) -> int:
        """Write every changed file beside its place, verified and flushed; return the archive's size in bytes."""
        try:
            for file in changed:
                if "link" in file:
                    self.create_staged_file(file).make_symlink(file["link"])
                elif "content" in file:
                    content = base64.b64decode(file["content"])
                    self.create_staged_file(file)
                    self.check_digest(file, self.fill_staged_file(file, [content]))
            return self.stage_binaries([file for file in changed if file["dest"] not in self.staged], installed)
        except OSError as e:
            self.fail(f"cannot write to this host: {e.strerror} ({e.filename}); every old file is as it was")

    def stage_binaries(self, files: List[Dict[str, Any]], installed: Dict[str, Path]) -> int:
        """Stage ``files`` in parallel from the cache, ``installed`` files or sent ones; return the archive's size."""
        try:
            members = self.members()
            lacking = [file["dest"] for file in files if file["sha256"] not in {*self.local_digests, *members}]
            if lacking:
                self.fail(f"the archive lacks {', '.join(lacking)}")
            threads, piece = (1, FLUSH_BYTES_BESIDE_ETCD) if runs_etcd(str(self.processes)) else (THREADS, FLUSH_BYTES)

            def fill(file: Dict[str, Any]) -> str:
                digest = file["sha256"]
                if digest in self.local_digests:
                    blocks = blocks_of(str(installed.get(digest, self.cache / digest)))
                else:
                    blocks = unpack(members[digest])
                return self.fill_staged_file(file, blocks, piece)

            for file in files:
                self.create_staged_file(file)
            # The largest first, so that all threads end at about the same time.
            files = sorted(files, key=lambda file: -members[file["sha256"]].size if file["sha256"] in members else 0)
            with ThreadPoolExecutor(threads) as pool:
                digests = list(pool.map(fill, files))
            for file, digest in zip(files, digests):
                self.check_digest(file, digest)
            return os.path.getsize(self.module.params["payload"]) if self.module.params["payload"] else 0
        finally:
            self.remove_archives()

    def create_staged_file(self, file: Dict[str, Any]) -> StagedFile:
        """Create the empty file in which ``file`` is staged."""
        dest = target_of(file)
        self.make_directories(dest.parent)
        self.staged[file["dest"]] = StagedFile(str(dest))
        return self.staged[file["dest"]]

    def fill_staged_file(self, file: Dict[str, Any], blocks: Iterable[bytes], piece: int = FLUSH_BYTES) -> str:
        """Write ``blocks`` with the mode and the owner of ``file``; return their SHA-256."""
        return self.staged[file["dest"]].fill(blocks, mode=int(file["mode"], 8), owner=self.owner_of(file), piece=piece)

    def check_digest(self, file: Dict[str, Any], digest: str) -> None:
        """Fail unless the ``digest`` of the staged file is the expected SHA-256."""
        if digest != file["sha256"]:
            self.fail(f"{target_of(file)}: SHA-256 {digest} arrived, {file['sha256']} is expected; nothing was changed")

    def validate(self, changed: List[Dict[str, Any]]) -> None:
        """Run each file's ``check`` command on the staged file."""
        for file in changed:
            if file.get("check"):
                self.run_check(file, Path(self.staged[file["dest"]].temporary))

    def validate_in_check_mode(self, changed: List[Dict[str, Any]]) -> None:
        """Run each file's ``check`` command on a temporary copy of the new content."""
        for file in changed:
            if file.get("check") and "content" in file:
                dest = Path(file["dest"])
                beside = dest.parent if dest.parent.is_dir() else None
                with tempfile.NamedTemporaryFile(dir=beside, prefix=f".{dest.name}.") as copy:
                    copy.write(base64.b64decode(file["content"]))
                    copy.flush()
                    self.run_check(file, Path(copy.name))

    def run_check(self, file: Dict[str, Any], path: Path) -> None:
        """Fail if the ``check`` command of ``file`` rejects the content at ``path``."""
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
        # An existing directory, such as a mount point, is changed only if "wipe" restores its mode later.
        for directory in {str(Path(each)) for each in private} & {*self.new_directories, *self.module.params["wipe"]}:
            os.chmod(directory, 0o700)
            disk.flush(directory)

    def make_directories(self, path: Path) -> None:
        """Create ``path`` and its parents, and record the new directories for the receipt."""
        for directory in reversed([p for p in (path, *path.parents) if not p.exists()]):
            self.refuse_dangling_link(directory)
            disk.make_directories(directory, 0o755)
            self.new_directories.append(str(directory))
            if str(directory) in self.module.params["owners"]:
                self.set_owner(str(directory))

    def set_owner(self, directory: str) -> None:
        """Give ``directory`` the owner, and the mode if any, that it has in ``owners``."""
        wanted = self.module.params["owners"][directory]
        os.chown(directory, *self.owner_of(wanted))
        if directory in map(os.path.normpath, self.module.params["private_directories"]):
            os.chmod(directory, 0o700)
        elif "mode" in wanted:
            os.chmod(directory, int(wanted["mode"], 8))
        disk.flush(directory)

    def refuse_dangling_link(self, path: Path) -> None:
        """Fail if ``path`` is a dangling symlink."""
        if path.is_symlink() and not path.exists():
            self.fail(
                f"{path} is a link to {os.readlink(path)}, which does not exist; every old file is as it was. "
                "Mount its disk, or create that directory"
            )

    def rename_into_place(self, changed: List[Dict[str, Any]]) -> None:
        """Rename all staged files into place, and flush their directories."""
        for file in changed:
            self.staged.pop(file["dest"]).rename()
        for directory in {target_of(file).parent for file in changed}:
            disk.flush(directory)


def _flush_accounts() -> None:
    for path in ("/etc/passwd", "/etc/shadow", "/etc/group", "/etc/gshadow", "/etc"):
        disk.flush(path)


def _exists(look_up: Callable[[str], object], account: str) -> bool:
    try:
        look_up(account)
    except KeyError:
        return False
    return True


def remove_accounts(users: List[str], groups: List[str]) -> None:
    """Remove the system users and groups that were made for the bundle."""
    for name in users:
        run(["userdel", name])
    for name in groups:
        run(["groupdel", name])
