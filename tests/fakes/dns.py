"""A resolver that knows only the names of a test, so that no real one is queried."""

from __future__ import annotations

import socket
from typing import Any

from scaler.model.names import is_address

_SYSTEM = socket.getaddrinfo


class Dns(dict[str, list[str]]):
    """The addresses of each name."""

    def getaddrinfo(self, host: str | None, *more: Any, **named: Any) -> list[Any]:
        """Answer as ``socket.getaddrinfo`` does."""
        if not host or host == "localhost" or is_address(host):
            return _SYSTEM(host, *more, **named)
        addresses = self.get(host.lower().removesuffix("."))
        if not addresses:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [answer for address in addresses for answer in _SYSTEM(address, *more, **named)]
