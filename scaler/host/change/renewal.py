"""Replace certificates in a host's files, and restore the previous ones.

Keys stay as they are, so each file changes alone, by one rename. The record of a renewal has only certificates.
"""

from functools import partial
from typing import Dict, List, Optional

from scaler.host.change.kept_files import KeptFiles
from scaler.host.common import RECORDS, Json
from scaler.host.read.certificates import RENEWAL, fingerprint, rewrite


def format_like(block: str, pem: str) -> str:
    """Return ``pem`` with the line ends and the indentation of ``block``."""
    rest = block[len("-----BEGIN CERTIFICATE-----") :]
    return (rest[: len(rest) - len(rest.lstrip())] or "\n").join(pem.strip().splitlines())


def replace(run: str, paths: List[str], renewed: Dict[str, Json], records: str = RECORDS) -> Json:
    """Replace certificates in ``paths``, and record each edit for a rollback.

    ``renewed`` maps the fingerprint of an old certificate to its replacement (``pem``) and the old expiry (``ends``).
    """
    kept = KeptFiles(RENEWAL, records)

    def renew(path: str, block: str) -> str:
        wanted = renewed.get(fingerprint(block))
        if wanted is None:
            return block
        new = format_like(block, wanted["pem"])
        kept.add_edit({"run": run, "path": path, "old": block, "new": new, "ends": wanted["ends"]})
        return new

    kept.edit(paths, lambda path, text: rewrite(text, partial(renew, path)))
    return {}


def restore(runs: List[str], now: float, records: str = RECORDS) -> Json:
    """Restore the certificates that ``runs`` have replaced.

    If any previous certificate has expired, restore nothing, and return the affected paths as ``expired``.
    """
    kept = KeptFiles(RENEWAL, records)
    edits = kept.edits_of(runs)
    expired = sorted({edit["path"] for edit in edits if edit["ends"] <= now})

    def revert(path: str, block: str) -> str:
        for edit in reversed(edits):
            if edit["path"] == path and fingerprint(edit["new"]) == fingerprint(block):
                block = edit["old"]
        return block

    if edits and not expired:
        kept.edit([edit["path"] for edit in edits], lambda path, text: rewrite(text, partial(revert, path)))
    return {"expired": expired}


def forget(runs: Optional[List[str]] = None, records: str = RECORDS) -> Json:
    """Delete the edits of ``runs``, or of all runs, from the record."""
    kept = KeptFiles(RENEWAL, records)
    kept.forget_edits(kept.edits_of(runs))
    return {}
