"""Debian's docker-registry with TLS from its own CA, and a login by basic or token authentication."""

from __future__ import annotations

import base64
import json
import socket
import ssl
import subprocess
import time
import urllib.request
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

import bcrypt
import jwt
import trustme
from pytest_httpserver import HTTPServer
from werkzeug import Request, Response

from scaler.lab.apt import private_apt
from scaler.lab.layouts import registry as registry_files
from scaler.lab.tools import within

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

USERNAME = "robot$nodes"
# No quoting changes this part of the password.
MARKER = "Zq7hunter2"
PASSWORD = MARKER + " \"'\\:@#%{{ ä }}$x"
# The tag makes the braces literal in an inventory.
IN_INVENTORY = f"!unsafe {json.dumps(PASSWORD)}"
LOGIN = base64.b64encode(f"{USERNAME}:{PASSWORD}".encode()).decode()
REPOSITORY = "team/app"
# The registry's certificate has this name beside its address.
NAME = "registry.test"


@dataclass
class RunningRegistry:
    port: int
    ca: Path


def debian_program(package: str, cache: Path) -> Path:
    """Return the program of a Debian package with the same name, which is unpacked into ``cache`` once."""
    program = cache / package / "usr" / "bin" / package
    if not program.exists():
        with private_apt(cache) as apt:
            apt.unpack(package, cache / package)
    return program


@contextmanager
def serving(program: Path, directory: Path, address: str, image: Path, *, tokens: bool) -> Iterator[RunningRegistry]:
    """Serve the docker-archive ``image`` as REPOSITORY:1 at ``address``."""
    ca = trustme.CA()
    ca.cert_pem.write_to_path(directory / "ca.crt")
    certificate = ca.issue_cert(address, NAME)
    server_pem = str(directory / "server.pem")
    certificate.private_key_and_cert_chain_pem.write_to_path(server_pem)
    with ExitStack() as stack:
        if tokens:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            certificate.configure_cert(tls)
            issuer = stack.enter_context(HTTPServer(address, ssl_context=tls, threaded=True))
            issuer.expect_request("/token").respond_with_handler(partial(_answer_with_token, certificate))
            trusted = {"service": NAME, "issuer": NAME, "rootcertbundle": str(directory / "ca.crt")}
            auth = {"token": {"realm": issuer.url_for("/token"), **trusted}}
        else:
            hashed = bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)).decode()
            (directory / "htpasswd").write_text(f"{USERNAME}:{hashed}\n")
            auth = {"htpasswd": {"realm": NAME, "path": str(directory / "htpasswd")}}
        with socket.create_server((address, 0)) as unused:
            port = unused.getsockname()[1]
        config = {
            "version": "0.1",
            "storage": {"inmemory": {}},
            "auth": auth,
            "http": {"addr": f"{address}:{port}", "tls": {"certificate": server_pem, "key": server_pem}},
        }
        (directory / "config.yml").write_text(json.dumps(config))
        log = stack.enter_context((directory / "registry.log").open("w"))
        command = [str(program), "serve", str(directory / "config.yml")]
        process = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log, env={}))
        stack.callback(process.kill)
        assert within(30, lambda: _listens(address, port)), (directory / "registry.log").read_text()
        authorization = f"Bearer {_token(certificate)}" if tokens else f"Basic {LOGIN}"
        _push(image, directory, f"https://{address}:{port}/v2/{REPOSITORY}", authorization)
        yield RunningRegistry(port, directory / "ca.crt")


def _listens(address: str, port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex((address, port)) == 0


def _answer_with_token(certificate: trustme.LeafCert, request: Request) -> Response:
    if request.headers.get("Authorization") != f"Basic {LOGIN}":
        return Response(status=401)
    return Response(json.dumps({"token": _token(certificate)}))


def _token(certificate: trustme.LeafCert) -> str:
    access = [{"type": "repository", "name": REPOSITORY, "actions": ["pull", "push"]}]
    claims = {"iss": NAME, "aud": NAME, "exp": int(time.time()) + 600, "access": access}
    der = ssl.PEM_cert_to_DER_cert(certificate.cert_chain_pems[0].bytes().decode())
    return jwt.encode(claims, certificate.private_key_pem.bytes(), "ES256", {"x5c": [base64.b64encode(der).decode()]})


def _push(image: Path, directory: Path, url: str, authorization: str) -> None:
    tls = ssl.create_default_context(cafile=directory / "ca.crt")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))

    def send(method: str, target: str, body: bytes = b"", media_type: str = "application/octet-stream") -> str:
        headers = {"Authorization": authorization, "Content-Type": media_type}
        with opener.open(urllib.request.Request(target, body, headers, method=method)) as response:  # noqa: S310
            return str(response.headers["Location"])

    registry_files.push(directory, image)
    for blob in directory.glob("v2/**/blobs/*"):
        upload = send("POST", f"{url}/blobs/uploads/")
        send("PUT", f"{upload}&digest={blob.name}", blob.read_bytes())
    (manifest,) = directory.glob("v2/**/manifests/sha256:*")
    send("PUT", f"{url}/manifests/1", manifest.read_bytes(), "application/vnd.oci.image.manifest.v1+json")
