"""Refuse values of the roles' variables that would change the meaning of the unit or file that they are written to."""

from __future__ import annotations

import re

# Everything that systemd, YAML or Python reads as the end of a line, and other control characters except the tab.
_CONTROL = re.compile("[\x00-\x08\x0a-\x1f\x7f\x85\u2028\u2029]")
# Special in units, TOML, YAML, or the files of HAProxy, nginx and Keepalived.
_SPECIAL = re.compile(r"""[\s"'\\%$#;{}]""")
_SEVERAL_WORDS = frozenset({"keepalived_python", "lb_bind", "nginx_user", "pod_routes_python"})
# Paths on this machine, which are written to no file.
_LOCAL = ("_pki", "_kubeconfig", "ca_certificate")
_WITH_ENVIRONMENT = ("kubelet", "etcd", "kube_apiserver", "kube_controller_manager", "kube_scheduler")
_VARIABLE = (re.compile(r"""[A-Za-z_]\w*=.*|(["'])[A-Za-z_]\w*=.*\1""", re.ASCII), "NAME=VALUE")
_CHOICES = {"cgroup_driver": ("cgroupfs", "systemd")}
# The form of each entry of a list, and its description.
_ENTRIES = {
    **{f"{role}_environment": _VARIABLE for role in _WITH_ENVIRONMENT},
    "host_sysctls": (re.compile(r"\s*(?:[#;].*|-\S+|[^\s=][^=]*=.*|)"), "NAME = VALUE"),
}


def problem(name: str, value: object) -> str:
    """Return why ``value`` cannot be used for the variable ``name``; empty if it can.

    Mappings of fields and flags are not restricted, since they are quoted. The value is not part of the message: it may
    have a password.
    """
    if name in _CHOICES and value not in _CHOICES[name]:
        return f"must be {' or '.join(_CHOICES[name])}"
    if isinstance(value, str):
        return _of_text(name, value)
    if not isinstance(value, list):
        return ""
    return next((f"entry {n} {why}" for n, entry in enumerate(value, 1) if (why := _of_entry(name, entry))), "")


def form_of(name: str) -> str:
    """Return how the list ``name`` is written; empty if its entries have no fixed form."""
    if name not in _ENTRIES:
        return ""
    _, described = _ENTRIES[name]
    return f'{name}: ["{described}"]'


def _of_entry(name: str, entry: object) -> str:
    if name not in _ENTRIES:
        texts = entry.values() if isinstance(entry, dict) else [entry]
        return next(filter(None, (_of_text(name, str(text)) for text in texts)), "")
    form, described = _ENTRIES[name]
    if not isinstance(entry, str):
        return f"is not a text like {described}"
    for line in entry.split("\n") if name == "host_sysctls" else [entry]:
        if why := _control(line) or ("" if form.fullmatch(line) else f"is not {described}"):
            return why
    return ""


def _of_text(name: str, text: str) -> str:
    special = _SPECIAL.search(text.replace(" ", "") if name in _SEVERAL_WORDS else text)
    if _control(text) or not special or name.endswith(_LOCAL):
        return _control(text)
    return f"has the character {special[0]!r}, which has a special meaning in the file on the host"


def _control(text: str) -> str:
    return "has a line break or another control character" if _CONTROL.search(text) else ""
