"""Decide what becomes of a file that was changed by hand when scaler has a new text for it, and show the difference."""

from __future__ import annotations

import difflib
import re
from collections import Counter
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, NamedTuple

from scaler.model import backend_lines

if TYPE_CHECKING:
    from collections.abc import Callable

# The section with the masters in scaler's templates for HAProxy and nginx.
SECTION = "masters"
_SHOWN_LINES = 60
_ETCD_SERVERS = re.compile(r"""(?m)^([ \t]*ETCD_SERVERS=["']?)((?:\\\r?\n[ \t]*|[^\s"'])*)""")
_ETCD_BOOTSTRAP = re.compile(r"ETCD_INITIAL_CLUSTER|initial-cluster")
_VIRTUAL_ADDRESSES = re.compile(r"virtual_ipaddress\s*\{[^}]*\}")
_INSTANCE = re.compile(r"(?ms)^[ \t]*vrrp_instance\s+api\b.*?(?=^[ \t]*vrrp_instance\s|\Z)")
_PEERS = re.compile(r"(?m)^[ \t]*unicast_peer\s*\{[^\n}]*\n([^}]*?)[ \t]*\}")
_PEER = re.compile(r"(?m)^[ \t]*([0-9a-fA-F]*[.:][0-9a-fA-F.:]+)(?!\S).*\n?")
_PRIORITY = re.compile(r"(?m)(^[ \t]*priority[ \t]+)(\d+)")
_SECRET = re.compile(
    r"(?i)(?<!proxy_)(?<!fastcgi_)pass|pwd|secret|token|auth|credential|bearer|key\b|://[^/\s]*@"
    r"|[a-z0-9]{24}|[a-z0-9+/]{40}"
)
_KEYWORD = re.compile(r"\s*(?:[A-Za-z_.-]{1,23}(?=\s|[=:]\s*[^=\s]))?")


class MemberLines(NamedTuple):
    """The lines of one kind of file that name members.

    ``update`` takes the edited text, the last rendered one and the new one; it returns None if it finds no such lines.
    """

    update: Callable[[str, str, str], str | None]
    is_line: Callable[[str], object]


def keep_edits(edited: str, last: str | None, new: str, members: str = "") -> str | None:
    """Return the ``edited`` text with the members of the ``new`` one; None if that has other changes which it lacks.

    ``last`` is what scaler rendered before the edit. If that is unknown, every other difference counts as an edit.
    """
    kind = _KINDS[members]
    text = kind.update(edited, last or "", new)
    if text is None or last is None:
        return text
    before, after, found = (_settings(each, kind) for each in (last, new, text))
    added = all(found[line] >= after[line] for line in after - before)
    removed = all(found[line] <= after[line] for line in before - after)
    return text if added and removed else None


def without_members(text: str, members: str) -> str:
    """Return ``text`` without the lines that change with the cluster's members or with its VIP."""
    lines = _VIRTUAL_ADDRESSES.sub("", text).split("\n")
    return "\n".join(line for line in lines if not (_KINDS[members].is_line(line) or _ETCD_BOOTSTRAP.match(line)))


def may_overwrite(path: str, overwrite_files: object) -> bool:
    """Return whether the variable ``overwrite_files``, a list or a text with commas, has a pattern for ``path``."""
    patterns = overwrite_files if isinstance(overwrite_files, list) else str(overwrite_files or "").split(",")
    return any(fnmatchcase(path, str(pattern)) for pattern in patterns)


def difference(old: str, new: str, old_title: str, new_title: str) -> str:
    """Return the lines that differ, without values that may be secrets."""
    lines = [[line.rstrip("\r") for line in text.split("\n")] for text in (old, new)]
    diff = list(difflib.unified_diff(lines[0], lines[1], old_title, new_title, n=0, lineterm=""))
    shown = diff[:2] + [line[0] + _hidden(line[1:]) for line in diff[2:]]
    more = [f"and {len(shown) - _SHOWN_LINES} more lines"] if len(shown) > _SHOWN_LINES else []
    return "\n".join([*shown[:_SHOWN_LINES], *more])


def without_secrets(text: str, rendered: str) -> str:
    """Return ``text`` without values that may be secrets, in the lines that scaler has not ``rendered``."""
    own = set(rendered.split("\n"))
    return "\n".join(line if line in own else _hidden(line) for line in text.split("\n"))


def etcd_servers(text: str) -> list[str]:
    """Return the URLs in the API server's environment file."""
    values = [value for _, value in _ETCD_SERVERS.findall(text)]
    return re.findall(r"[^,\s\\]+", values[-1]) if values else []


def peers(text: str) -> list[str]:
    """Return the unicast peers of scaler's VRRP instance in Keepalived's configuration."""
    instance = _INSTANCE.search(text)
    block = _PEERS.search(instance[0]) if instance else None
    return _PEER.findall(block[1]) if block else []


def priority(text: str) -> int:
    """Return the priority of scaler's VRRP instance; 0 if the configuration has no such instance."""
    instance = _INSTANCE.search(text)
    found = _PRIORITY.search(instance[0]) if instance else None
    return int(found[2]) if found else 0


def vrrp_setting(text: str, keyword: str) -> str:
    """Return a setting of scaler's VRRP instance, like its interface; empty if the configuration lacks it."""
    instance = _INSTANCE.search(text)
    found = re.search(rf"(?m)^[ \t]*{keyword}[ \t]+(\S+)", instance[0]) if instance else None
    return found[1] if found else ""


def with_priority_for(text: str, vip: str, value: int) -> str | None:
    """Return Keepalived's configuration with this priority in the instance that has ``vip``; None if it has none."""
    for instance in re.finditer(r"(?ms)^[ \t]*vrrp_instance\s.*?(?=^[ \t]*vrrp_instance\s|\Z)", text):
        found = _PRIORITY.search(text, *instance.span())
        if found and re.search(rf"(?m)^[^#!\n]*(?<![\w.:]){re.escape(vip)}(?![\w.:])", instance[0]):
            return f"{text[: found.start(2)]}{value}{text[found.end(2) :]}"
    return None


def _hidden(line: str) -> str:
    keyword = _KEYWORD.match(line)
    shown = f"{keyword[0] if keyword else ''} (hidden)" if _SECRET.search(line) else line
    # The text is the host's: it must not control the terminal.
    return re.sub(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]", "?", shown)


def _settings(text: str, kind: MemberLines) -> Counter[str]:
    """Return the lines without comments, empty lines and members."""
    lines = (" ".join(line.split()) for line in text.split("\n") if not kind.is_line(line))
    return Counter(line for line in lines if line and not line.startswith("#"))


def _with_backends(edited: str, last: str, new: str) -> str | None:
    wanted = backend_lines.addresses_by_name(new)
    known = backend_lines.addresses_by_name(last) | wanted
    port = backend_lines.rendered_port(new)
    if not backend_lines.backends(edited, known, SECTION, port=port):
        return None
    return backend_lines.with_backends(edited, known, wanted, section=SECTION, port=port)


def _with_etcd_servers(edited: str, _last: str, new: str) -> str:
    value = ",".join(etcd_servers(new))
    text, count = _ETCD_SERVERS.subn(lambda found: found[1] + value, edited)
    return text if count else edited.removesuffix("\n") + f"\nETCD_SERVERS={value}\n"


def _with_peers(edited: str, last: str, new: str) -> str | None:
    """Add and delete peers, and set the priority, which follows their order; what was set by hand stays."""
    instance = _INSTANCE.search(edited)
    if not instance:
        return None
    text, before, after = instance[0], _PRIORITY.search(last), _PRIORITY.search(new)
    if before and after:
        text = _PRIORITY.sub(lambda found: found[1] + after[2] if found[2] == before[2] else found[0], text)
    removed = set(peers(last)) - set(peers(new))
    added = [peer for peer in peers(new) if peer not in peers(edited)]
    if block := _PEERS.search(text):
        end = "\r\n" if "\r\n" in block[0] else "\n"
        lines = _PEER.sub(lambda found: "" if found[1] in removed else found[0], block[1])
        lines += "".join(f"        {peer}{end}" for peer in added)
        text = text[: block.start(1)] + lines + text[block.end(1) :]
    elif not set(added) <= set(peers(last)) | set(text.split()):
        return None
    return edited[: instance.start()] + text + edited[instance.end() :]


_KINDS = {
    "": MemberLines(lambda edited, _last, _new: edited, lambda _: False),
    "backends": MemberLines(_with_backends, backend_lines.is_backend),
    "etcd_servers": MemberLines(_with_etcd_servers, _ETCD_SERVERS.match),
    "peers": MemberLines(_with_peers, lambda line: _PEER.match(line) or _PRIORITY.match(line)),
}
