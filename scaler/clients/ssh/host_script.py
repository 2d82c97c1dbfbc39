"""Run an operation of ``scaler/host`` on a host, with the host's own Python, and read its result.

The command is ``python - MODULE.FUNCTION``. The request and the scripts are sent on standard input, since arguments are
limited in size, visible to all users, and logged by sudo.
"""

from __future__ import annotations

import json
import re
from itertools import chain
from typing import TYPE_CHECKING

from pydantic import ValidationError

from scaler.clients import host_sources, pinning
from scaler.clients.ssh.interpreters import ReadingProgram
from scaler.clients.timeouts import factor
from scaler.errors import PreflightError, ScalerError, StepError
from scaler.host.distribution import parse_release
from scaler.model import systems
from scaler.model.base import Value
from scaler.model.facts import SystemFacts

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.clients.ssh import BlockSsh, Ssh, SshResult, StreamingSsh
    from scaler.clients.ssh.stream import Stream
    from scaler.model.inventory import Host

# The exit status of a shell for a program that does not exist.
_NOT_FOUND = 127
_CALL = """\
if "scaler.host.tls" in sys.modules:
    sys.modules["scaler.host.tls"].VERDICTS.update(VERDICTS)
result = getattr(module, sys.argv[1].rpartition(".")[2])(**json.loads(REQUEST))
sys.stdout.write(json.dumps({} if result is None else result) + "\\n")
sys.stdout.flush()
os._exit(0)  # without waiting for a thread that hangs
"""


class ErrorReport(Value):
    """The result of an operation that returns the ``error`` of a program; empty after a success."""

    error: str = ""


def _program(package: str, function: str, request: Mapping[str, object], verdicts: Mapping[str, object]) -> str:
    module = function.rpartition(".")[0]
    loader = host_sources.loader(f"scaler.host.{package}.{module}", factor())
    text = f"REQUEST = {json.dumps(request)!a}\nVERDICTS = {verdicts!a}\n{loader}{_CALL}"
    return ReadingProgram(text, loader) if package == "read" else text


def run(ssh: Ssh, host: Host, function: str, request: Mapping[str, object], *, timeout: float = 60) -> SshResult:
    """Call a ``function`` of ``host/read``, like ``running.read``, with ``request`` as its keyword arguments."""
    argv = [host.connection.python, "-", function]
    return pinning.run_with_verdicts(
        lambda verdicts: ssh.run(host, argv, stdin=_program("read", function, request, verdicts), timeout=timeout)
    )


def run_change(ssh: Ssh, host: Host, function: str, request: Mapping[str, object], *, timeout: float = 60) -> SshResult:
    """Call a ``function`` of ``host/change``, like ``units.stop``; the caller checks the result."""
    argv = [host.connection.python, "-", function]
    return ssh.run(host, argv, stdin=_program("change", function, request, {}), timeout=timeout)


def must_change(
    ssh: Ssh, host: Host, function: str, request: Mapping[str, object], *, failed: str, timeout: float = 60
) -> SshResult:
    """Like ``run_change``; raises StepError, which says ``failed`` and the cause."""
    result = run_change(ssh, host, function, request, timeout=timeout)
    if result.status != 0:
        raise StepError(f"{failed}: {cause(result)}")
    return result


def start(ssh: StreamingSsh, host: Host, function: str, request: Mapping[str, object]) -> Stream:
    """Like ``run_change``, for a function that goes on to read its standard input."""
    argv, program = _before_input(host, function, request)
    stream = ssh.open(host, argv)
    stream.write(program)
    return stream


def feed(
    ssh: BlockSsh, host: Host, function: str, request: Mapping[str, object], blocks: Iterable[bytes], *, timeout: float
) -> SshResult:
    """Like ``run_change``, for a function that reads ``blocks``; ``timeout`` applies after the last one."""
    argv, program = _before_input(host, function, request)
    return ssh.feed(host, argv, chain([program], blocks), timeout=timeout)


def _before_input(host: Host, function: str, request: Mapping[str, object]) -> tuple[list[str], bytes]:
    """Return a command that reads only its program from the standard input, and that program."""
    program = _program("change", function, request, {}).encode()
    return host_sources.command_reading(host.connection.python, program, function), program


def read[T: Value](
    ssh: Ssh,
    host: Host,
    function: str,
    request: Mapping[str, object],
    model: type[T],
    *,
    failed: str,
    timeout: float = 60,
) -> T:
    """Call a ``function`` of ``host/read``, and ``parse`` its result."""
    return parse(host, run(ssh, host, function, request, timeout=timeout), model, failed=failed)


def change[T: Value](
    ssh: Ssh,
    host: Host,
    function: str,
    request: Mapping[str, object],
    model: type[T],
    *,
    failed: str,
    timeout: float = 60,
) -> T:
    """Call a ``function`` of ``host/change``, and ``parse`` its result."""
    return parse(host, run_change(ssh, host, function, request, timeout=timeout), model, failed=failed)


def parse[T: Value](host: Host, result: SshResult, model: type[T], *, failed: str) -> T:
    """Return the result of an operation as ``model``; raises ScalerError, which says ``failed`` and the cause."""
    if result.status != 0:
        hint = "install the package python3 there, or set ansible_python_interpreter"
        raise ScalerError(f"{host.name}: {failed}: {cause(result)}", hint=hint if result.status == _NOT_FOUND else "")
    try:
        return model.model_validate_json(result.out)
    except ValidationError as e:
        # The error quotes the output, which may have a key.
        first = e.errors(include_url=False, include_input=False)[0]
        why = ": ".join(filter(None, [".".join(map(str, first["loc"])), first["msg"]]))
        raise ScalerError(f"{host.name}: {failed}: unexpected output: {why}") from None


def cause(result: SshResult) -> str:
    """Return why Python failed: the last line of its traceback."""
    return (result.err.strip().splitlines() or ["no output"])[-1]


def must_be_usable(ssh: Ssh, host: Host, failed: str = "scripts cannot run") -> None:
    """Raise PreflightError if the interpreter of ``host`` is missing or too old; the hint names the package."""
    result = ssh.run(host, [host.connection.python, "--version"], timeout=20)
    # Python 2 prints its version to standard error.
    version = re.search(r"Python (\d+\.\d+\S*)", result.out + result.err) if result.status == 0 else None
    if version and not systems.is_old_python(version[1]):
        return
    release = ssh.run(host, ["cat", "/etc/os-release"], timeout=20).out
    system = systems.of_host(host.variables, SystemFacts.model_validate(parse_release(release)))
    found = f"it is Python {version[1]}" if version else " ".join(result.err.split())[-200:] or "it prints no version"
    raise PreflightError(
        f"{host.name}: {failed} with {host.connection.python}: {found}; Python {systems.PYTHON} or newer is needed",
        hint=systems.python_remedy(system),
    )
