"""Change servers in a file of HAProxy and in its running process, with a reload only if there is no other way.

A reload closes idle connections, forgets the states of servers, and counts each server as up until its first check.
"""

import contextlib
import hashlib
from typing import Dict, List

from scaler.host.change.configuration import replace
from scaler.host.common import Json, digest, read_bytes
from scaler.host.haproxy import AdminSocket


def update(  # noqa: PLR0913 - all are named
    *,
    path: str,
    old_sha256: str,
    text: str,
    check: List[str],
    reload: List[str],
    unit: str,
    socket: str,
    actions: Dict[str, str],
    text_for_reload: str,
) -> Json:
    """Write ``text``, and carry out the ``actions``; returns the ``error``.

    The action for a BACKEND/SERVER is add, enable, maint, drain, delete, or hold, which keeps its state. In
    ``text_for_reload`` all these servers are disabled, so that none gets a connection before its state is set.
    """
    admin = AdminSocket(socket)
    before = admin.states()
    old_text = read_bytes(path).decode("latin-1")
    # A repeated operation may find the text for the reload.
    expected = digest(path) if old_text == text_for_reload else old_sha256
    result = replace(path, expected, text, check, [])
    if result["error"]:
        return result
    if "add" not in actions.values():
        with contextlib.suppress(OSError):
            _carry_out(admin, actions)
            return result
    # After a failed reload, HAProxy may have to start with the file from before that reload.
    replace(path, _sha256(text), old_text, [], [])
    result = replace(path, _sha256(old_text), text_for_reload, check, reload, unit=unit)
    if result["error"]:
        return result
    admin.expect_new_process()
    for server, state in admin.states().items():
        if server in before and before[server]["address"] == state["address"]:
            _restore(admin, server, before[server], state, is_held=actions.get(server) == "hold")
    _carry_out(admin, actions)
    return replace(path, _sha256(text_for_reload), text, [], [])


def _carry_out(admin: AdminSocket, actions: Dict[str, str]) -> None:
    states = admin.states()
    for server, action in actions.items():
        state = states.get(server, {})
        if action in ("add", "enable"):
            _enable(admin, server, state, awaits_check=bool(state.get("in_maintenance")))
        elif action in ("maint", "drain"):
            admin.set(server, "state " + action)
        elif action == "delete" and state:
            admin.delete(server)


def _enable(admin: AdminSocket, server: str, state: Json, *, awaits_check: bool) -> None:
    if awaits_check and state["is_checked"]:
        # A server that leaves maintenance is up at once, and its health cannot be set before.
        admin.set(server, "state drain")
        admin.set(server, "health down")
    admin.set(server, "state ready")


def _restore(admin: AdminSocket, server: str, before: Json, now: Json, *, is_held: bool) -> None:
    """Give a server the state that it had before the reload, unless somebody has disabled it in the file since."""
    if before["weight"] != before["loaded_weight"]:
        admin.set(server, "weight %d" % before["weight"])
    if before["in_maintenance"]:
        admin.set(server, "state maint")
    elif now["in_maintenance"] and not (is_held or before["loaded_disabled"]):
        return
    elif before["drains"]:
        admin.set(server, "state drain")
    elif before["is_down"] or now["in_maintenance"]:
        _enable(admin, server, now, awaits_check=before["is_down"])


def _sha256(text: str) -> str:
    return hashlib.sha256(text.encode("latin-1")).hexdigest()
