"""Compare a file of a bundle with the file on the host."""

import base64
import os
import stat
from pathlib import Path
from typing import Any, Callable, Dict, Tuple

from scaler_edits import Written, is_plain

from scaler.host.digests import digest_of


def target_of(file: Dict[str, Any]) -> Path:
    """Return the path that ``file`` is renamed to."""
    return Path(file.get("target", file["dest"]))


def with_manual_edits(file: Dict[str, Any], written: Written) -> Dict[str, Any]:
    """Return ``file`` with the manual changes that are kept: content, a stricter mode, or a symlink at its path."""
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


def differs(file: Dict[str, Any], owner_of: Callable[..., Tuple[int, int]]) -> bool:
    """Return whether the file on the host differs from ``file`` in content, mode or owner."""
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
    """Return the entry for --diff, which never shows the content of a secret or a binary."""
    dest = file["dest"]
    if "link" in file:
        return {"prepared": f"{dest}: will become a link to {file['link']}\n"}
    if not is_plain(file):
        return {"prepared": f"{dest}: will become {file['sha256'][:16]}... (content not shown)\n"}
    before = Path(dest).read_text(encoding="utf-8", errors="replace") if Path(dest).exists() else ""
    after = base64.b64decode(file["content"]).decode(errors="replace")
    return {"before_header": dest, "after_header": dest, "before": before, "after": after}
