"""Make git ignore a secret before it is written. The user's own lines in .gitignore stay."""

from __future__ import annotations

import re
import shlex
from itertools import takewhile
from typing import TYPE_CHECKING

from scaler.clients.local.git import FileHistory, is_in_work_tree
from scaler.errors import InputError
from scaler.host import disk
from scaler.model.findings import Finding, refuse

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster

NAME = ".gitignore"
# admin_kubeconfig and pki_dir, unless the inventory sets them.
USUAL_CREDENTIALS = ("admin.kubeconfig", "pki/")
_HEADER = "# Secrets, which must stay out of git."
# For a pki_dir that contains the inventory, and so cannot be ignored as a whole.
_IN_PKI_DIR = ("*.key", "*key.pem", "encryption.yaml", "*.[0-9]", "*.[0-9][0-9]")


def ignore(directory: Path, patterns: Iterable[str]) -> None:
    """Append the ``patterns`` that the .gitignore of ``directory`` lacks; raises InputError.

    A pattern applies only at its place: a worker model has directories like etc/kubernetes/pki, which belong into git.
    """
    file = directory / NAME
    try:
        text = file.read_text(encoding="utf-8", errors="replace") if file.exists() else ""
        missing = [f"/{pattern}" for pattern in patterns if pattern not in _certain_patterns(text)]
        if not missing:
            return
        header = [] if _HEADER in text else [_HEADER]
        line_end = "\n" if text and not text.endswith("\n") else ""
        disk.make_directories(directory)
        with file.open("a", encoding="utf-8") as stream:
            stream.write(line_end + "\n".join([*header, *missing, ""]))
        disk.flush(file)
    except OSError as e:
        raise InputError(
            f"{file} cannot be written: {e.strerror}", hint="allow this user to write it: it keeps secrets out of git"
        ) from e


def ignore_file(path: Path) -> None:
    """Make git ignore the file ``path``, if that is in a work tree."""
    path = path.resolve()
    ignore_in_work_tree(path.parent, [literal(path.name)])


def ignore_in_work_tree(directory: Path, patterns: Iterable[str]) -> None:
    """Make git ignore ``patterns`` in ``directory``, if that is in a work tree."""
    if is_in_work_tree(directory):
        ignore(directory, patterns)


def ignore_credentials(cluster: Cluster | CloudCluster) -> None:
    """Make git ignore ``admin_kubeconfig`` and ``pki_dir``; inside of the inventory also if that is not in git yet."""
    inventory = cluster.directory.resolve()
    kubeconfig = cluster.settings.admin_kubeconfig.resolve()
    places = [(kubeconfig.parent, [literal(kubeconfig.name)])]
    if pki_dir := getattr(cluster.settings, "pki_dir", None):
        pki = pki_dir.resolve()
        if inventory.is_relative_to(pki):
            places.append((pki, [*_IN_PKI_DIR]))
        else:
            places.append((pki.parent, [f"{literal(pki.name)}/"]))
    for directory, patterns in places:
        if directory.is_relative_to(inventory) or is_in_work_tree(directory):
            ignore(directory, patterns)


def must_be_untracked(path: Path) -> None:
    """Refuse to write a secret into a file that git tracks: .gitignore has no effect on that."""
    path = path.resolve()
    if path.parent.is_dir() and path in FileHistory(path).tracked_files():
        message = "git tracks this file, so the next commit could take its new secret"
        refuse([Finding.loss("secret-tracked", message, fix=untrack_command(path), subject=str(path))])


def untrack_command(path: Path) -> str:
    """Return the command after which git no longer tracks ``path``; the file stays."""
    return shlex.join(["git", "-C", str(path.parent), "rm", "--cached", path.name])


def literal(path: str) -> str:
    """Return the pattern that matches only ``path``."""
    return re.sub(r"[\\*?\[ ]", r"\\\g<0>", path)


def _certain_patterns(text: str) -> set[str]:
    """Return the patterns of a .gitignore that no later line can cancel."""
    last_lines = takewhile(lambda line: not line.startswith("!"), reversed(text.splitlines()))
    return {line.removeprefix("/") for line in last_lines}
