"""Find the keys of a cluster that git tracks, or that ``git add`` would take."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.clients.local import git_ignore
from scaler.clients.local.git import FileHistory
from scaler.errors import InputError
from scaler.install.reference import stored
from scaler.model.findings import Finding
from scaler.model.inventory import Cluster

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.model.clouds import CloudCluster

# A key as PEM, or in a kubeconfig. An encrypted file has neither.
_KEY = r"""^ *-----BEGIN [A-Z ]*PRIVATE KEY-----|client-key-data"?: *["']?LS0t"""
# A login in a kubeconfig, or the key that encrypts Secrets.
_CREDENTIAL = r"""(^|[ {,"])(token|password|secret)"?: *["']?[[:alnum:]+/]"""
_ANY_TEXT = "."
_ENCRYPTED = r"^\$ANSIBLE_VAULT;|ENC\[AES256_GCM,"


def check(cluster: Cluster | CloudCluster) -> tuple[list[InputError], list[Finding]]:
    """Return a mistake if git tracks secrets, and an action for each other one that it does not ignore."""
    tracked = _find(cluster, is_staged=True)
    exposed = _find(cluster, is_staged=False) - tracked
    return [_tracked_error(sorted(tracked))] if tracked else [], list(map(_not_ignored, sorted(exposed)))


def _find(cluster: Cluster | CloudCluster, *, is_staged: bool) -> set[Path]:
    found: set[Path] = set()
    for path, pattern in _places(cluster):
        git = FileHistory(path)
        if files := git.files_with(pattern, is_staged=is_staged):
            found |= files - git.files_with(_ENCRYPTED, is_staged=is_staged)
    return found


def _places(cluster: Cluster | CloudCluster) -> list[tuple[Path, str]]:
    """Return each file or directory to search, with the pattern of a line that is a secret there."""
    credentials = f"{_KEY}|{_CREDENTIAL}"
    places = [(cluster.directory, _KEY), (cluster.settings.admin_kubeconfig, credentials)]
    if not isinstance(cluster, Cluster):
        return places
    pki = cluster.settings.pki_dir
    places += [(pki, _KEY), (pki / "encryption.yaml", credentials)]
    places += [(copy, credentials) for copy in pki.glob(f"{cluster.settings.admin_kubeconfig.name}.*")]
    for model in stored.versions(cluster.settings):
        places += [(file, _ANY_TEXT) for file in stored.secret_files(model) if file.exists()]
    return places


def _tracked_error(files: Sequence[Path]) -> InputError:
    lines = [f"{file}: git tracks this key or password" for file in files]
    commands = [f"{git_ignore.untrack_command(file)} && {_ignore_command(file)}" for file in files]
    advice = "git's history keeps each, so replace them if others can read that; to stop tracking them, run:"
    return InputError("\n".join(lines), hint="\n".join([advice, *commands]))


def _not_ignored(file: Path) -> Finding:
    return Finding.action(
        "secret-not-ignored", f"{file}: git add would take this key or password", fix=_ignore_command(file)
    )


def _ignore_command(file: Path) -> str:
    line = shlex.quote(f"/{git_ignore.literal(file.name)}")
    return rf"printf '\n%s\n' {line} >> {shlex.quote(str(file.parent / git_ignore.NAME))}"
