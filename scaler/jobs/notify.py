"""Send notifications to a webhook over HTTP, or as mail with sendmail."""

from __future__ import annotations

import json
import re
from email.message import EmailMessage
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import httpx2 as httpx
from tenacity import retry, retry_if_exception_type, wait_exponential

from scaler.errors import InputError, ScalerError, UnreachableError
from scaler.gateways.local.process import run
from scaler.jobs import messages, secrets
from scaler.jobs.targets import Mail

if TYPE_CHECKING:
    from datetime import datetime

    from tenacity import RetryCallState

    from scaler.jobs.history import Record
    from scaler.jobs.targets import Target, Webhook

_SECONDS = 15
_BUSY = 429
# Slack answers with one word, like channel_is_archived.
_SLACK_ERROR = re.compile(r"[a-z_]{1,60}")


def notify(target: Target, record: Record, now: datetime) -> None:
    """Notify ``target`` about ``record``. If that fails, raise ScalerError with the reason, but without any secret."""
    if isinstance(target, Mail):
        _mail(target, record, now)
    else:
        _post(target, record, now)


def _post(target: Webhook, record: Record, now: datetime) -> None:
    url = secrets.read(target.url)
    parts = urlsplit(url)
    if parts.scheme not in {"http", "https"} or not parts.hostname:
        raise InputError(f"what {target.url.display_name} has is not an http or https address")
    secret = secrets.read(target.secret) if target.secret else ""
    post = messages.post(target, record, secret, now)
    if post.query:
        url += ("&" if parts.query else "?") + post.query
    body = json.dumps(post.body, ensure_ascii=False).encode()
    headers = {"Content-Type": "application/json"}
    if target.webhook == "generic" and secret:
        headers |= messages.signature(secret, body)
    _sent(target, url, body, headers)


class _ThrottledError(UnreachableError):
    """The receiver limits the messages per second or per minute."""


def _gives_up(state: RetryCallState) -> bool:
    """Stop after four attempts; if the receiver throttles, only after its minute has passed."""
    throttled = state.outcome is not None and isinstance(state.outcome.exception(), _ThrottledError)
    return state.attempt_number >= (7 if throttled else 4)


@retry(stop=_gives_up, wait=wait_exponential(), retry=retry_if_exception_type(UnreachableError), reraise=True)
def _sent(target: Webhook, url: str, body: bytes, headers: dict[str, str]) -> None:
    """Send the request. Errors never have the address, which is a secret."""
    name = target.display_name
    try:
        answer = httpx.post(url, content=body, headers=headers, timeout=_SECONDS, follow_redirects=False)
    except (httpx.HTTPError, httpx.InvalidURL) as e:
        # httpx's own message may contain the address.
        raise UnreachableError(f"{name} does not answer: {type(e).__name__}") from None
    fields = _fields(answer.content)
    reasons = [] if answer.is_success else [f"HTTP status {answer.status_code}"]
    if reasons and target.webhook == "slack" and _SLACK_ERROR.fullmatch(answer.text):
        reasons.append(answer.text)
    reason = ", ".join(filter(None, [*reasons, messages.refusal(target, fields)]))
    if answer.status_code == _BUSY or messages.is_throttled(target, fields):
        raise _ThrottledError(f"{name} is throttled: {reason}", hint="send it fewer messages, or at another minute")
    if answer.is_server_error:
        raise UnreachableError(f"{name}: {reason}")
    if reason:
        raise ScalerError(f"{name} rejected the message: {reason}", hint="check its address, settings and secret")


def _fields(content: bytes) -> dict[str, Any]:
    try:
        parsed = json.loads(content)
    except ValueError:
        return {}
    return parsed if isinstance(parsed, dict) else {}


def _mail(target: Mail, record: Record, now: datetime) -> None:
    message = EmailMessage()
    message["Subject"] = messages.subject(record)
    message["To"] = ", ".join(target.mail)
    if target.sender:
        message["From"] = target.sender
    message["Date"] = now
    message["Auto-Submitted"] = "auto-generated"
    message.set_content(messages.text(record) + "\n")
    run([str(target.sendmail), "-t", "-i"], stdin=message.as_string(), timeout=60)
