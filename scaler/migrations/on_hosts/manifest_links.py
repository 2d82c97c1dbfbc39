"""Delete the hard links that the units of 4fe46c8 make to themselves, among the manifests of static pods.

They can hide a wrong file mode from kube-bench. No service restarts, and each part can be repeated after a crash.
"""

import base64
import glob
import hashlib
import os
import re

from scaler.host.change import files, written
from scaler.host.common import CONTROL_PLANE, digest, read_bytes
from scaler.host.programs import systemctl
from scaler.host.read.records import written_entries

MANIFESTS = "/etc/kubernetes/manifests"
UNITS = "/etc/systemd/system"
_LINK_LINES = re.compile(
    rb"^(?:# A hard link to this file, .*|Exec(?:StartPre=-/bin/ln|StopPost=-/bin/rm) -f .*\.manifest)\r?\n",
    re.MULTILINE,
)


def delete(records: str) -> None:
    """Delete the links, and the lines that create them; a real manifest stays."""
    # An unfinished apply or upgrade expects the units as its plan found them.
    may_edit = not glob.glob(os.path.join(glob.escape(records), "*.kept", "*", "record"))
    for component in CONTROL_PLANE:
        link = os.path.join(MANIFESTS, component + ".manifest")
        if _LINK_LINES.search(read_bytes(link)):
            files.remove(link)
        if may_edit:
            _edit_unit(os.path.join(UNITS, component + ".service"), records)


def _edit_unit(path: str, records: str) -> None:
    """Delete the lines from the unit and from its record, so that the unit counts as edited only if it did before."""
    old = read_bytes(path)
    entry = written_entries(records).get(path, {}) if old else {}
    recorded = base64.b64decode(entry.get("text", ""))
    # The record comes last, so it shows that work is left.
    if not _LINK_LINES.search(recorded):
        return
    files.write(os.path.realpath(path), _LINK_LINES.sub(b"", old))
    systemctl("daemon-reload")
    text = _LINK_LINES.sub(b"", recorded)
    # Another command may have recorded only the digest of its own edit.
    was_unedited = entry["sha256"] == hashlib.sha256(old).hexdigest()
    sha256 = digest(path) if was_unedited else hashlib.sha256(text).hexdigest()
    written.set_entry(path, dict(entry, sha256=sha256, text=base64.b64encode(text).decode()), records)
