"""Read the history of single files with git, and commit them; all other changes stay as they are."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.process import NotStartedError, ProcessError, run
from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from scaler.clients.local.process import Completed

# Hooks and a signing key may take their time.
_SECONDS = 120
_READ_SECONDS = 10
_UNFINISHED = ("MERGE_HEAD", "CHERRY_PICK_HEAD", "REVERT_HEAD", "rebase-merge", "rebase-apply")


def is_in_work_tree(path: Path) -> bool:
    """Return whether a repository contains ``path``, which need not exist."""
    path = path.resolve()
    return any((folder / ".git").exists() for folder in (path, *path.parents))


class WorkTree:
    """The work tree that has ``file``; raises InputError if git cannot commit the file there."""

    def __init__(self, file: Path) -> None:
        self.root = file if file.is_dir() else file.parent
        try:
            found = self._git("rev-parse", "--show-toplevel", "--absolute-git-dir", check=False)
        except NotStartedError as e:
            raise InputError("--commit: git cannot be run on this machine", hint="install git") from e
        if found.status:
            why = found.err.strip().partition("\n")[0].removeprefix("fatal: ")
            raise InputError(f"--commit: {file}: {why}", hint="use a git checkout, or leave --commit out")
        self.root, directory = map(Path, found.out.removesuffix("\n").split("\n", 1))
        if any((directory / name).exists() for name in _UNFINISHED):
            raise InputError(f"--commit: {self.root} is in a merge or a rebase", hint="finish or abort that first")
        if not self.tracked([file]):
            raise InputError(f"--commit: git does not track {file}", hint="add and commit it, or leave --commit out")

    @property
    def repository(self) -> Path:
        """The directory to which a commit writes."""
        return (self.root / self._git("rev-parse", "--git-common-dir").out.removesuffix("\n")).resolve()

    def tracked(self, files: Iterable[Path]) -> list[Path]:
        """Return those of ``files`` that git tracks here."""
        inside = (file for file in files if file.is_relative_to(self.root))
        return [file for file in inside if self._git("ls-files", "--", str(file)).out]

    def changed(self, files: Iterable[Path]) -> list[Path]:
        """Return those of ``files`` that differ from the last commit."""
        return [file for file in files if self._git("status", "--porcelain", "-uno", "--", str(file)).out]

    def changed_or_new(self, files: Iterable[Path]) -> list[Path]:
        """Return those of ``files`` in this work tree that are changed or untracked; ignored files do not count."""
        inside = (file for file in files if file.is_relative_to(self.root))
        return [file for file in inside if self._git("status", "--porcelain", "-uall", "--", str(file)).out]

    def track(self, files: Iterable[Path]) -> None:
        """Let git track ``files``, so that they can be committed."""
        for file in files:
            self._git("add", "--intent-to-add", "--", str(file))

    def commit(self, files: Sequence[Path], message: str, *, fallback_email: str) -> str:
        """Commit ``files``, as scaler if git has no identity; return the commit's ID. Raises ProcessError."""
        known = all(not self._git("var", f"GIT_{who}_IDENT", check=False).status for who in ("AUTHOR", "COMMITTER"))
        identity = () if known else ("-c", "user.name=scaler", "-c", f"user.email={fallback_email}")
        self._git(*identity, "commit", "--quiet", "--only", "--file=-", "--", *map(str, files), stdin=message)
        return self._git("rev-parse", "HEAD").out.strip()

    def _git(self, *argv: str, check: bool = True, stdin: str = "") -> Completed:
        # Hooks would inherit GIT_LITERAL_PATHSPECS, so each path is marked by itself.
        end = argv.index("--") + 1 if "--" in argv else len(argv)
        words = (*argv[:end], *(f":(literal){path}" for path in argv[end:]))
        return run(["git", *words], cwd=self.root, check=check, stdin=stdin, timeout=_SECONDS)


class GitCommit(NamedTuple):
    """A commit; a rebase changes the time at which it was ``committed``, but not when it was ``authored``."""

    id: str
    authored: datetime
    committed: datetime


class FileHistory:
    """The history of ``file``. Without git or a repository, it is empty; no method raises an error.

    git answers each question once, so a later commit needs a new object.
    """

    def __init__(self, file: Path) -> None:
        file = file.resolve()
        self._directory = file if file.is_dir() else file.parent
        self._name = "." if file.is_dir() else file.name
        self._has_repository = is_in_work_tree(file)
        self._read = cache(self._run)

    def contains(self, commit: str) -> bool:
        """Return whether ``commit`` is checked out, or is an ancestor of the one that is."""
        if not commit:
            return False
        if self._read("merge-base", "--is-ancestor", commit, "HEAD") is not None:
            return True
        # The oldest commits of a shallow clone still name their parents.
        oldest = self._read("rev-list", "--max-parents=0", "--format=raw", "HEAD") if self.is_shallow() else None
        return f"\nparent {commit}\n" in (oldest or "")

    def is_shallow(self) -> bool:
        """Return whether the clone lacks older commits."""
        return self._read("rev-parse", "--is-shallow-repository") == "true\n"

    def may_be_tracked(self) -> bool:
        """Return whether git tracks the file, or cannot read the repository around it."""
        return self._has_repository and self._read("ls-files", "--", self._name) != ""

    def last_change(self, paths: Collection[Path]) -> GitCommit | None:
        """Return the last commit that has changed one of ``paths``."""
        return next(iter(self._log("-1", "HEAD", "--", *self._inside(paths))), None)

    def changes(self, paths: Collection[Path], *, after: str = "") -> list[GitCommit]:
        """Return the commits that have changed ``paths``, oldest first; none that the commit ``after`` contains."""
        revisions = ("HEAD", "--not", after) if after else ("HEAD",)
        return self._log("--full-history", "--reverse", "--ignore-missing", *revisions, "--", *self._inside(paths))

    def tracked_files(self) -> set[Path]:
        """Return all files that the repository tracks."""
        return self._list_files("ls-files", "-z") or set()

    def files_with(self, pattern: str, *, is_staged: bool) -> set[Path]:
        """Return the text files here with a line that matches: in the index, or else among those that git would add."""
        source = "--cached" if is_staged else "--untracked"
        path = self._directory / self._name
        return self._list_files("grep", source, "-lzIE", "-e", pattern, "--", str(path)) or set()

    def files_changed_since(self, commit: str) -> set[Path] | None:
        """Return the repository's files that differ between ``commit`` and the disk; None if it lacks the commit."""
        return self._list_files("diff", "--name-only", "--no-renames", "-z", commit, "--")

    def text_at(self, revision: str, other_file: Path | None = None) -> str:
        """Return the file, or another one of the repository, as it is in ``revision``; empty if it is not there."""
        root = self._root()
        path = (other_file or self._directory / self._name).relative_to(root)
        return self._read("-C", str(root), "cat-file", "--filters", f"{revision}:{path}") or ""

    def _inside(self, paths: Collection[Path]) -> list[str]:
        """Return those of ``paths`` that are in the repository, without those whose directory is among them."""
        root = self._root()
        return sorted(str(path) for path in paths if path.is_relative_to(root) and path.parent not in paths)

    def _root(self) -> Path:
        way_up = self._read("rev-parse", "--show-cdup") or ""
        return (self._directory / way_up.strip()).resolve()

    def _list_files(self, *argv: str) -> set[Path] | None:
        root = self._root()
        output = self._read("-C", str(root), *argv)
        if output is None:
            return None
        return {root / name for name in output.split("\0") if name}

    def _log(self, *argv: str) -> list[GitCommit]:
        output = self._read("log", "--no-show-signature", "--format=%H %at %ct", *argv) or ""
        commits = []
        for line in output.splitlines():
            name, *seconds = line.split()
            times = [datetime.fromtimestamp(int(number), UTC) for number in seconds]
            commits.append(GitCommit(name, *times))
        return commits

    def _run(self, *argv: str) -> str | None:
        """Return the output of git; None if it fails."""
        if not self._has_repository:
            return None
        command = ["git", "--no-optional-locks", "--literal-pathspecs", *argv]
        try:
            return run(command, cwd=self._directory, timeout=_READ_SECONDS).out
        except ProcessError:
            return None
