"""Take the secrets out of a journal's events. What identifies hosts and steps stays, so that a run can continue."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.model.redaction.known import SECRETS, USER_VARIABLES

if TYPE_CHECKING:
    from scaler.engine.events import Event

# Begins a command that has lost a secret; no shell would run the rest.
HIDDEN_COMMAND = "exit 1 # redacted: "
# These have changed lines of files. A later run compares the hosts again, and does not read them.
CHANGED_LINES = {"settings_change": "hosts", "upgrade": "hosts"}
# These run on hosts.
SHELL_LINES = {"reboot": "command"}


def without_secrets(event: Event) -> Event:
    """Return ``event`` for a journal; ``runs/real_values.py`` puts back what a later run needs."""
    if event.kind == "run-started":
        return event.model_copy(update={"data": _plan_without_secrets(event.data)})
    data = _hide_key(event.data, "notes")
    return event.model_copy(update={"message": SECRETS.hide(event.message), "data": data})


def recorded_command(command: str) -> str:
    """Return a shell line as a journal has it."""
    hidden = SECRETS.hide(command)
    return command if hidden == command else HIDDEN_COMMAND + hidden


def _plan_without_secrets(original: dict[str, Any]) -> dict[str, Any]:
    SECRETS.learn_plan(original)
    plan = _hide_key(original, "warnings")
    if hosts := plan.get("hosts"):
        plan["hosts"] = list(map(_host_without_secrets, hosts, SECRETS.hide_json(hosts), strict=True))
    for field, key in SHELL_LINES.items():
        if field in plan:
            plan[field] = {**plan[field], key: recorded_command(plan[field][key])}
    for field, key in CHANGED_LINES.items():
        if field in plan:
            plan[field] = _hide_key(plan[field], key)
    return plan


def _host_without_secrets(host: dict[str, Any], hidden: dict[str, Any]) -> dict[str, Any]:
    if "connection" not in host:
        return host
    users = {field: value for field, value in hidden["connection"].items() if field in USER_VARIABLES}
    return {**host, "connection": host["connection"] | users, "variables": hidden.get("variables", {})}


def _hide_key(data: dict[str, Any], key: str) -> dict[str, Any]:
    return {name: SECRETS.hide_json(value) if name == key else value for name, value in data.items()}
