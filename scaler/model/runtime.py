"""Types for the variables with which containerd reaches registries: a proxy, its exceptions, and mirrors."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Annotated
from urllib.parse import quote

from pydantic import AfterValidator, BeforeValidator

from scaler.model.names import matches

if TYPE_CHECKING:
    from collections.abc import Iterable

_HOST_PORT = r"(?:[A-Za-z0-9_][-\w.]*|\[[0-9A-Fa-f:.]+\])(?::[0-9]{1,5})?"
_PROXY = re.compile(rf"(?:(https?)://|(?!\w+://))(?:([^\x00-\x1f]+)@)?({_HOST_PORT})/?", re.ASCII)
_MIRROR = re.compile(rf"https?://{_HOST_PORT}(?:/[-\w.~]+)*/?", re.ASCII)
_EXCEPTION = re.compile(r"[-\w.:/*\[\]]+", re.ASCII)


def proxy_url(text: str) -> str:
    """Return the URL of a proxy in the form that Go reads: special characters of the login are percent-encoded.

    Those that are encoded already stay as they are.
    """
    parts = _PROXY.fullmatch(text)
    if parts is None:
        raise ValueError(
            "is not the URL of a proxy, like http://proxy.example.com:3128 or http://USER:PASSWORD@HOST:PORT"
        )
    scheme, login, server = parts.groups()
    encoded = re.sub(r"%(?![0-9A-Fa-f]{2})", "%25", quote(login, safe="%:")) + "@" if login else ""
    return f"{scheme or 'http'}://{encoded}{server}"


def _entries[T](given: T) -> T | list[str]:
    """Return a list for a text with commas, as NO_PROXY is usually written."""
    return [each.strip() for each in given.split(",") if each.strip()] if isinstance(given, str) else given


def proxy_environment(
    proxy: str, exceptions: str | Iterable[str], *, networks: Iterable[str], domain: str, endpoint: str
) -> dict[str, str]:
    """Return the environment with which containerd uses ``proxy``, except for the cluster and ``exceptions``.

    CNI plugins inherit it, and connect to the API through its Service or at ``endpoint``.
    """
    api = endpoint.rpartition(":")[0].strip("[]")
    own = ["localhost", "127.0.0.1", "::1", *networks, api, ".svc", f".{domain}"]
    direct = dict.fromkeys([*own, *_entries(exceptions)])
    return {"HTTP_PROXY": proxy_url(proxy), "HTTPS_PROXY": proxy_url(proxy), "NO_PROXY": ",".join(direct)}


def _each_once(mirrors: tuple[str, ...]) -> tuple[str, ...]:
    """Leave out repetitions, with which containerd would ignore the whole file."""
    return tuple(dict.fromkeys(url.rstrip("/") for url in mirrors))


Proxy = Annotated[str, AfterValidator(lambda text: text and proxy_url(text))]
NoProxy = Annotated[
    tuple[Annotated[str, matches(_EXCEPTION, "a host, a domain or a network")], ...], BeforeValidator(_entries)
]
Registry = Annotated[
    str,
    matches(
        re.compile(r"(?:localhost|[a-z0-9][-a-z0-9]*(?=[.:])[-a-z0-9.]*)(?::[0-9]{1,5})?"),
        "the name of a registry, like docker.io",
    ),
]
Mirror = Annotated[str, matches(_MIRROR, "the URL of a mirror without a login, like https://mirror.example.com")]
RegistryMirrors = dict[Registry, Annotated[tuple[Mirror, ...], BeforeValidator(_entries), AfterValidator(_each_once)]]
