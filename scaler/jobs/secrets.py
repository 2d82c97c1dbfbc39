"""Keep the secrets of jobs out of all output: those in files and in a unit's credentials, and those in commands."""

from __future__ import annotations

import os
import stat
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.local.text import encoding_of
from scaler.errors import InputError
from scaler.jobs.actions import Reboot
from scaler.model.redaction.commands import words_of
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from scaler.jobs.model import Jobs
    from scaler.jobs.targets import Secret

# systemd sets this variable.
DIRECTORY = "CREDENTIALS_DIRECTORY"


def read(secret: Secret) -> str:
    """Return the secret, which is one line. Raise InputError with its path, but never with any of its content."""
    path = _path(secret)
    try:
        with path.open("rb") as file:
            if os.fstat(file.fileno()).st_mode & stat.S_IROTH:
                raise InputError(f"{path} is world-readable", hint=f"chmod o-r {path}")
            data = file.read()
        text = data.decode(encoding_of(data)).strip()
    except OSError as e:
        raise InputError(f"the secret in {path} cannot be read: {e.strerror}") from e
    except UnicodeDecodeError:
        raise InputError(f"the secret in {path} is not text") from None
    if not text or len(text.splitlines()) > 1:
        raise InputError(f"the secret in {path} is not one line")
    # A receiver may quote it in its error.
    SECRETS.add(text)
    SECRETS.learn_command([text])
    return text


def learn(jobs: Jobs) -> None:
    """Remember the possible secrets in the commands of ``jobs``, so that no output or record has them."""
    for job in jobs.jobs.values():
        SECRETS.learn_command(job.guards.no_alert)
        if isinstance(job.action, Reboot) and job.action.run:
            SECRETS.learn_command(words_of(job.action.run))


def _path(secret: Secret) -> Path:
    given = os.environ.get(DIRECTORY)
    if secret.credential and given and (Path(given) / secret.credential).exists():
        return Path(given) / secret.credential
    if secret.file:
        return secret.file
    raise InputError(
        f"there is no credential {secret.credential} here",
        hint="systemd passes it to the installed job only; to run the job by hand, use file: PATH",
    )
