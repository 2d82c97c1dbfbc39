"""Record what scaler wrote last on a host, find the files that were changed since, and keep copies of them."""

import base64
import re
from pathlib import Path
from typing import Any, Dict, List, Optional

from scaler.host import disk
from scaler.host.change import written
from scaler.host.change.files import write
from scaler.host.digests import BLOCK, digest_of
from scaler.host.programs import run
from scaler.host.read.records import listed_files, written_entries

_CREDENTIAL = re.compile(rb"PRIVATE KEY|(?:key-data|token|secret): *\S|://[^/\s]+:[^/\s]+@")


class Written:
    """The record of each file that a receipt in ``directory`` lists; several bundles may write the same file.

    ``scaler.host.change.written`` describes the records, and writes them.
    """

    def __init__(self, directory: Path) -> None:
        self.directory = str(directory)
        self.saved = directory / "saved"
        stored = written_entries(self.directory)
        self.files: Dict[str, Dict[str, Any]] = {
            name: stored.get(name, {"sha256": ""}) for name in listed_files(self.directory)
        }

    def is_edited(self, name: str) -> bool:
        """Return whether scaler wrote the file, and it has other content now."""
        path = Path(name)
        return name in self.files and path.is_file() and digest_of(path) != self.files[name]["sha256"]

    def is_foreign(self, file: Dict[str, Any]) -> bool:
        """Return whether the host has another version of ``file`` that is neither scaler's nor a package's."""
        path = Path(file["dest"])
        differs = file["dest"] not in self.files and path.is_file() and digest_of(path) != file.get("sha256")
        return differs and not _is_packaged(path)

    def edit_of(self, file: Dict[str, Any]) -> Optional[Dict[str, Any]]:
        """Return what the controller needs to decide about ``file``; None if it can be written without a loss."""
        name, path = file["dest"], Path(file["dest"])
        if file.get("keep") or "link" in file or not path.is_file():
            return None
        found, record = digest_of(path), self.files.get(name, {})
        # Another's load balancer may be in use. Other files of a new host are replaced, and restored at its removal.
        foreign = bool(file.get("members")) and self.is_foreign(file)
        if not foreign and (found == file["sha256"] or not self.is_edited(name)):
            return None
        edit = {"dest": name, "found": found, "foreign": foreign, "last_sha256": record.get("sha256", "")}
        if is_plain(file):
            # Members are always updated in the text as it was edited, so a master that returns gets its own line back.
            text = _encoded(path)
            edited = record["edited"] if found == record.get("merged") else text
            edit.update(text=text, edited=edited, last=record.get("text"))
        return edit

    def before_change(self, file: Dict[str, Any], private: Path) -> List[str]:
        """Keep a copy of the edited ``file``, of a secret in ``private``; return the notice about that."""
        name, edit = file["dest"], file["edit"]
        record = self.files.setdefault(name, {"sha256": ""})
        if "content" in edit and edit["found"] == record.get("merged"):
            return []
        copy = _save(Path(name), private if file["secret"] else self.saved)
        if file.get("restorable"):
            # By the time this is printed, a rollback may have put the edited version back.
            return [f"{name} was changed by hand; a copy of that version is {copy}"]
        if "content" not in edit:
            return [f"{name} was changed by hand and is overwritten; the previous version is {copy}"]
        record["edited"] = _encoded(Path(name))
        record.pop("merged", None)
        return [f"{name} was changed by hand: only its list of members is updated; the previous version is {copy}"]

    def record(self, files: List[Dict[str, Any]], changed: List[str]) -> None:
        """Record ``files`` as they were rendered; an edited one keeps the record of the text that it is based on."""
        for file in files:
            if "link" not in file and (file["dest"] in self.files or file["dest"] in changed):
                self._record(file, changed=file["dest"] in changed)
        self.store()

    def _record(self, file: Dict[str, Any], *, changed: bool) -> None:
        record = self.files.setdefault(file["dest"], {"sha256": ""})
        # What was just put in place has been verified; binaries are not read a second time.
        found = file["sha256"] if changed and not file.get("edit") else digest_of(Path(file["dest"]))
        if found == file["sha256"]:
            record.clear()
        elif not file.get("edit"):
            return
        if "text" not in record:
            record.update(sha256=file["sha256"], secret=file["secret"])
            if is_plain(file):
                record["text"] = file["content"]
        if changed and "edited" in record:
            record["merged"] = found

    def before_removal(self, names: List[str]) -> List[str]:
        """Keep a copy of each edited text file among ``names``, except credentials; return the notices."""
        notices = []
        for name in names:
            path = Path(name)
            # In this order, no binary is read to its end.
            if not (is_text(path) and self.is_edited(name)):
                continue
            private = self.files[name].get("secret") and not path.stat().st_mode & 0o044
            if private or _CREDENTIAL.search(path.read_bytes()):
                notices.append(f"{name} was changed after scaler wrote it; it may have credentials, so no copy is kept")
            else:
                notices.append(f"{name} was changed after scaler wrote it; a copy is {_save(path, self.saved)}")
        return notices

    def forget(self, names: List[str]) -> None:
        """Forget ``names``; one that another bundle wrote before is that bundle's again, as it was restored."""
        listed = listed_files(self.directory)
        for name in names:
            self.files.pop(name, None)
            if name in listed and Path(name).is_file():
                self.files[name] = {"sha256": digest_of(Path(name))}
        self.store()

    def store(self) -> None:
        """Write the records if they have changed."""
        written.store(self.files, self.directory)


def is_plain(file: Dict[str, Any]) -> bool:
    """Return whether ``file`` is a text that may be recorded and shown."""
    return "content" in file and not file["secret"]


def is_text(path: Path) -> bool:
    """Return whether ``path`` is a file of text, and no program or archive."""
    return path.is_file() and path.stat().st_size < BLOCK and b"\0" not in path.read_bytes()


def _is_packaged(path: Path) -> bool:
    """Return whether ``path`` is as a package of the distribution installed it."""
    md5 = run(["md5sum", str(path)]).stdout[:32]
    if md5 and f" {path} {md5}" in run(["dpkg-query", "--show", "--showformat=${Conffiles}\n"], timeout=30).stdout:
        return True
    lines = run(["rpm", "--query", "--dump", "--file", str(path)], timeout=30).stdout.splitlines()
    return any(line.startswith(f"{path} ") and f" {digest_of(path)} " in line for line in lines)


def _save(path: Path, directory: Path) -> Path:
    """Copy ``path`` into ``directory``, for root only; each version has a name of its own."""
    disk.make_directories(directory, 0o700)
    copy = directory / f"{str(path).strip('/').replace('/', '_')[-200:]}.{str(digest_of(path))[:8]}"
    write(str(copy), path.read_bytes())
    return copy


def _encoded(path: Path) -> str:
    return base64.b64encode(path.read_bytes()).decode()
