from __future__ import annotations

import base64
import hashlib
import hmac
import html
from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.parse import parse_qs

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.cli.output.jobs_view import show_history
from scaler.jobs import messages
from scaler.jobs.history import Health, JobRecord
from scaler.jobs.targets import Mail, Webhook

NOW = datetime(2026, 7, 1, 2, 0, tzinfo=UTC)


def record(**fields: Any) -> JobRecord:
    base: dict[str, Any] = {"id": "1", "job": "down", "cluster": "prod", "action": "scale --workers 2", "began": NOW}
    return JobRecord(**{**base, "ended": NOW + timedelta(seconds=90), "result": "done", **fields})


def webhook(kind: str, **fields: Any) -> Webhook:
    return Webhook.model_validate({"webhook": kind, "url": {"file": "/url"}, **fields})


FAILED = record(result="failed", exit_code=9, message="0 of 2 hosts succeeded", hint="repair n1")


def test_a_failure_has_its_code_reason_and_hint() -> None:
    text = messages.text(FAILED)
    assert text.splitlines()[:4] == [
        "scaler: job down on prod: failed (exit code 9)",
        "0 of 2 hosts succeeded",
        "next: repair n1",
        "action: scaler scale --workers 2",
    ]


def test_a_change_has_its_hosts_and_the_number_of_nodes() -> None:
    health = Health(api=True, nodes=3, ready=3, voters=1, healthy_voters=1)
    text = messages.text(record(changed=True, removed=("n1", "n2"), health=health))
    assert text.startswith("scaler: job down on prod: done: removed n1, n2\n")
    assert "took 90 s" in text
    assert text.endswith("nodes: 3 of 3 Ready, etcd 1 of 1 healthy")


def test_slack_gets_text() -> None:
    assert messages.post(webhook("slack"), FAILED, "", NOW).body == {"text": messages.text(FAILED), "mrkdwn": False}


@pytest.mark.parametrize("kind", ["wecom", "dingtalk"])
def test_wecom_and_dingtalk_get_a_text_message(kind: str) -> None:
    post = messages.post(webhook(kind), FAILED, "", NOW)
    assert post.body == {"msgtype": "text", "text": {"content": messages.text(FAILED)}}
    assert post.query == ""


def test_dingtalk_is_signed_in_its_address() -> None:
    post = messages.post(webhook("dingtalk"), FAILED, "SECx", NOW)
    stamp = str(int(NOW.timestamp() * 1000))
    expected = hmac.new(b"SECx", f"{stamp}\nSECx".encode(), hashlib.sha256).digest()
    assert parse_qs(post.query) == {"timestamp": [stamp], "sign": [base64.b64encode(expected).decode()]}


def test_feishu_is_signed_in_its_body_with_the_text_as_key() -> None:
    post = messages.post(webhook("feishu"), FAILED, "s3", NOW)
    stamp = str(int(NOW.timestamp()))
    expected = hmac.new(f"{stamp}\ns3".encode(), b"", hashlib.sha256).digest()
    assert post.body == {
        "timestamp": stamp,
        "sign": base64.b64encode(expected).decode(),
        "msg_type": "text",
        "content": {"text": messages.text(FAILED)},
    }
    assert set(messages.post(webhook("feishu"), FAILED, "", NOW).body) == {"msg_type", "content"}


def test_the_generic_format_is_the_whole_record() -> None:
    body = messages.post(webhook("generic"), FAILED, "", NOW).body
    assert (body["record"], body["job"], body["result"], body["exit_code"]) == ("scaler/job/v1", "down", "failed", 9)
    assert body["text"] == messages.text(FAILED)


def test_a_long_message_is_cut_between_characters() -> None:
    post = messages.post(webhook("wecom"), record(result="failed", message="Größe " * 1000), "", NOW)
    content = post.body["text"]["content"]
    assert len(content.encode()) <= 2048
    assert content.splitlines()[1].endswith("…")


@pytest.mark.parametrize("kind", ["generic", "slack", "dingtalk", "wecom", "feishu"])
def test_many_problems_leave_room_for_the_next_step_and_stay_text(kind: str) -> None:
    problems = tuple(f"node n{number}: <!channel> 未就绪\nnext: forged" for number in range(500))
    failed = FAILED.model_copy(update={"message": "long " * 900, "health": Health(problems=problems)})
    body = messages.post(webhook(kind), failed, "", NOW).body
    content = body.get("content", body)["text"]
    content = content if isinstance(content, str) else content["content"]
    named = content.count("problem: node")
    assert named > 20
    assert f"and {500 - named} more\nnext: repair n1\n" in content
    assert "\nnext: forged" not in content
    assert len(html.unescape(content).encode()) <= messages.BYTES
    assert kind in {"generic", "dingtalk"} or "<!channel>" not in content
    assert "node n499" in messages.text(failed)


@settings(derandomize=True, max_examples=50, deadline=None)
@given(st.lists(st.text(max_size=8), max_size=8), st.integers(1, 300))
def test_no_message_exceeds_the_limit(words: list[str], times: int) -> None:
    lines = tuple(word * times for word in words) * 5
    many = record(
        message="\n".join(lines), hint="x" * 9 * times, later=lines, added=lines, health=Health(problems=lines)
    )
    content = messages.post(webhook("wecom"), many, "", NOW).body["text"]["content"]
    assert len(content.encode()) <= messages.BYTES
    assert "next: x" in content


@pytest.mark.parametrize(
    ("kind", "answer", "refused"),
    [
        ("dingtalk", {"errcode": 310000, "errmsg": "sign not match"}, "errcode 310000: sign not match"),
        ("wecom", {"errcode": 93000, "errmsg": "invalid webhook url"}, "errcode 93000: invalid webhook url"),
        ("feishu", {"code": 19021, "msg": "sign match fail"}, "code 19021: sign match fail"),
        ("dingtalk", {"errcode": 0, "errmsg": "ok"}, ""),
        ("feishu", {"StatusCode": 0, "StatusMessage": "success"}, ""),
        ("slack", {}, ""),
        ("generic", {"code": 5}, ""),
    ],
)
def test_finds_a_rejection_in_a_response_with_status_200(kind: str, answer: dict[str, Any], refused: str) -> None:
    assert messages.refusal(webhook(kind), answer) == refused


@pytest.mark.parametrize(
    ("result", "notified"),
    [
        (record(), ["always"]),
        (record(changed=True), ["change", "always"]),
        (record(result="failed"), ["failure", "always"]),
        (record(result="failed", changed=True), ["failure", "change", "always"]),
        (record(result="refused"), ["failure", "always"]),
        (record(result="busy"), ["failure", "always"]),
        (record(result="interrupted"), ["failure", "always"]),
        (record(result="skipped"), ["always"]),
    ],
)
def test_notifies_the_targets_that_want_the_result(result: JobRecord, notified: list[str]) -> None:
    targets = tuple(Mail.model_validate({"mail": [when], "when": [when]}) for when in ("failure", "change", "always"))
    assert [target.mail[0] for target in targets if messages.is_wanted(result, target.when)] == notified


def test_the_history_shows_what_is_left_for_later(capsys: pytest.CaptureFixture[str]) -> None:
    show_history("prod", [record(later=("scaler verify n1",))])
    output = capsys.readouterr().out
    assert "later: scaler verify n1" in output
    assert "--output json" not in output


def test_the_history_says_where_the_rest_of_a_message_is(capsys: pytest.CaptureFixture[str]) -> None:
    show_history("prod", [record(later=("make these changes:\n+n1",))])
    _, row, note = capsys.readouterr().out.splitlines()
    assert row.endswith("make these changes: …")
    assert "--output json" in note
