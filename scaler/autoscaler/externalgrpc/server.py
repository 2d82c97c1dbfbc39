"""The gRPC server that the Cluster Autoscaler calls, with mutual TLS. Each call runs one method of ``service``."""

from __future__ import annotations

import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

import grpc

from scaler.autoscaler.externalgrpc.messages import SERVICE, methods
from scaler.autoscaler.node_groups import CallRefusedError
from scaler.errors import InputError, ScalerError
from scaler.pki import bundles

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

_CALLS_AT_ONCE = 16
_GRACE_SECONDS = 10


class Certificates(NamedTuple):
    """The paths of the server's certificate and key, and of the CA for client certificates."""

    certificate: Path
    key: Path
    client_ca: Path

    def read(self) -> tuple[bytes, bytes, bytes]:
        """Return the content of all three files. Raise InputError if one cannot be read."""
        contents = []
        for path in self:
            try:
                contents.append(path.read_bytes())
            except OSError as e:
                raise InputError(f"{path} cannot be read: {e.strerror}") from e
        return contents[0], contents[1], contents[2]


class Call(NamedTuple):
    """A finished call, for metrics."""

    method: str
    code: str
    seconds: float


@contextmanager
def listen(
    address: str, certificates: Certificates | None, service: object, count_call: Callable[[Call], None]
) -> Iterator[int]:
    """Answer calls at ``address`` until the end of the block, then finish those that are running; yield the port.

    ``service`` has a method for each method of the service. Without ``certificates``, anyone who reaches the address
    can call.
    """
    server = grpc.server(
        ThreadPoolExecutor(_CALLS_AT_ONCE, thread_name_prefix="call"),
        # Otherwise two servers could listen at the same address. Each would get some of the calls, without any error.
        options=[("grpc.so_reuseport", 0)],
    )
    server.add_generic_rpc_handlers((_handler(service, count_call),))
    try:
        if certificates is None:
            port = server.add_insecure_port(address)
        else:
            port = server.add_secure_port(address, _credentials(certificates))
    except RuntimeError as e:
        raise InputError(f"cannot listen on {address}: {e}", hint="check whether another server uses this port") from e
    server.start()
    try:
        yield port
    finally:
        server.stop(_GRACE_SECONDS).wait()


def _credentials(certificates: Certificates) -> grpc.ServerCredentials:
    """Return credentials that require a client certificate. The files are read again when one of them has changed."""

    def configuration() -> grpc.ServerCertificateConfiguration:
        certificate, key, client_ca = certificates.read()
        # Of two certificates of a renewed CA, gRPC tries only the first.
        cas = sorted(bundles.certificates(client_ca), key=lambda ca: ca.not_valid_after_utc, reverse=True)
        return grpc.ssl_server_certificate_configuration([(key, certificate)], bundles.as_pem(*cas) or client_ca)

    def stamps() -> tuple[tuple[int, int], ...]:
        return tuple((stat.st_mtime_ns, stat.st_ino) for stat in map(os.stat, certificates))

    seen = stamps()

    # For grpc, None means "unchanged", which its type annotations do not allow.
    def renewed() -> Any:  # noqa: ANN401
        nonlocal seen
        # Only some of the files may be renewed yet. Then keep the old certificates; the next handshake checks again.
        try:
            now = stamps()
            if now == seen:
                return None
            fresh = configuration()
        except OSError, ScalerError:
            return None
        seen = now
        return fresh

    return grpc.dynamic_ssl_server_credentials(configuration(), renewed, require_client_authentication=True)


def _handler(service: object, count_call: Callable[[Call], None]) -> grpc.GenericRpcHandler:
    handlers: dict[str, grpc.RpcMethodHandler[Any, Any]] = {}
    for name, (request, _) in methods().items():
        handlers[name] = grpc.unary_unary_rpc_method_handler(
            _method_handler(name, getattr(service, name), count_call),
            request_deserializer=request.FromString,
            response_serializer=lambda response: response.SerializeToString(),
        )
    return grpc.method_handlers_generic_handler(SERVICE, handlers)


def _method_handler(
    name: str, method: Callable[[Any], Any], count_call: Callable[[Call], None]
) -> Callable[[Any, grpc.ServicerContext], Any]:
    """Return the handler for a method.

    CallRefusedError has its own status; any other error means that nothing was changed.
    """

    def handle(request: Any, context: grpc.ServicerContext) -> Any:  # noqa: ANN401 - messages are made from data
        began, code, why = time.monotonic(), grpc.StatusCode.OK, ""
        response = None
        try:
            response = method(request)
        except CallRefusedError as e:
            code, why = grpc.StatusCode[e.status], e.message
        except NotImplementedError as e:
            code, why = grpc.StatusCode.UNIMPLEMENTED, str(e)
        except ScalerError as e:
            code, why = grpc.StatusCode.UNAVAILABLE, e.with_hint
        except Exception as e:  # noqa: BLE001 - report an internal error to the caller, and keep serving
            code, why = grpc.StatusCode.INTERNAL, f"internal error: {type(e).__name__}: {e}"
        count_call(Call(name, code.name, time.monotonic() - began))
        if code is not grpc.StatusCode.OK:
            context.abort(code, why)
        return response

    return handle
