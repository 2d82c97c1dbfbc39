"""Commit single files with git, and leave all other changes of the work tree and the index as they are."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.gateways.local.process import NotStartedError, run

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.gateways.local.process import Completed

# Hooks and a signing key may take their time.
_SECONDS = 120
_UNFINISHED = ("MERGE_HEAD", "CHERRY_PICK_HEAD", "REVERT_HEAD", "rebase-merge", "rebase-apply")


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
