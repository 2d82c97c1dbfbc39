"""The errors of SSH that callers tell apart."""

from __future__ import annotations

from scaler.errors import UnreachableError


class HostKeyError(UnreachableError):
    """The host's key is unknown or has changed."""

    kind = "host-key"


class LostError(UnreachableError):
    """The host was lost, and a command may have started there: check its effect before running it again."""

    kind = "lost"


class LoginError(UnreachableError):
    """The host answers, but does not accept the SSH key, or runs no command for the user."""

    kind = "login"


class SudoError(UnreachableError):
    """The user on the host cannot become root without a password."""

    kind = "sudo"


class JumpHostError(UnreachableError):
    """The way to the host is at fault, so the host itself may be running."""


class ForwardingProhibitedError(JumpHostError):
    """sshd accepts the login, but its configuration forbids the forwarded connection. A retry does not help."""


class TargetUnreachableError(UnreachableError):
    """SSH works and may forward, but the target refuses the connection or does not answer."""
