"""Read and switch the power of hosts: by Redfish with sushy, by IPMI with ipmitool, or by the operator's program."""

from __future__ import annotations

import json
import re
import ssl
import time
from contextlib import closing, suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Literal
from uuid import UUID

from scaler import extras
from scaler.clients.clock import retry, wait_while
from scaler.clients.local import process
from scaler.clients.parallel import run_each
from scaler.clients.timeouts import factor, limit_text, scaled
from scaler.errors import InputError, PreflightError, ScalerError, StepError, UnreachableError
from scaler.model import system_uuid
from scaler.model.power import PowerReading

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.clock import Clock
    from scaler.model.inventory import Cluster, Host
    from scaler.model.power import Power, PowerState

Request = Literal["state", "uuid", "on", "off"]
# For one request, and then for the BMC to report the new state.
SECONDS = 60.0
EVERY = 2.0
_AT_ONCE = 50
_ADDRESS = "check power_address, and the network to the BMC"
_LOGIN = "check power_user and power_password, and that the user may switch the power"
_QUERIES = {"state": "report the power state", "uuid": "report the system UUID"}
_REPEAT_SECONDS = 10.0
# Get System GUID as raw bytes: what "mc guid" prints depends on the version of ipmitool.
_IPMI_QUERIES = {"state": ("chassis", "power", "status"), "uuid": ("raw", "0x06", "0x37")}
# Any completion code except busy, timeout, firmware update and initialization.
_IPMI_UNSUPPORTED = re.compile(r"cmd=0x37 rsp=0x(?!c0|c3|d1|d2)")


class WrongMachineError(PreflightError):
    """The power settings of a host name the BMC of another machine."""


def must_be_same_machine(cluster: Cluster, host: Host, uuid: str) -> None:
    """Raise WrongMachineError if the BMC has another system UUID than ``uuid``, ScalerError if the BMC fails."""
    if _power(host).power == "command" or not system_uuid.encodings(uuid):
        return
    reported = _request(cluster, host, "uuid", SECONDS)
    if system_uuid.differ(reported, uuid):
        raise WrongMachineError(
            f"{title(host)} belongs to another machine: the BMC has system UUID {reported}, {host.name} has {uuid}",
            hint=f"correct the power_address of {host.name} in the inventory",
        )


def state(cluster: Cluster, host: Host, seconds: float | None = None) -> PowerState:
    """Return the power state of ``host``; raises ScalerError if it is unknown, which never means that it is off."""
    answer = _request(cluster, host, "state", seconds or SECONDS)
    if answer not in {"on", "off"}:
        hint = 'make it print {"power": "on"} or {"power": "off"}' if _power(host).power == "command" else _ADDRESS
        raise StepError(f"{title(host)} reports no power state", hint=hint)
    return "on" if answer == "on" else "off"


def read(cluster: Cluster, host: Host, seconds: float | None = None) -> PowerReading:
    """Return the power state of ``host``, or why it is unknown."""
    try:
        return PowerReading(state=state(cluster, host, seconds))
    except ScalerError as e:
        return PowerReading(state="unknown", why=e.message, next=e.hint)


def read_all(cluster: Cluster, hosts: Iterable[Host], seconds: float | None = None) -> dict[str, PowerReading]:
    """Return the power states of those ``hosts`` that have power settings, as far as they are known in ``seconds``."""
    by_name = {host.name: host for host in hosts if host.power}
    deadline = time.monotonic() + scaled(seconds or SECONDS)

    def one(name: str) -> PowerReading:
        if (left := round(deadline - time.monotonic(), 1)) <= 0:
            return PowerReading(state="unknown", why="not queried: other BMCs are slow to answer", next=_ADDRESS)
        # The request scales its timeout.
        return read(cluster, by_name[name], left / factor())

    found = run_each(by_name, one, at_once=_AT_ONCE)
    return {name: reading for name, reading in found.items() if isinstance(reading, PowerReading)}


def switch(cluster: Cluster, host: Host, wanted: PowerState) -> None:
    """Request the state ``wanted``; "off" cuts the power without a shutdown. Raises ScalerError."""
    _request(cluster, host, wanted, SECONDS)


def switch_off(cluster: Cluster, host: Host, clock: Clock) -> None:
    """Cut the power of ``host``, and wait until it is reported as off. Raises ScalerError."""
    # Some BMCs refuse to switch off a host that is off.
    if state(cluster, host) == "on":
        switch(cluster, host, "off")
        if not wait_until_off(cluster, host, clock, SECONDS):
            raise ignored(host, "off")


def switch_on(cluster: Cluster, host: Host, clock: Clock) -> None:
    """Request "on" until ``host`` is reported as on: a BMC can be busy after it cut the power. Raises ScalerError."""

    def attempt() -> None:
        if read(cluster, host).state != "on":
            switch(cluster, host, "on")
            if state(cluster, host) != "on":
                raise ignored(host, "on")

    retry(clock, attempt, when=lambda _: True, seconds=SECONDS, pause=lambda _: _REPEAT_SECONDS)


def wait_until_off(cluster: Cluster, host: Host, clock: Clock, seconds: float) -> bool:
    """Return whether ``host`` is reported as off within ``seconds``."""
    return not wait_while(clock, lambda: read(cluster, host).state != "off", timeout=seconds, every=EVERY)


def ignored(host: Host, wanted: PowerState) -> StepError:
    """Return the error for a request that was accepted and had no effect."""
    return StepError(
        f"{title(host)} accepted the request to power {wanted}, but does not report {wanted} "
        f"after {limit_text(SECONDS)}",
        hint="check the machine's power supply and the BMC's event log",
    )


def title(host: Host) -> str:
    """Return what switches ``host``, for messages."""
    power = _power(host)
    return "its power_command" if power.power == "command" else f"its BMC {power.power_address}"


def _power(host: Host) -> Power:
    if host.power is None:
        raise InputError(f"{host.name} has no power settings", hint="set 'power' for it or its pool in the inventory")
    return host.power


def _request(cluster: Cluster, host: Host, request: Request, seconds: float) -> str:
    """Return the answer to ``request``. An error has one line of the device's own words, without the password."""
    power = _power(host)

    def send(_: str) -> str:
        if power.power == "redfish":
            return _redfish(power, request, seconds)
        return (_ipmi if power.power == "ipmi" else _command)(cluster, host, request, seconds)

    # A server that sends byte by byte would outlast the library's timeouts. Programs end before this one.
    answer = run_each([host.name], send, seconds=seconds + (0 if power.power == "redfish" else 5))[host.name]
    if isinstance(answer, str):
        return answer
    password = power.power_password.get_secret_value()
    why = process.last_words(answer.message.replace(password, "***") if password else answer.message)
    what = _QUERIES.get(request, f"power {request}")
    kind = UnreachableError if isinstance(answer, UnreachableError) else StepError
    hint = answer.hint or ("repair the program" if power.power == "command" else _ADDRESS)
    raise kind(f"{title(host)} failed to {what}: {why}", hint=hint)


def _redfish(power: Power, request: Request, seconds: float) -> str:
    try:
        import sushy  # noqa: PLC0415 - an extra
    except ImportError as e:
        raise InputError("Redfish needs the package sushy", hint=extras.install_command("redfish")) from e
    base = f"{power.url.scheme}://{power.url.netloc}"
    verify = str(power.power_ca) if power.power_ca else not power.power_insecure
    limits = {"server_side_retries": 1, "connect_timeout": scaled(10), "default_request_timeout": scaled(seconds + 1)}
    if request not in _QUERIES:
        # sushy's defaults, for iLO and iDRAC, which refuse requests for a moment after an operation.
        limits |= {"server_side_retries": 10, "server_side_retries_delay": 3}
    connector = sushy.connector.Connector(base, verify=verify, **limits)
    # A BMC is not behind the proxy of this machine.
    connector._session.trust_env = False  # noqa: SLF001
    if power.power_ca:
        connector._session.get_adapter(base).init_poolmanager(1, 1, ssl_context=_lenient_tls())  # noqa: SLF001
    # Not a session: a BMC has few, and one that a killed run leaves stays open.
    login = sushy.auth.BasicAuth(power.power_user.encode(), power.power_password.get_secret_value().encode())
    try:
        with closing(connector):
            system = sushy.Sushy(base, auth=login, connector=connector).get_system(power.url.path or None)
            if request not in _QUERIES:
                system.reset_system(sushy.ResetType.ON if request == "on" else sushy.ResetType.FORCE_OFF)
    except sushy.exceptions.UnknownDefaultError as e:
        hint = f"name the system in power_address: {base}/redfish/v1/Systems/ID"
        raise InputError("it has no system, or several", hint=hint) from e
    except sushy.exceptions.HTTPError as e:
        hints = {HTTPStatus.UNAUTHORIZED: _LOGIN, HTTPStatus.FORBIDDEN: _LOGIN, HTTPStatus.NOT_FOUND: _ADDRESS}
        hint = hints.get(e.status_code, "see the BMC's event log")
        details = e.extended_info if isinstance(e.extended_info, list) else [e.extended_info or {}]
        ids = "".join(f" ({each['MessageId']})" for each in details if "MessageId" in each)
        raise StepError(f"HTTP status {e.status_code}: {e.detail or 'no message'}{ids}", hint=hint) from e
    except sushy.exceptions.ConnectionError as e:
        cause: BaseException = e
        while cause.__context__:
            cause = cause.__context__
        tls = "set power_ca to the CA of its certificate, or power_insecure: true"
        raise UnreachableError(
            str(cause), hint=tls if isinstance(cause, ssl.SSLCertVerificationError) else _ADDRESS
        ) from e
    if request == "uuid":
        return str(system.uuid or "")
    # A machine that is powering off still runs.
    return "" if system.power_state is None else "off" if system.power_state is sushy.PowerState.OFF else "on"


def _lenient_tls() -> ssl.SSLContext:
    """Return a context that verifies like the API client, without the strict X.509 checks of Python 3.13."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.hostname_checks_common_name = False
    return context


def _ipmi(cluster: Cluster, host: Host, request: Request, seconds: float) -> str:
    power = _power(host)
    process.must_exist("power ipmi", "ipmitool", cluster.directory)
    argv = ["ipmitool", "-I", "lanplus", "-H", str(power.url.hostname), "-p", str(power.url.port or 623)]
    argv += ["-U", power.power_user, "-E", "-N", "2", "-R", "2", *power.power_ipmi_options]
    argv += _IPMI_QUERIES.get(request, ("chassis", "power", request))
    done = process.call(argv, "", seconds, cluster.directory, IPMITOOL_PASSWORD=power.power_password.get_secret_value())
    if done.status != 0 and not _IPMI_UNSUPPORTED.search(done.err):
        # ipmitool has the same message for a wrong password and for no answer.
        raise StepError(done.err.strip() or done.out, hint=f"{_ADDRESS}; {_LOGIN}")
    if request == "uuid":
        with suppress(ValueError):
            return str(UUID(bytes_le=bytes.fromhex(done.out)))
        return ""
    found = re.search(r"^Chassis Power is (\w+)$", done.out, re.MULTILINE)
    return found[1] if found else ""


def _command(cluster: Cluster, host: Host, request: Request, seconds: float) -> str:
    power = _power(host)
    about: dict[str, object] = {"action": request, "cluster": cluster.name, "host": host.for_programs}
    about |= power.model_dump(include={"power_address", "power_user"})
    env = {"SCALER_POWER_PASSWORD": power.power_password.get_secret_value()}
    done = process.call(power.power_command, about, seconds, cluster.directory, **env)
    if done.status != 0:
        raise StepError(f"exit status {done.status}: {done.err.strip() or done.out or 'no output'}")
    with suppress(ValueError, TypeError, KeyError):
        return str(json.loads(done.out)["power"])
    return ""
