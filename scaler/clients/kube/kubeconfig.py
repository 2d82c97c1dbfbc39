"""Read the admin kubeconfig: the server it names and the CA it trusts."""

from __future__ import annotations

import base64
import hashlib
import re
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from functools import lru_cache
from typing import TYPE_CHECKING, Any, NamedTuple

import yaml

from scaler.clients import pins
from scaler.clients.local import safe_yaml, text
from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path

# The environment of kubectl for a self-managed cluster, whose network is not behind the operator's proxy.
WITHOUT_PROXY = dict.fromkeys(("HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "ALL_PROXY", "KUBECONFIG"), "")
_CA_DATA = "certificate-authority-data"


class Kubeconfig(NamedTuple):
    """The parts of a kubeconfig that scaler uses."""

    server: str
    ca_data: str
    server_name: str = ""

    @property
    def ca(self) -> bytes:
        """The certificates of the CAs, PEM."""
        return base64.b64decode(self.ca_data)


def read(path: Path) -> Kubeconfig:
    """Read the current context's cluster; raises InputError if the file is not a kubeconfig."""
    with _current_context(path) as (config, context):
        cluster = next(c["cluster"] for c in config["clusters"] if c["name"] == context["cluster"])
        data = cluster.get("certificate-authority-data")
        ca = base64.b64decode(data) if data else (path.parent / cluster["certificate-authority"]).read_bytes()
        # Python's ssl takes only ASCII; anything else is in comments.
        data = base64.b64encode(ca.decode("ascii", "ignore").encode()).decode()
        return Kubeconfig(cluster["server"], data, cluster.get("tls-server-name", ""))


def client_certificate(path: Path) -> bytes:
    """Return the current context's client certificate, PEM; empty if its user has another authentication method."""
    with _current_context(path) as (config, context):
        user = _user_of(config, context)
        if data := user.get("client-certificate-data"):
            return base64.b64decode(data)
        return (path.parent / file).read_bytes() if (file := user.get("client-certificate")) else b""


def token_file(path: Path) -> str:
    """Return the ``tokenFile`` of the current context's user; empty if it has another authentication method."""
    with _current_context(path) as (config, context):
        return _user_of(config, context).get("tokenFile", "")


def _user_of(config: Mapping[str, Any], context: Mapping[str, str]) -> dict[str, str]:
    return next((each["user"] for each in config.get("users") or () if each["name"] == context.get("user")), {})


def expiry_message(path: Path) -> str:
    """Return a message if the client certificate in the kubeconfig has expired."""
    from cryptography import x509  # noqa: PLC0415 - slow to load, and needed only after an error

    try:
        ends = x509.load_pem_x509_certificate(client_certificate(path)).not_valid_after_utc
    except InputError, ValueError:
        return ""
    return f"the client certificate in {path} expired on {ends:%Y-%m-%d}" if ends < datetime.now(UTC) else ""


class KubectlDumper(yaml.SafeDumper):
    """Also quote the names that kubectl, unlike PyYAML, would read as a boolean or a number."""


KubectlDumper.add_implicit_resolver("!other", re.compile(r"(y|n|\d+(\.\d*)?e-?\d+|0o\d+|0\d+)$"), None)


def render(server: str, ca: str, user: Mapping[str, str], *, cluster: str = "default", name: str = "") -> bytes:
    """Return a kubeconfig with the credentials ``user``, under the user's ``name`` if any; ``ca`` is in base64."""
    return render_for({"server": server, "certificate-authority-data": ca}, user, cluster=cluster, name=name)


def render_for(
    server: Mapping[str, str], user: Mapping[str, str], *, cluster: str = "default", name: str = ""
) -> bytes:
    """Return a kubeconfig like ``render``; ``server`` has all fields of its cluster."""
    context, name = (f"{name}@{cluster}", name) if name else ("default", "default")
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": cluster, "cluster": server}],
        "users": [{"name": name, "user": user}],
        "contexts": [{"name": context, "context": {"cluster": cluster, "user": name}}],
        "current-context": context,
    }
    return yaml.dump(config, Dumper=KubectlDumper, sort_keys=False).encode()


def embedded_user(certificate: bytes, key: bytes) -> dict[str, str]:
    """Return the user of a kubeconfig that has its certificate and key in it."""
    return {
        "client-certificate-data": base64.b64encode(certificate).decode(),
        "client-key-data": base64.b64encode(key).decode(),
    }


def document(path: Path, pin: pins.Pin | None = None) -> Any:  # noqa: ANN401 - any YAML value
    """Return what the kubeconfig has, which callers must not change; it is parsed only if its text is new.

    With a ``pin``, by default the command's, the current context stays that of the first read. While the file lacks
    that context, or has another cluster in it, the last version with the right cluster is returned.
    """
    if pin := pin or pins.find(path):
        with suppress(InputError, OSError, AttributeError, KeyError, TypeError, StopIteration, ValueError):
            _update(path, pin)
        if pin.document:
            return pin.document
        if first := pin.identity:
            raise InputError(
                f"{path} no longer has context {first.context} with the server {first.server} and its CA",
                hint="restore the context; to use another one, restart the job or server that runs this command",
            )
    try:
        return _load(path, text.read(path))
    except OSError as e:
        raise _missing(path, e.strerror or "cannot be read") from e


def _update(path: Path, pin: pins.Pin) -> None:
    """Store the present version of the pinned context in ``pin``, if it is complete and of the same cluster."""
    config = _load(path, text.read(path))

    def entry(kind: str, name: object) -> dict[str, Any]:
        entries: list[dict[str, Any]] = config[f"{kind}s"]
        return next(each for each in entries if str(each["name"]) == str(name))

    context = entry("context", pin.identity.context if pin.identity else config["current-context"])
    cluster, user = (entry(kind, context["context"][kind]) for kind in ("cluster", "user"))
    fields = dict(cluster["cluster"])
    if (file := fields.get("certificate-authority")) and not fields.get(_CA_DATA):
        fields[_CA_DATA] = base64.b64encode((path.parent / file).read_bytes()).decode()
    found = pins.PinnedCluster(str(context["name"]), str(fields["server"]), _ca_keys(fields.get(_CA_DATA) or ""))
    if pin.identity is None or pin.is_same(pin.identity, found):
        entries = {"contexts": [context], "clusters": [{**cluster, "cluster": fields}], "users": [user]}
        pin.document, pin.identity = {"current-context": context["name"], **entries}, found


@lru_cache(maxsize=16)
def _ca_keys(data: str) -> list[str]:
    """Return a digest of each CA's key; like Kubernetes, ignore blocks that cannot be read."""
    from cryptography import exceptions, x509  # noqa: PLC0415 - slow to load
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat  # noqa: PLC0415 - slow to load

    found = []
    for block in re.split(b"(?=-----BEGIN )", base64.b64decode(data)):
        with suppress(ValueError, x509.InvalidVersion, exceptions.UnsupportedAlgorithm):
            key = x509.load_pem_x509_certificate(block).public_key()
            found.append(hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).hexdigest())
    return found


def kubectl_options(path: Path) -> list[str]:
    """Return the options for the kubeconfig and its pinned context; raises InputError as ``document`` does."""
    context = [f"--context={document(path)['current-context']}"] if pins.find(path) else []
    return [f"--kubeconfig={path}", *context]


_load = lru_cache(maxsize=16)(safe_yaml.load)


def must_exist(path: Path) -> None:
    """Raise InputError if there is no file ``path``: kubectl would query localhost instead."""
    if not path.is_file():
        raise _missing(path, "no such file")


def _missing(path: Path | str, why: str) -> InputError:
    return InputError(
        f"{path}: {why}",
        hint="copy an administrator's kubeconfig there from a master, or set admin_kubeconfig in the inventory; "
        "only if the cluster does not exist yet, create it with: scaler init",
    )


@contextmanager
def _current_context(path: Path) -> Iterator[tuple[Any, Any]]:
    """Yield the file's content and its current context; raise InputError if something is missing in them."""
    try:
        config = document(path)
        yield config, next(c["context"] for c in config["contexts"] if c["name"] == config["current-context"])
    except OSError as e:
        raise _missing(e.filename, e.strerror or "cannot be read") from e
    except (AttributeError, KeyError, TypeError, StopIteration, ValueError) as e:
        raise InputError(f"{path}: not a kubeconfig with a current context: {e!r}") from e
