"""Read and change the line of a server of HAProxy or nginx; every other byte stays."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

MARK = " # disabled by scaler"
_ADDRESS = (
    r"""["']?(?:(?:ipv|tcp)[46]?@)?(?P<host>\[[\da-fA-F:.]+\]|[\da-fA-F:]*:[\da-fA-F]*:[\da-fA-F]+(?=:)|[\w.-]+)"""
)
_PORT = r"""(?::(?P<port>[^\s;#"']*))?["']?(?![^\s;#])"""
_COMMENT = r"\s*(?:#\s*(?P<comment>.*))?"
_HAPROXY_SERVER = re.compile(rf"\s*server\s+(?P<label>[\w.:-]+)\s+{_ADDRESS}{_PORT}(?P<options>[^#]*?){_COMMENT}")
_NGINX_SERVER = re.compile(rf"\s*server\s+(?P<label>){_ADDRESS}{_PORT}(?P<options>[^;{{}}#]*?)\s*;{_COMMENT}")
# What is not copied to another server's line: its comment, its unique IDs, and that it is out of service.
_NOT_COPIED = re.compile(r"[ \t]*#[^\r]*|[ \t]+(?:(?:id|guid)[ \t]+[^\s#]+|down|disabled)(?![^\s;#])")
# Options whose value may be the server's own name or address.
_OWN_VALUE = re.compile(r"(\s(?:addr|cookie|verifyhost|check-sni)\s+|\ssni\s+str\()([\w.:-]+)")


def parse_server(text: str) -> re.Match[str] | None:
    """Return the parts of a text that is one server."""
    is_nginx = text.partition("#")[0].rstrip().endswith((";", "{", "}"))
    return (_NGINX_SERVER if is_nginx else _HAPROXY_SERVER).fullmatch(text)


def resolve(host: str, known: Mapping[str, str]) -> str:
    """Return the address of ``host`` if it is one of the ``known`` names, and else ``host``."""
    return next((address for name, address in known.items() if name.lower() == host.lower().rstrip(".")), host)


class ServerLine(NamedTuple):
    """A server in the line with the index ``at``; it cannot be edited unless it ``has_own_line``."""

    section: str
    at: int
    text: str
    has_own_line: bool = True

    @property
    def parts(self) -> re.Match[str]:
        """The label, which only HAProxy has, the host, the port, the options and the comment."""
        found = parse_server(self.text)
        if not found:
            raise ValueError(self.text)
        return found

    @property
    def host(self) -> str:
        """The address or the name."""
        return self.parts["host"].strip("[]")

    @property
    def runtime_name(self) -> str:
        """The name on HAProxy's admin socket."""
        return f"{self.section}/{self.parts['label']}"

    @property
    def is_marked(self) -> bool:
        """Whether scaler has disabled it."""
        return MARK in self.text

    @property
    def is_disabled(self) -> bool:
        """Whether the file disables it, whoever wrote that."""
        return self._keyword in self.parts["options"].split()

    @property
    def is_backup(self) -> bool:
        """Whether it gets connections only if all others are down."""
        return "backup" in self.parts["options"].split()

    @property
    def _keyword(self) -> str:
        return "disabled" if self.parts["label"] else "down"

    def disabled(self) -> ServerLine:
        """Return the line with the keyword and scaler's mark. It is no comment, since other lines may refer to it."""
        if self.is_disabled:
            return self
        end = self.parts.end("options")
        rest = self.text[end:].replace(MARK, "").removesuffix("\r")
        ending = "\r" if self.text.endswith("\r") else ""
        return self._replace(text=f"{self.text[:end]} {self._keyword}{rest}{MARK}{ending}")

    def enabled(self) -> ServerLine:
        """Return the line as it was before scaler disabled it."""
        if not self.is_marked:
            return self
        start, end = self.parts.span("options")
        options = re.sub(rf"\s{self._keyword}(?!\S)", "", self.parts["options"])
        return self._replace(text=self.text[:start] + options + self.text[end:].replace(MARK, ""))

    def text_for(self, known: Mapping[str, str], name: str, label: str, address: str) -> str:
        """Return the line of a new server with this indentation and these options; ``known`` has addresses by name."""
        parts, old_address = self.parts, resolve(self.host, known)
        head = self.text[: parts.start("host")]
        if parts["label"]:
            head = f"{head[: parts.start('label')]}{label}{head[parts.end('label') :]}"

        def own(option: re.Match[str]) -> str:
            is_old_host = resolve(option[2], known) == old_address
            if option[2] == old_address or (option[1].strip() == "addr" and is_old_host):
                return option[1] + address
            return option[1] + name if is_old_host or option[2] == parts["label"] else option[0]

        options = _OWN_VALUE.sub(own, _NOT_COPIED.sub("", self.text[parts.end("host") :]))
        return head + (f"[{address}]" if ":" in address else address) + options

    def copy_for(self, name: str, address: str, old_name: str, labels: Collection[str]) -> ServerLine:
        """Return the line of another host with the same options; its label is none of ``labels``."""
        old_label = self.parts["label"]
        label, replaced = re.subn(rf"(?<![a-z\d]){re.escape(old_name)}(?![a-z\d])", name, old_label)
        first_choice = label if replaced else name
        choices = [first_choice, *(f"{first_choice}-{number + 2}" for number in range(len(labels)))]
        label = next(choice for choice in choices if choice not in labels)
        text = self.text_for({old_name: self.host}, name, label, address)
        text = re.sub(r"(\scookie\s+)\S+", rf"\g<1>{label}", text)
        text = re.sub(rf"(\strack\s+\S+/){re.escape(old_label)}(?!\S)", rf"\g<1>{label}", text)
        text = re.sub(rf"(\strack\s+\S*?)\b{re.escape(old_name)}(?![a-z\d])", rf"\g<1>{name}", text)
        return self._replace(text=text)


def with_lines(text: str, changed: Mapping[int, ServerLine | None], added: Iterable[ServerLine] = ()) -> str:
    """Return ``text`` with the ``changed`` lines, where None deletes one; an ``added`` line follows its original."""
    groups = [[line] for line in text.split("\n")]
    for at, server in changed.items():
        groups[at] = [server.text] if server else []
    for server in added:
        groups[server.at].append(server.text)
    return "\n".join(line for group in groups for line in group)
