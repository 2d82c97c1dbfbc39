"""Publish a store's files as their projects do, and push images to the registry of ``tests.servers.registry``."""

from __future__ import annotations

import hashlib
import io
import tarfile
from collections import defaultdict
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from werkzeug import Response

from scaler.clients.local.files import sha256
from scaler.clients.local.process import run
from scaler.clients.local.releases import RELEASES
from tests.servers.registry import PASSWORD, USERNAME

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from pytest_httpserver import HTTPServer


def publish(server: HTTPServer, directories: Iterable[Path]) -> None:
    """Serve each directory COMPONENT/vVERSION/linux-ARCH of a store as a release, with its published digests."""
    sums = defaultdict[str, str](str)
    for directory in directories:
        component, version, platform = directory.parts[-3:]
        release = RELEASES[component]
        files = [file for file in directory.iterdir() if file.name != "SHA256SUMS"]
        for url, file in {release.url(version[1:], platform[6:], file.name): file for file in files}.items():
            path = urlsplit(url).path
            handler = server.expect_request(path)
            if path.endswith("gz"):
                content = _compress(files)
                digest = hashlib.sha256(content).hexdigest()
                handler.respond_with_data(content)
            else:
                digest = sha256(file)
                handler.respond_with_handler(lambda _, file=file: Response(file.read_bytes()))  # type: ignore[misc]
            parent, _, name = path.rpartition("/")
            beside = path + release.sums if release.sums.startswith(".") else f"{parent}/{release.sums}"
            sums[beside] += f"{digest}  {name}\n"
    for path, lines in sums.items():
        server.expect_request(path).respond_with_data(lines)


def _compress(files: Iterable[Path]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz", compresslevel=0, dereference=True) as archive:
        for file in files:
            archive.add(file, f"bin/{file.name}")
    return buffer.getvalue()


def push(source: str, name: str, ca: Path, *options: str) -> str:
    """Copy skopeo's ``source`` to the registry under ``name``; return its digest there."""
    digest = ca.with_name("digest")
    access = [f"--dest-cert-dir={ca.parent}", f"--dest-creds={USERNAME}:{PASSWORD}"]
    run(["skopeo", "copy", *access, f"--digestfile={digest}", *options, source, f"docker://{name}"], timeout=300)
    return digest.read_text()
