"""Who is notified about a job's result: webhooks in several formats, or mail.

Secrets are referenced, never included.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BeforeValidator, Discriminator, Field, Tag, model_validator

from scaler.jobs.paths import UnitPath
from scaler.model.base import Value

When = Literal["failure", "change", "always"]
_CREDENTIAL = re.compile(r"[A-Za-z0-9][-._A-Za-z0-9]{0,63}")
_MAIL = re.compile(r"[^\s@<>,;]+@[^\s@<>,;]+|[A-Za-z_][-A-Za-z0-9_.]*")


def _must_be_reference(value: Any) -> Any:  # noqa: ANN401 - whatever YAML holds
    if isinstance(value, dict | Secret):
        return value
    # The message must not contain the value: it may be the secret.
    raise ValueError("a secret must not be in this file: use {file: PATH} or {credential: NAME}")


def _address(text: str) -> str:
    if not _MAIL.fullmatch(text):
        raise ValueError("is not a mail address")
    return text


class Secret(Value):
    """Where a secret is: in a file, or in a systemd credential.

    If both are set, systemd reads the credential from ``file``.
    """

    file: UnitPath | None = None
    credential: str | None = None

    @model_validator(mode="after")
    def _must_have_location(self) -> Secret:
        if self.file is None and self.credential is None:
            raise ValueError("use file: PATH, or credential: NAME")
        if self.credential is not None and not _CREDENTIAL.fullmatch(self.credential):
            raise ValueError("credential: is not a credential's name (letters, digits, '.', '-' and '_')")
        return self

    @property
    def display_name(self) -> str:
        """Return the location for messages."""
        return f"credential {self.credential}" if self.credential else str(self.file)


SecretReference = Annotated[Secret, BeforeValidator(_must_be_reference)]
Mails = Annotated[tuple[Annotated[str, AfterValidator(_address)], ...], Field(min_length=1)]


class Webhook(Value):
    """A webhook."""

    webhook: Literal["generic", "slack", "dingtalk", "wecom", "feishu"]
    """The format of the message."""
    url: SecretReference
    """Where the webhook's address is stored. It is a secret, since anyone who knows it can post."""
    secret: SecretReference | None = None
    """Where the secret for signatures is stored, for ``dingtalk``, ``feishu`` and ``generic``."""
    when: tuple[When, ...] = ("failure",)
    """The events to notify about: ``failure``, ``change`` or ``always``."""

    @model_validator(mode="after")
    def _must_support_signatures(self) -> Webhook:
        if self.secret and self.webhook in {"slack", "wecom"}:
            raise ValueError(f"{self.webhook} has no signatures; its address is its only secret")
        return self

    @property
    def display_name(self) -> str:
        """Return the name of the target for messages."""
        return f"webhook {self.webhook} ({self.url.display_name})"

    @property
    def secrets(self) -> tuple[Secret, ...]:
        """Return the secrets that this target needs."""
        return tuple(filter(None, (self.url, self.secret)))


class Mail(Value):
    """Mail by this machine's own sendmail."""

    mail: Mails
    """A list of recipients."""
    sender: Annotated[str, AfterValidator(_address)] | None = None
    """The From address."""
    sendmail: UnitPath = Path("/usr/sbin/sendmail")
    """The program that sends the mail."""
    when: tuple[When, ...] = ("failure",)
    """The events to notify about: ``failure``, ``change`` or ``always``."""

    @property
    def display_name(self) -> str:
        """Return the name of the target for messages."""
        return f"mail to {', '.join(self.mail)}"

    @property
    def secrets(self) -> tuple[Secret, ...]:
        """Return the secrets that this target needs."""
        return ()


def _kind(value: Any) -> str | None:  # noqa: ANN401 - whatever YAML holds
    keys = value if isinstance(value, dict) else vars(value) if isinstance(value, Value) else {}
    return next((f"({kind})" for kind in ("webhook", "mail") if kind in keys), None)


Target = Annotated[
    Annotated[Webhook, Tag("(webhook)")] | Annotated[Mail, Tag("(mail)")],
    Discriminator(_kind, custom_error_type="no_target", custom_error_message="use webhook: FORMAT, or mail: [ADDRESS]"),
]
