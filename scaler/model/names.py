"""Types for values that operators write: host names, addresses, users, ports, versions.

These values end up in command lines, unit files and Ansible variables. Each type accepts only what its standard allows,
so later code does not have to quote or escape them, except for the backslash in a user's name.
"""

from __future__ import annotations

import ipaddress
import re
from typing import Annotated, Literal

from pydantic import AfterValidator, BeforeValidator, Field

from scaler.model.endpoints import is_loopback, join_host_port

# RFC 1123, the rule for a Node's name; 63 as for a label, since the name becomes the kubernetes.io/hostname label.
_LABEL = r"[a-z0-9](?:[-a-z0-9]*[a-z0-9])?"
_NODE_NAME = re.compile(rf"{_LABEL}(?:\.{_LABEL})*")
# Resolvers accept '_' too. They read a name that ends with a number, like 10.1 or 0x7f, as an address.
_DNS_LABEL = r"[a-z0-9_](?:[-a-z0-9_]{0,61}[a-z0-9_])?"
_DNS_NAME = re.compile(rf"(?=.{{1,253}}\Z)(?:{_DNS_LABEL}\.)*(?![0-9]+\Z|0x[0-9a-f]*\Z){_DNS_LABEL}")
# Also jane.doe, jane@corp.example and CORP\jane, from LDAP and Active Directory; never an option of ssh.
_USER = re.compile(r"(?=.{1,256}\Z)\w[-\w.+]*(?:[@\\]\w[-\w.]*)?")
_VERSION = re.compile(r"[0-9]+\.[0-9]+\.[0-9]+")
_PORT = re.compile(r"[1-9][0-9]{0,4}")
_PATH = re.compile(r"/[-._/A-Za-z0-9]*")
_DOMAIN = _NODE_NAME
_BROADCAST = ipaddress.IPv4Address("255.255.255.255")
MAX_NAME = 63
# A number of nodes, like 3, or their share, like 20%.
NUMBER_OR_SHARE = "([1-9][0-9]{0,5})|([1-9][0-9]?|100)%"
# By the output of ``uname -m``.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "arm64": "arm64"}


def canonical(name: str) -> str:
    """Return a host name in lower case and without a trailing dot, which make no difference in DNS."""
    return name.lower().removesuffix(".") if name.isascii() else name


def is_address(text: str) -> bool:
    """Return whether ``text`` is meant as an IP address, even a wrong one like 999.1.1.1, and not as a name."""
    return ":" in text or bool(re.fullmatch(r"[0-9.]+", text))


def number_as_text(given: object) -> object:
    """Return a whole number as text, since YAML reads ``failure_domain: 2`` as a number."""
    if isinstance(given, bool | float):
        raise ValueError("is not text in YAML: put it in quotes")  # noqa: TRY004 - pydantic reports only this type
    return str(given) if isinstance(given, int) else given


def _node_name(text: str) -> str:
    if len(text) > MAX_NAME:
        raise ValueError(f"has {len(text)} characters, a node's name has at most {MAX_NAME}")
    if not _NODE_NAME.fullmatch(text):
        raise ValueError("is not a host name (RFC 1123: lower case letters, digits, '-' and '.' inside)")
    return text


def node_address(text: str) -> str:
    """Return the IP address in ``text``; raises ValueError unless other hosts could reach a host there."""
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        more = (
            "; Kubernetes needs the address of the host, not a name"
            if re.fullmatch(r"[\w.-]*[a-z][\w.-]*", text)
            else ""
        )
        raise ValueError(f"is not an IP address{more}") from None
    if "%" in text:
        raise ValueError("is an IPv6 address with a zone; a zone has a meaning on one host only")
    itself = getattr(address, "ipv4_mapped", None) or address
    if itself.is_multicast or itself.is_unspecified or itself.is_loopback or itself == _BROADCAST:
        raise ValueError("is not the address of a host (unspecified, loopback, multicast or broadcast)")
    return str(address)


def _ssh_host(text: str) -> str:
    if not is_address(text):
        if not _DNS_NAME.fullmatch(canonical(text)):
            raise ValueError("is not an IP address or a DNS name")
        return canonical(text)
    # A forwarded port on this machine can lead to a host.
    return str(ipaddress.ip_address(text)) if is_loopback(text) and "%" not in text else node_address(text)


def _certificate_name(text: str) -> str:
    if is_address(text) and "%" not in text:
        return str(ipaddress.ip_address(text))
    if not _DNS_NAME.fullmatch(canonical(text).removeprefix("*.")):
        raise ValueError("is not an IP address or a DNS name")
    return canonical(text)


def _ssh_endpoint(text: str) -> str:
    host, port = _host_and_port(text)
    return join_host_port(_ssh_host(host), port)


def _list_as_text(given: object) -> object:
    return ",".join(map(str, given)) if isinstance(given, list) else given


def _networks(text: str) -> str:
    try:
        parts = [ipaddress.ip_network(part) for part in re.split(", ?", text)]
    except ValueError as e:
        raise ValueError(f"is not a network: {e}") from None
    if "%" in text:
        raise ValueError("is not a network: it has a zone")
    if len({part.version for part in parts}) < len(parts):
        raise ValueError("must be one network, or an IPv4 and an IPv6 network")
    return ",".join(map(str, parts))


def _ipv6_address(text: str) -> str:
    address = ipaddress.ip_address(node_address(text))
    if not isinstance(address, ipaddress.IPv6Address) or address.is_link_local or address.ipv4_mapped:
        raise ValueError("is not a global or unique local IPv6 address")
    return str(address)


def matches(pattern: re.Pattern[str], what: str) -> AfterValidator:
    """Return a validator that refuses text that does not match ``pattern``, as not being ``what``."""

    def check(text: str) -> str:
        if not pattern.fullmatch(text):
            raise ValueError(f"is not {what}")
        return text

    return AfterValidator(check)


def _version(given: object) -> object:
    if isinstance(given, float):
        raise ValueError('is a number, in which YAML drops a last 0: write all three parts in quotes, like "1.30.4"')  # noqa: TRY004
    # kubectl and the releases of Kubernetes write v1.30.4.
    return given.strip().removeprefix("v") if isinstance(given, str) else given


def _host_and_port(text: str) -> tuple[str, str]:
    if "://" in text:
        raise ValueError("is not HOST:PORT: leave out https:// and any path")
    host, _, port = text.rpartition(":")
    if not host or not _PORT.fullmatch(port) or int(port) >= 2**16:
        raise ValueError("is not HOST:PORT")
    return host.strip("[]"), port


def _endpoint(text: str) -> str:
    host, port = _host_and_port(text)
    return join_host_port(node_address(host) if is_address(host) else _node_name(canonical(host)), port)


NodeName = Annotated[str, AfterValidator(_node_name)]
Address = Annotated[str, AfterValidator(node_address)]
Ipv6Address = Annotated[str, AfterValidator(_ipv6_address)]
SshHost = Annotated[str, AfterValidator(_ssh_host)]
CertificateName = Annotated[str, AfterValidator(_certificate_name)]
SshEndpoint = Annotated[str, AfterValidator(_ssh_endpoint)]
Architecture = Literal["amd64", "arm64"]
# One network, or the pair of a dual-stack cluster with a comma between them.
Network = Annotated[str, BeforeValidator(_list_as_text), AfterValidator(_networks)]
User = Annotated[str, BeforeValidator(number_as_text), matches(_USER, "a user's name")]
Port = Annotated[int, Field(ge=1, le=65535)]
Version = Annotated[str, BeforeValidator(_version), matches(_VERSION, "a version like 1.20.2")]
RemotePath = Annotated[str, matches(_PATH, "an absolute path of letters, digits, '.', '_', '-' and '/'")]
Word = Annotated[str, matches(re.compile(r"[a-z][a-z0-9-]*"), "a plain word")]
Domain = Annotated[str, matches(_DOMAIN, "a domain name")]
Endpoint = Annotated[str, AfterValidator(_endpoint)]
# <component>/v<version>/linux-<arch>/<name>.tar in the store.
ArchivePath = Annotated[
    str,
    matches(
        re.compile(r"[-a-z0-9]+/v[-._A-Za-z0-9]+/linux-[a-z0-9]+/[-._A-Za-z0-9]+\.tar"),
        "an archive's path in the store",
    ),
]
_IMAGE = re.compile(r"[-a-z0-9./_:]+(:[-A-Za-z0-9_.]+)?(@sha256:[0-9a-f]+)?")
ImageName = Annotated[str, matches(_IMAGE, "an image's name")]


def natural_key(name: str) -> list[tuple[bool, int, str]]:
    """Return a sort key that puts n2 before n10."""
    return [(part.isdigit(), int(part) if part.isdigit() else 0, part) for part in re.findall(r"\d+|\D+", name)]
