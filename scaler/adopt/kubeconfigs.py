"""Turn a kubeconfig of a master into one for this machine: its files embedded, and a server that others can reach."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import yaml
from cryptography import x509
from cryptography.x509.oid import NameOID
from pydantic import SecretStr

from scaler.adopt.model import Administrator
from scaler.clients.kube.kubeconfig_export import export
from scaler.errors import InputError
from scaler.model.endpoints import is_loopback
from scaler.pki import names
from scaler.pki.certificates import alternative_names

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.adopt.model import HostReading

_EMBEDDED = ("certificate-authority", "client-certificate", "client-key")
_ADMINISTRATORS = {"system:masters", "kubeadm:cluster-admins"}


def portable(found: Administrator, server: str, certified_as: str = "") -> str:
    """Return ``found`` with only its current context, its files embedded, and ``server`` (HOST:PORT).

    Raises InputError if it is not a kubeconfig, or names a file that could not be read.
    """
    try:
        config = yaml.safe_load(found.text.get_secret_value())
        name = config["current-context"]
        context = next(each["context"] for each in config["contexts"] if each["name"] == name)
        cluster = dict(next(each["cluster"] for each in config["clusters"] if each["name"] == context["cluster"]))
        user = dict(next(each["user"] for each in config["users"] if each["name"] == context["user"]))
    except yaml.YAMLError, KeyError, TypeError, ValueError, StopIteration:
        # The cause would quote the file, which has a key.
        raise InputError(f"{found.path} is not a kubeconfig with a current context") from None
    for part in (cluster, user):
        _embed(found, part)
    cluster["server"] = f"https://{server}"
    if certified_as:
        cluster["tls-server-name"] = certified_as
    return yaml.safe_dump(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": context["cluster"], "cluster": cluster}],
            "users": [{"name": context["user"], "user": user}],
            "contexts": [{"name": name, "context": context}],
            "current-context": name,
        },
        sort_keys=False,
    )


def read_local(path: Path) -> Administrator:
    """Return the current context of the kubeconfig ``path``; raises InputError if it is none."""
    return Administrator(path=str(path), text=SecretStr(yaml.safe_dump(export(path, "default").document())))


def server_name(masters: Sequence[HostReading], workers: Sequence[HostReading] = ()) -> str:
    """Return a name that the certificates of all API servers have, if one of them lacks its master's address.

    The name that kubelets use comes first, and loopback last: the certificates of kubelets may have that too.
    """
    if not any(map(lacks_address, masters)):
        return ""
    certificates = list(filter(None, map(_serving_certificate, masters)))
    kubelets = filter(None, (host.unit("kubelet") for host in (*workers, *masters)))
    used = [endpoint_of(unit.api.server)[0] for unit in kubelets if unit.api]
    listed = [name.replace("*", "kubernetes") for name in alternative_names(certificates[0])]
    for name in sorted([*used, "kubernetes", *listed], key=is_loopback):
        if not any(names.missing(pem.encode(), [name]) for pem in certificates):
            return name
    return ""


def lacks_address(master: HostReading) -> bool:
    """Return whether the certificate of the API server is known to lack the master's address."""
    pem = _serving_certificate(master)
    return bool(pem) and master.address not in alternative_names(pem)


def _serving_certificate(master: HostReading) -> str:
    """Return the API server's certificate; empty if its names cannot be read."""
    file = master.setting("kube-apiserver", "tls-cert-file")
    pem = "".join(master.facts.certificates.get(file.value, ())[:1]) if file else ""
    return pem if alternative_names(pem) else ""


def _embed(found: Administrator, part: dict[str, Any]) -> None:
    for field in _EMBEDDED:
        if path := part.pop(field, None):
            content = found.files.get(str(path))
            if content is None or not content.get_secret_value():
                raise InputError(f"{found.path} names {path}, which cannot be read")
            part[f"{field}-data"] = content.get_secret_value()


def with_server(text: str, server: str) -> str:
    """Return a portable kubeconfig with another server (HOST:PORT)."""
    config = yaml.safe_load(text)
    config["clusters"][0]["cluster"]["server"] = f"https://{server}"
    return yaml.safe_dump(config, sort_keys=False)


def with_server_name(text: str, name: str) -> str:
    """Return a portable kubeconfig that verifies the API server by ``name``."""
    config = yaml.safe_load(text)
    config["clusters"][0]["cluster"]["tls-server-name"] = name
    return yaml.safe_dump(config, sort_keys=False)


def groups(text: str) -> tuple[str, set[str]]:
    """Return user and groups of the client certificate in a portable kubeconfig; empty if it has none."""
    user = yaml.safe_load(text)["users"][0]["user"]
    data = user.get("client-certificate-data", "")
    if not data:
        return "", set()
    try:
        subject = x509.load_pem_x509_certificate(base64.b64decode(data)).subject
    except ValueError:
        return "", set()
    name = next((str(each.value) for each in subject.get_attributes_for_oid(NameOID.COMMON_NAME)), "")
    return name, {str(each.value) for each in subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)}


def is_administrator(text: str) -> bool:
    """Return whether the user of a portable kubeconfig is in a group that may do everything."""
    return bool(groups(text)[1] & _ADMINISTRATORS)


def endpoint_of(server: str) -> tuple[str, int]:
    """Return host and port of the URL of an API server."""
    parts = urlsplit(server)
    return parts.hostname or "", parts.port or (80 if parts.scheme == "http" else 443)
