"""Run git in a repository of a test."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from scaler.clients.local.process import run

if TYPE_CHECKING:
    from pathlib import Path


def git(directory: Path, *argv: str) -> str:
    identity = ("-c", "user.name=Ops", "-c", "user.email=ops@localhost")
    return run(["git", *identity, *argv], cwd=directory, env={"GIT_CONFIG_GLOBAL": os.devnull}).out


def add_all(directory: Path) -> set[str]:
    """Stage all that git takes in ``directory``, which becomes a repository; return the names of the files."""
    git(directory, "init", "--quiet")
    git(directory, "add", "--all")
    return set(git(directory, "ls-files", "-z").split("\0")) - {""}
