"""The notifications about a job's result: their text, and the request body for each kind of webhook."""

from __future__ import annotations

import base64
import hashlib
import hmac
import html
import re
from bisect import bisect_right
from itertools import chain
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import urlencode

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from datetime import datetime

    from scaler.jobs.history import JobRecord
    from scaler.jobs.targets import Webhook, When

# WeCom accepts 2048 bytes of text. It truncates longer texts, even within a character.
BYTES = 2000
# In a message that is too long, no line may hide the others.
_LINE_BYTES = 300
# Feishu and WeCom find mentions, links and styles in plain text, and have no escapes. A zero-width space at these
# places keeps them text. DingTalk mentions only those in the field ``at``, which is not sent.
_MARKUP = {
    "feishu": re.compile(r"(?<=<)(?=\s*(?:[A-Za-z/@!]|$))|(?<=\])(?=\()"),
    "wecom": re.compile(r"(?<=<)(?=\s*(?:[A-Za-z/@!]|$))|(?<=@)(?=all\b)"),
}
# The codes in a response that mean too many requests, or a busy service.
_THROTTLED = {
    "dingtalk": {"-1", "130101", "410100", "660026"},
    "wecom": {"-1", "45009", "45033"},
    "feishu": {"9499", "11232", "11233", "99991400"},
}


class Post(NamedTuple):
    """The body of a request, and the query that is added to the address."""

    body: dict[str, Any]
    query: str = ""


def is_wanted(record: JobRecord, when: tuple[When, ...], *, has_news: bool = False) -> bool:
    """Return whether a target with this ``when`` is notified; ``has_news`` if it lacks one of the job's findings."""
    # A run that has changed nothing, and has only met known findings again, is no new failure.
    only_persists = record.only_findings and not record.changed
    has_failed = record.needs_attention and not only_persists
    failure = has_failed or has_news or bool(record.failed_joins)
    return "always" in when or ("failure" in when and failure) or ("change" in when and record.changed)


def subject(record: JobRecord) -> str:
    """Return the result of a job in one line."""
    if record.test:
        return f"scaler: test notification for the jobs of {record.cluster}"
    hosts = record.hosts_by_change
    changed = " ".join(f"{verb} {', '.join(names)}" for verb, names in hosts.items() if names)
    if record.failed_joins:
        changed += f"{'; ' if changed else ''}{', '.join(record.failed_joins)} failed to join"
    code = f" (exit code {record.exit_code})" if record.exit_code else ""
    return f"scaler: job {record.job} on {record.cluster}: {record.result}{code}" + (f": {changed}" if changed else "")


def text(record: JobRecord) -> str:
    """Return the result of a job in full sentences."""
    return "\n".join(chain.from_iterable(_sections(record)))


def _sections(record: JobRecord) -> list[list[str]]:
    """Return the lines of a message, in sections that begin with their most important line."""
    problems = record.health.problems if record.health else ()
    in_message = set(map(str, record.findings_in_message))
    return [
        [subject(record)],
        record.message.splitlines(),
        [f"problem: {' '.join(each.split())}" for each in problems],
        [f"next: {record.hint}"] if record.hint else [],
        [f"later: {each}" for each in record.later if each not in in_message],
        _about_run(record),
    ]


def _about_run(record: JobRecord) -> list[str]:
    lines = [f"closed the unfinished run {each}" for each in record.closed]
    lines += [f"report: {each}" for each in record.reports]
    lines.append(f"action: scaler {record.action}")
    if record.ended:
        lines.append(f"began {record.began:%Y-%m-%d %H:%M:%S} UTC, took {record.seconds:.0f} s")
    health = record.health
    if health and health.nodes is not None and health.ready is not None:
        etcd = "" if health.healthy_voters is None else f", etcd {health.healthy_voters} of {health.voters} healthy"
        lines.append(f"nodes: {health.ready} of {health.nodes} Ready{etcd}")
    return lines


def post(target: Webhook, record: JobRecord, secret: str, now: datetime) -> Post:
    """Return the request for ``target``. With a ``secret`` it is signed as this kind of webhook requires."""
    sections = _sections(record)
    if markup := _MARKUP.get(target.webhook):
        for lines in sections:
            lines[:] = [markup.sub("\u200b", line) for line in lines]
    content = _fit(sections)
    seconds = str(int(now.timestamp()))
    match target.webhook:
        case "slack":
            return Post({"text": html.escape(content, quote=False), "mrkdwn": False})
        case "wecom":
            return Post({"msgtype": "text", "text": {"content": content}})
        case "dingtalk":
            stamp = str(int(now.timestamp() * 1000))
            sign = _sign(secret.encode(), f"{stamp}\n{secret}".encode())
            query = urlencode({"timestamp": stamp, "sign": sign}) if secret else ""
            return Post({"msgtype": "text", "text": {"content": content}}, query)
        case "feishu":
            # Feishu defines the signature this way: the text is the key, and the signed message is empty.
            signed = {"timestamp": seconds, "sign": _sign(f"{seconds}\n{secret}".encode(), b"")} if secret else {}
            return Post({**signed, "msg_type": "text", "content": {"text": content}})
        case "generic":
            return Post({"text": content, **record.to_json()})


def signature(secret: str, body: bytes) -> dict[str, str]:
    """Return the header with which a receiver of the generic format can verify the sender of ``body``."""
    return {"X-Scaler-Signature": f"sha256={hmac.new(secret.encode(), body, hashlib.sha256).hexdigest()}"}


def refusal(target: Webhook, response: Mapping[str, Any]) -> str:
    """Return why the receiver rejected the message, by the body of its response; empty if that has no error."""
    code = _code(target, response)
    if code == "0":
        return ""
    if target.webhook == "feishu":
        return f"code {code}: {response.get('msg', response.get('StatusMessage', ''))}"
    return f"errcode {code}: {response.get('errmsg', '')}"


def is_throttled(target: Webhook, response: Mapping[str, Any]) -> bool:
    """Return whether the body of a response says that the same request may succeed later."""
    return _code(target, response) in _THROTTLED.get(target.webhook, ())


def _code(target: Webhook, response: Mapping[str, Any]) -> str:
    if target.webhook == "feishu":
        return str(response.get("code", response.get("StatusCode", 0)))
    return str(response.get("errcode", 0)) if target.webhook in {"dingtalk", "wecom"} else "0"


def _sign(key: bytes, message: bytes) -> str:
    return base64.b64encode(hmac.new(key, message, hashlib.sha256).digest()).decode()


def _fit(sections: Sequence[Sequence[str]]) -> str:
    """Return the text within ``BYTES``; if it is longer, with as many lines of each section as there is room for."""
    whole = "\n".join(chain.from_iterable(sections))
    if len(whole.encode()) <= BYTES:
        return whole
    counts = range(1, max(map(len, sections)) + 1)
    count = bisect_right(counts, BYTES, key=lambda count: len(_first_lines(sections, count).encode()))
    return _first_lines(sections, count)


def _first_lines(sections: Sequence[Sequence[str]], count: int) -> str:
    kept: list[str] = []
    for lines in sections:
        kept += map(_truncate, lines[:count])
        if len(lines) > count:
            kept.append(f"… and {len(lines) - count} more")
    return "\n".join(kept)


def _truncate(line: str) -> str:
    raw = line.encode()
    return line if len(raw) <= _LINE_BYTES else raw[: _LINE_BYTES - 3].decode(errors="ignore") + "…"
