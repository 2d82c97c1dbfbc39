# SPDX-License-Identifier: GPL-3.0-or-later
"""Place all files of a host by one task: render here, send only what is not there yet, apply as a whole.

Round trips: one where nothing big is missing or it was sent ahead, three otherwise (ask, send one archive, apply); and
a short one to say that the result has arrived. A play with the ``scaler_operation`` of one whose connection was lost
gets that one's result. Files that were changed by hand cost one more: the host reports them, and what becomes of each
is decided here.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
import re
import shlex
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any
from uuid import uuid4

from ansible import constants
from ansible.errors import AnsibleActionFail, AnsibleConnectionFailure, AnsibleError
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.utils.display import Display
from jinja2 import UndefinedError

from scaler.clients.ansible.host_modules import HostModule
from scaler.clients.ansible.payload import SENT_AHEAD, pack, wait_until_sent
from scaler.clients.ansible.templates import environment, variables_of
from scaler.clients.ansible_reader.client import locked
from scaler.clients.local import vault
from scaler.clients.local.store import read_manifest
from scaler.errors import IntegrityError, ScalerError
from scaler.inventory import role_values
from scaler.inventory.variables import types
from scaler.migrations import node_variables
from scaler.model import edited_files, node_features, profiles
from scaler.model.redaction.known import SECRETS

_KINDS = ("template", "src", "content", "binary", "link")
_RECEIPT = "/var/lib/scaler/receipt.json"
_RESULTS = "/run/scaler"
_HEADER = "# Written by scaler"
_DEFAULTS: dict[str, Any] = {"mode": "0644", "owner": "root", "group": "root", "secret": False, "units": []}


class ActionModule(HostModule):
    """Controller's half of ``scaler_bundle``; the other half is ``library/scaler_bundle.py``."""

    module = "scaler_bundle"

    def act(self, args: dict[str, Any], variables: dict[str, Any]) -> dict[str, Any]:
        """Render, ask, send, apply."""
        store, manifest = Path(args.pop("store", "/nonexistent")), args.pop("manifest", None)
        digests = read_manifest(Path(manifest)) if manifest else {}
        blobs: dict[str, Path] = {}
        wanted = [dict(entry) for entry in args.pop("files", []) if entry.get("when", True)]
        if args.get("state") == "cached":
            wanted = [entry for entry in wanted if "binary" in entry]
        if any("legacy" in entry for entry in wanted):
            variables = {**variables, profiles.VARIABLE: self._profile(variables)}
        rendered = {entry.get("dest") for entry in wanted if "template" in entry}
        features = [name for name, path in node_features.FILES.items() if path in rendered]
        variables = {**variables, **{name: boolean(self._node_variable(name, variables)) for name in features}}
        args["files"] = [self._file(entry, variables, store, digests, blobs) for entry in wanted]
        if args.pop("sent_ahead", False):
            args["sent"] = SENT_AHEAD
            if lock := variables.get("scaler_sending"):
                # Log in meanwhile: over a slow link that takes a dozen round trips.
                self._low_level_execute_command("true", sudoable=False)
                wait_until_sent(str(lock))
        args["units"] = [unit for unit in args.get("units", []) if unit.get("when", True)]
        # A play may have tasks for several bundles, and one that removes another bundle.
        bundle = f"{Path(args.get('receipt', _RECEIPT)).stem}-{args.get('state', 'present')}"
        args["operation"] = f"{variables.get('scaler_operation') or uuid4().hex}-{bundle}"
        answer, notices = super().act(args, variables), list[str]()
        if "edits" in answer:
            notices = self._decide(args["files"], answer["edits"], variables)
            answer = super().act(args, variables)
        missing = answer.get("missing", [])
        if missing and not answer.get("failed") and not self._task.check_mode:
            args["payload"] = self._send({digest: blobs[digest] for digest in missing}, zstd=answer["zstd"])
            answer = super().act(args, variables)
        if not self._task.check_mode:
            self._arrived(args["operation"])
        if "edits" in answer:
            names = ", ".join(edit["dest"] for edit in answer["edits"])
            raise AnsibleActionFail(f"somebody has just changed {names}; nothing was changed: try again")
        answer["notices"] = [*notices, *answer.get("notices", ())]
        for notice in answer["notices"]:
            _warn(variables, notice)
        _hide_secrets(answer.get("diff", []), args["files"])
        return answer

    def _profile(self, variables: dict[str, Any]) -> str:
        """Return the profile; a file with ``legacy`` has other values in that one."""
        profile = str(self._node_variable(profiles.VARIABLE, variables))
        if profile not in {profiles.CIS, profiles.LEGACY}:
            raise AnsibleActionFail(f"{profiles.VARIABLE} is neither {profiles.CIS} nor {profiles.LEGACY}")
        return profile

    def _node_variable(self, name: str, variables: dict[str, Any]) -> object:
        given = self._templar.template(variables.get(name))
        return node_variables.read_in_play(self._shell, name) if given in {None, ""} else given

    def _decide(self, files: list[dict[str, Any]], edits: list[dict[str, Any]], variables: dict[str, Any]) -> list[str]:
        """Set the ``edit`` of each file that was changed by hand; return notices, or fail if one cannot be kept."""
        allowed = self._templar.template(variables.get("overwrite_files", []))
        patterns = allowed.split(",") if isinstance(allowed, str) else allowed
        by_name, notices, refused = {file["dest"]: file for file in files}, [], {}
        for edit in edits:
            dest, file = edit["dest"], by_name[edit["dest"]]
            file["edit"] = {"found": edit["found"]}
            if any(fnmatchcase(dest, str(pattern)) for pattern in patterns):
                continue
            try:
                file["edit"] |= _keep(file, edit)
            except ScalerError as e:
                refused[dest] = f"{dest} {e.message}{_difference(file, edit)}\n{e.hint}"
                continue
            if not edit["last_sha256"]:
                notices.append(
                    f"{dest} was changed after scaler wrote it, and is kept; to replace it, "
                    f"{_overwrite(dest)}{_difference(file, edit)}"
                )
            elif "keep" in file["edit"]:
                _warn(variables, f"{dest} was changed by hand, and is kept{_difference(file, edit)}")
        if refused:
            lines = (f"{why}; or, to replace it and keep a copy, {_overwrite(dest)}" for dest, why in refused.items())
            raise AnsibleActionFail("\n".join(lines))
        return notices

    def _low_level_execute_command(self, cmd: str, *args: Any, **kwargs: Any) -> dict[str, Any]:  # noqa: ANN401 - Ansible's
        """Begin a new line first: Ansible takes the last one for the home directory, with the end of a greeting."""
        line = f"echo && {cmd}" if cmd.startswith("echo ~") else cmd
        result: dict[str, Any] = super()._low_level_execute_command(line, *args, **kwargs)
        return result

    def _arrived(self, operation: str) -> None:
        """Let the host forget the result; if it cannot be reached, the next operation there does."""
        with contextlib.suppress(AnsibleConnectionFailure):
            self._low_level_execute_command(f"rm -f {shlex.quote(f'{_RESULTS}/{operation}.json')}")

    def _file(
        self,
        entry: dict[str, Any],
        variables: dict[str, Any],
        store: Path,
        digests: dict[str, str],
        blobs: dict[str, Path],
    ) -> dict[str, Any]:
        legacy = entry.pop("legacy", {})
        entry |= legacy if variables.get(profiles.VARIABLE) == profiles.LEGACY else {}
        kinds = [kind for kind in _KINDS if kind in entry]
        if len(kinds) != 1 or "dest" not in entry:
            raise AnsibleActionFail(f"a file needs 'dest' and one of {', '.join(_KINDS)}: {entry}")
        entry.pop("when", None)
        variables = {**variables, **self._inherited(entry["dest"], entry.pop("inherit", {}), variables)}
        file = {**_DEFAULTS, **{k: v for k, v in entry.items() if k not in _KINDS}}
        if kinds[0] == "link":
            return {**file, "link": entry["link"], "content": ""}
        if kinds[0] == "binary":
            name = str(entry["binary"])
            path, digest = store / name, entry.get("sha256") or digests.get(name)
            if digest is None:
                raise AnsibleActionFail(f"the manifest of binaries has no digest for {name}")
            blobs[digest] = path
            return {**file, "sha256": digest, "mode": entry.get("mode", "0755")}
        content = self._content(kinds[0], entry[kinds[0]], variables)
        return {
            **file,
            "content": base64.b64encode(content).decode(),
            "sha256": hashlib.sha256(content).hexdigest(),
        }

    def _inherited(self, dest: str, patterns: dict[str, str], variables: dict[str, Any]) -> dict[str, str]:
        """Return the values that the host's file ``dest`` has for ``patterns``, if the first variable is not set."""
        unset = [name for name in patterns if not self._templar.template(variables.get(name, ""))]
        if not patterns or next(iter(patterns)) not in unset:
            return {}
        text = self._low_level_execute_command(f"cat {shlex.quote(dest)}")["stdout"]
        return {name: value for name in unset for value in re.findall(patterns[name], text, re.MULTILINE)}

    def _content(self, kind: str, value: object, variables: dict[str, Any]) -> bytes:
        if kind == "src":
            return self._read(Path(str(value)))
        if kind == "content":
            return str(value).encode()
        names = variables_of(str(value))
        values = {name: self._templar.template(variables[name]) for name in sorted(names) if name in variables}
        # scaler has checked them with the inventory; this is for a playbook that is run by hand.
        for name in sorted(values.keys() & types().keys() - {"containerd_proxy"}):
            if why := role_values.problem(name, values[name]):
                raise AnsibleActionFail(f"{name}: {why}")
        try:
            return environment().get_template(str(value)).render(**values).encode()
        except UndefinedError as e:
            raise AnsibleActionFail(f"template {value}: {e}") from e
        except ScalerError as e:
            raise AnsibleActionFail(e.message) from e

    def _read(self, path: Path) -> bytes:
        """Return the content of a file; one of Ansible Vault is decrypted with the passwords of this play."""
        try:
            content = path.read_bytes()
            if vault.is_encrypted(content):
                # The loader's public methods take only paths, and miss ciphertext after a byte order mark.
                return bytes(self._loader._vault.decrypt(vault.normalize(content)))  # noqa: SLF001
        except OSError as e:
            raise AnsibleActionFail(f"{path}: {e.strerror}") from e
        except AnsibleError as e:
            raise AnsibleActionFail(locked(str(path)).with_hint) from e
        return content

    def _send(self, blobs: dict[str, Path], *, zstd: bool) -> str:
        """Send ``blobs`` as one archive; return where it is on the host."""
        remote = self._connection._shell.join_path(self._make_tmp_path(), "payload.tar")  # noqa: SLF001 - ActionBase's own API
        self._transfer_file(_packed(blobs, zstd=zstd), remote)
        return str(remote)

    def _shell(self, script: str, *arguments: str) -> str:
        done = self._low_level_execute_command(shlex.join(["sh", "-c", script, "sh", *arguments]))
        if done["rc"] != 0:
            raise AnsibleActionFail(done["stderr"].strip() or f"exit status {done['rc']}")
        return str(done["stdout"])


def _packed(blobs: dict[str, Path], *, zstd: bool) -> str:
    try:
        return str(pack(blobs, Path(constants.DEFAULT_LOCAL_TMP), host_has_zstd=zstd))
    except IntegrityError as e:
        raise AnsibleActionFail(e.message) from e


def _keep(file: dict[str, Any], edit: dict[str, Any]) -> dict[str, Any]:
    """Return how the edited ``file`` is kept: as it is, or with new members; raises ScalerError if it cannot be."""
    if "text" not in edit:
        if edit["last_sha256"] == file["sha256"] or not (edit["last_sha256"] or file["secret"]):
            return {"keep": True}
        raise ScalerError("was changed by hand, and scaler has a new version", hint="make both versions equal")
    # As Latin-1 every byte stays what it is.
    edited, new = _decoded(edit["edited"], "latin-1"), _decoded(file["content"], "latin-1")
    if edit["foreign"] and not edited.startswith(_HEADER):
        raise ScalerError("is not scaler's, and may be in use", hint="to keep it, set loadbalancer: existing")
    last = _decoded(edit["last"], "latin-1") if edit["last"] else None
    try:
        text = edited_files.keep_edits(edited, last, new, file.get("members", ""))
    except ScalerError as e:
        raise ScalerError(f"was changed by hand: {e.message}", hint=e.hint) from e
    if text is None:
        own = edited_files.difference(last or new, new, "scaler wrote", "scaler needs")
        raise ScalerError(
            "was changed by hand, and scaler has to change it too",
            hint=f"{own}\nto keep your changes, make this change there too" if own else "restore its list of members",
        )
    content = text.encode("latin-1")
    digest = hashlib.sha256(content).hexdigest()
    merged = {"content": base64.b64encode(content).decode(), "sha256": digest}
    return {"keep": True} if digest == edit["found"] else merged


def _difference(file: dict[str, Any], edit: dict[str, Any]) -> str:
    if "text" not in edit:
        return " (content not shown)"
    texts = _decoded(edit["text"], "utf-8"), _decoded(file["content"], "utf-8")
    return ":\n" + edited_files.difference(*texts, "on the host", "from scaler")


def _hide_secrets(diffs: list[dict[str, str]], files: list[dict[str, Any]]) -> None:
    """Hide in ``diffs`` passwords, and what may be secrets among the lines that somebody else wrote."""
    rendered = {file["dest"]: file.get("content", "") for file in files}
    for diff in diffs:
        for side in diff.keys() & {"before", "after"}:
            diff[side] = edited_files.without_secrets(diff[side], _decoded(rendered[diff["after_header"]], "utf-8"))
            diff[side] = SECRETS.hide(diff[side])


def _overwrite(dest: str) -> str:
    return f"set overwrite_files: [{dest}] in the inventory"


def _decoded(text: str, encoding: str) -> str:
    return base64.b64decode(text).decode(encoding, errors="replace")


def _warn(variables: dict[str, Any], text: str) -> None:
    Display().warning(f"{variables.get('inventory_hostname')}: {text}")
