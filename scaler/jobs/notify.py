"""Send notifications to a webhook over HTTP, or as mail with sendmail."""

from __future__ import annotations

import itertools
import json
import re
from email.message import EmailMessage
from http import HTTPStatus
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

lazy import httpx2 as httpx

from scaler.clients.clock import retry
from scaler.clients.local.process import run
from scaler.clients.timeouts import scaled
from scaler.errors import InputError, ScalerError, UnreachableError
from scaler.jobs import messages, secrets
from scaler.jobs.targets import Mail

if TYPE_CHECKING:
    from datetime import datetime

    from scaler.clients.clock import Clock
    from scaler.jobs.history import JobRecord
    from scaler.jobs.targets import Target, Webhook

_TIMEOUT_SECONDS = 15
_ATTEMPTS = 4
# With their pauses, these outlast the minute for which a receiver throttles.
_ATTEMPTS_IF_THROTTLED = 7
# Slack answers with one word, like channel_is_archived.
_SLACK_ERROR = re.compile(r"[a-z_]{1,60}")


def notify(target: Target, record: JobRecord, clock: Clock) -> None:
    """Notify ``target`` about ``record``. If that fails, raise ScalerError with the reason, but without any secret."""
    record = record.without_secrets()
    if isinstance(target, Mail):
        _mail(target, record, clock.now())
    else:
        _post(target, record, clock)


def _post(target: Webhook, record: JobRecord, clock: Clock) -> None:
    url = secrets.read(target.url)
    parts = urlsplit(url)
    if parts.scheme not in {"http", "https"} or not parts.hostname:
        raise InputError(f"the content of {target.url.display_name} is not an http or https address")
    secret = secrets.read(target.secret) if target.secret else ""
    post = messages.post(target, record, secret, clock.now())
    if post.query:
        url += ("&" if parts.query else "?") + post.query
    body = json.dumps(post.body, ensure_ascii=False).encode()
    headers = {"Content-Type": "application/json"}
    if target.webhook == "generic" and secret:
        headers |= messages.signature(secret, body)
    attempts = itertools.count(1)

    def may_retry(error: ScalerError) -> bool:
        limit = _ATTEMPTS_IF_THROTTLED if isinstance(error, _ThrottledError) else _ATTEMPTS
        return isinstance(error, UnreachableError) and next(attempts) < limit

    retry(clock, lambda: _send(target, url, body, headers), when=may_retry, pause=lambda attempt: 2 ** (attempt - 1))


class _ThrottledError(UnreachableError):
    """The receiver limits the messages per second or per minute."""


def _send(target: Webhook, url: str, body: bytes, headers: dict[str, str]) -> None:
    """Send the request. Errors never have the address, which is a secret."""
    name, timeout = target.display_name, scaled(_TIMEOUT_SECONDS)
    try:
        response = httpx.post(url, content=body, headers=headers, timeout=timeout, follow_redirects=False)
    except (httpx.HTTPError, httpx.InvalidURL) as e:
        # httpx's own message may contain the address.
        raise UnreachableError(f"{name} does not answer: {type(e).__name__}") from None
    fields = _fields(response.content)
    reasons = [] if response.is_success else [f"HTTP status {response.status_code}"]
    if reasons and target.webhook == "slack" and _SLACK_ERROR.fullmatch(response.text):
        reasons.append(response.text)
    reason = ", ".join(filter(None, [*reasons, messages.refusal(target, fields)]))
    if response.status_code == HTTPStatus.TOO_MANY_REQUESTS or messages.is_throttled(target, fields):
        raise _ThrottledError(f"{name} is throttled: {reason}", hint="send it fewer messages, or at another minute")
    if response.is_server_error:
        raise UnreachableError(f"{name}: {reason}")
    if reason:
        raise ScalerError(f"{name} rejected the message: {reason}", hint="check its address, settings and secret")


def _fields(content: bytes) -> dict[str, Any]:
    try:
        parsed = json.loads(content)
    except ValueError:
        return {}
    return parsed if isinstance(parsed, dict) else {}


def _mail(target: Mail, record: JobRecord, now: datetime) -> None:
    message = EmailMessage()
    message["Subject"] = messages.subject(record)
    message["To"] = ", ".join(target.mail)
    if target.sender:
        message["From"] = target.sender
    message["Date"] = now
    message["Auto-Submitted"] = "auto-generated"
    message.set_content(messages.text(record) + "\n")
    run([str(target.sendmail), "-t", "-i"], stdin=message.as_string(), timeout=60)
