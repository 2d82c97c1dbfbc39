"""The errors of SSH that callers tell apart."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError, UnreachableError

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


class AccessError(UnreachableError):
    """sshd answers, but scaler cannot work there. The host is running, so nothing may count it as down."""


class HostKeyError(AccessError):
    """The SSH key of a host is unknown or has changed."""

    kind = "host-key"


class LostError(UnreachableError):
    """The connection to a host was lost; whether a command that had started there has finished is unknown."""

    kind = "lost"


class LoginError(AccessError):
    """A host answers, but does not accept the SSH key, or runs no command for the user."""

    kind = "login"
    # The jump host that has refused, if it was one.
    jump_host = ""


class AlgorithmError(LoginError):
    """sshd and paramiko have no algorithm in common."""


class SudoError(AccessError):
    """The SSH user cannot become root."""

    kind = "sudo"


class JumpHostError(UnreachableError):
    """The way to the host is at fault, so the host itself may be running."""

    is_jump_fault = True


class ForwardingProhibitedError(JumpHostError):
    """sshd accepts the login, but its configuration forbids the forwarded connection. A retry does not help."""

    machine = ""
    targets: Sequence[str] = ()


class TargetUnreachableError(UnreachableError):
    """SSH works and may forward, but the target refuses the connection or does not answer."""


def forwarding_prohibited(machine: str, targets: Sequence[str]) -> ForwardingProhibitedError:
    """Return the error of a ``machine`` that refuses one HOST:PORT, or the SSH ports of several hosts."""
    refused = f"the hosts' SSH ports, such as {targets[0]}" if len(targets) > 1 else targets[0]
    needed = "each host's SSH port" if len(targets) > 1 else targets[0]
    error = ForwardingProhibitedError(
        f"{machine} forbids TCP forwarding to {refused}",
        hint=f"in its sshd_config, set 'AllowTcpForwarding local' and 'DisableForwarding no', add {needed} to any "
        "PermitOpen, and reload sshd; in authorized_keys, remove no-port-forwarding, add port-forwarding after "
        "restrict, and extend any permitopen",
    )
    error.machine = machine
    error.targets = targets
    return error


def jump_fault(error: BaseException | None) -> UnreachableError | None:
    """Return the error of the jump host or ProxyCommand that has caused ``error``, if there is one."""
    if not isinstance(error, UnreachableError):
        return None
    return jump_fault(error.__cause__) or (error if error.is_jump_fault else None)


def distinct_causes(errors: Iterable[ScalerError]) -> list[ScalerError]:
    """Return ``errors`` with the fault of a jump host only once, however many hosts are behind it."""
    causes: dict[str, ScalerError] = {}
    refused_targets: dict[str, set[str]] = {}
    for error in errors:
        cause = jump_fault(error) or error
        if isinstance(cause, ForwardingProhibitedError):
            targets = refused_targets.setdefault(cause.machine, set())
            targets.update(cause.targets)
            causes[cause.machine] = forwarding_prohibited(cause.machine, sorted(targets))
        elif isinstance(cause, LoginError) and cause.jump_host:
            # The message names the refused key, and each host behind the jump host may have another one.
            causes.setdefault(cause.jump_host, cause)
        else:
            causes[cause.message] = cause
    return list(causes.values())
