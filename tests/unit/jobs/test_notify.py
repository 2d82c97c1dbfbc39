"""Webhooks to a real HTTP server on loopback, mail to a real program."""

from __future__ import annotations

import base64
import hashlib
import hmac
import json
from email import message_from_string
from typing import TYPE_CHECKING, Any

import pytest
from werkzeug import Response

from scaler.errors import InputError, ScalerError, UnreachableError
from scaler.jobs import notify, secrets
from scaler.jobs.history import JobRecord
from scaler.jobs.targets import Mail, Webhook
from tests.fakes.clock import BEGIN, FakeClock
from tests.servers.autoscaler import free_port

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_httpserver import HTTPServer
    from werkzeug import Request

RECORD = JobRecord(
    id="1",
    job="down",
    cluster="prod",
    action="scale --workers 2",
    began=BEGIN,
    ended=BEGIN,
    result="failed",
    exit_code=9,
    message="Knoten n1 hört nicht",
)
OK = {"slack": "ok", "generic": "", "dingtalk": '{"errcode":0}', "wecom": '{"errcode":0}', "feishu": '{"code":0}'}


def secret(path: Path, text: str) -> dict[str, str]:
    path.write_text(text + "\n")
    path.chmod(0o600)
    return {"file": str(path)}


def webhook(tmp_path: Path, kind: str, url: str, signs: str = "") -> Webhook:
    fields: dict[str, Any] = {"webhook": kind, "url": secret(tmp_path / "url", url)}
    if signs:
        fields["secret"] = secret(tmp_path / "secret", signs)
    return Webhook.model_validate(fields)


@pytest.mark.parametrize("kind", sorted(OK))
def test_each_kind_is_posted_as_json_to_its_secret_address(tmp_path: Path, httpserver: HTTPServer, kind: str) -> None:
    httpserver.expect_request("/robot/send", method="POST", query_string="key=k1").respond_with_data(OK[kind])
    notify.notify(webhook(tmp_path, kind, httpserver.url_for("/robot/send?key=k1")), RECORD, FakeClock())
    (request, _), *more = httpserver.log
    assert not more
    assert request.content_type == "application/json"
    assert "Knoten n1 hört nicht" in json.dumps(json.loads(request.data), ensure_ascii=False)


def test_dingtalks_signature_joins_the_key_that_is_in_the_address(tmp_path: Path, httpserver: HTTPServer) -> None:
    def check(request: Request) -> Response:
        text = f"{request.args['timestamp']}\nSECx"
        expected = base64.b64encode(hmac.new(b"SECx", text.encode(), hashlib.sha256).digest()).decode()
        good = request.args["access_token"] == "t+1" and request.args["sign"] == expected
        return Response('{"errcode":0}' if good else '{"errcode":310000,"errmsg":"sign not match"}')

    httpserver.expect_request("/robot/send").respond_with_handler(check)
    url = httpserver.url_for("/robot/send?access_token=t%2B1")
    notify.notify(webhook(tmp_path, "dingtalk", url, "SECx"), RECORD, FakeClock())
    with pytest.raises(ScalerError, match="errcode 310000: sign not match"):
        notify.notify(webhook(tmp_path, "dingtalk", url, "SECy"), RECORD, FakeClock())


def test_the_generic_format_is_signed(tmp_path: Path, httpserver: HTTPServer) -> None:
    httpserver.expect_request("/hook").respond_with_data("")
    notify.notify(webhook(tmp_path, "generic", httpserver.url_for("/hook"), "s3cr3t"), RECORD, FakeClock())
    ((request, _),) = httpserver.log
    expected = hmac.new(b"s3cr3t", request.data, hashlib.sha256).hexdigest()
    assert request.headers["X-Scaler-Signature"] == f"sha256={expected}"
    assert json.loads(request.data)["job"] == "down"


def test_retries_after_a_server_error_and_throttling(tmp_path: Path, httpserver: HTTPServer) -> None:
    httpserver.expect_ordered_request("/hook").respond_with_data("", status=503)
    httpserver.expect_ordered_request("/hook").respond_with_data("", status=429)
    httpserver.expect_ordered_request("/hook").respond_with_data("ok")
    notify.notify(webhook(tmp_path, "slack", httpserver.url_for("/hook")), RECORD, FakeClock())
    assert len(httpserver.log) == 3


def test_gives_up_after_four_server_errors(tmp_path: Path, httpserver: HTTPServer) -> None:
    httpserver.expect_request("/hook").respond_with_data("", status=503)
    with pytest.raises(UnreachableError):
        notify.notify(webhook(tmp_path, "slack", httpserver.url_for("/hook")), RECORD, FakeClock())
    assert len(httpserver.log) == 4


def test_a_rejection_is_not_retried_and_hides_the_address(tmp_path: Path, httpserver: HTTPServer) -> None:
    httpserver.expect_request("/services/s3cr3t").respond_with_data("invalid_token", status=403)
    with pytest.raises(ScalerError, match="HTTP status 403") as raised:
        notify.notify(webhook(tmp_path, "slack", httpserver.url_for("/services/s3cr3t")), RECORD, FakeClock())
    assert "s3cr3t" not in raised.value.message + raised.value.hint
    assert len(httpserver.log) == 1


def test_a_redirect_is_not_followed(tmp_path: Path, httpserver: HTTPServer) -> None:
    httpserver.expect_request("/hook").respond_with_data("", status=302, headers={"Location": httpserver.url_for("/x")})
    with pytest.raises(ScalerError, match="HTTP status 302"):
        notify.notify(webhook(tmp_path, "slack", httpserver.url_for("/hook")), RECORD, FakeClock())
    assert len(httpserver.log) == 1


def test_an_unreachable_receiver_is_reported_without_the_address(tmp_path: Path) -> None:
    with pytest.raises(UnreachableError, match=r"slack \(.*/url\).* ConnectError") as raised:
        notify.notify(webhook(tmp_path, "slack", f"http://127.0.0.1:{free_port()}/s3cr3t"), RECORD, FakeClock())
    assert "s3cr3t" not in raised.value.message


@pytest.mark.parametrize("url", ["ftp://127.0.0.1/x", "hooks.slack.com/services", "http://"])
def test_an_invalid_address_is_refused_and_not_printed(tmp_path: Path, url: str) -> None:
    with pytest.raises(InputError, match=r"/url\b.* https") as raised:
        notify.notify(webhook(tmp_path, "slack", url), RECORD, FakeClock())
    assert url not in raised.value.message


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_secret_is_read_as_powershell_writes_it(tmp_path: Path, encoding: str) -> None:
    target = webhook(tmp_path, "slack", "x")
    (tmp_path / "url").write_bytes("http://127.0.0.1/hook\r\n".encode(encoding))
    assert secrets.read(target.url) == "http://127.0.0.1/hook"


def test_a_world_readable_secret_is_refused(tmp_path: Path) -> None:
    target = webhook(tmp_path, "slack", f"http://127.0.0.1:{free_port()}/")
    (tmp_path / "url").chmod(0o644)
    with pytest.raises(InputError, match="is world-readable"):
        notify.notify(target, RECORD, FakeClock())


@pytest.mark.parametrize(
    ("text", "why"), [("", "is not one line"), ("a\nb", "is not one line"), (None, "cannot be read: No such file")]
)
def test_an_invalid_secret_is_refused(tmp_path: Path, text: str | None, why: str) -> None:
    target = webhook(tmp_path, "slack", text or "x")
    if text is None:
        (tmp_path / "url").unlink()
    else:
        (tmp_path / "url").write_text(text)
    with pytest.raises(InputError, match=why):
        notify.notify(target, RECORD, FakeClock())


def test_a_credential_of_systemds_comes_before_the_file(
    tmp_path: Path, httpserver: HTTPServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    httpserver.expect_request("/hook").respond_with_data("ok")
    target = Webhook.model_validate({"webhook": "slack", "url": {"credential": "slack-url"}})
    with pytest.raises(InputError, match="credential slack-url"):
        notify.notify(target, RECORD, FakeClock())
    secret(tmp_path / "slack-url", httpserver.url_for("/hook"))
    monkeypatch.setenv("CREDENTIALS_DIRECTORY", str(tmp_path))
    notify.notify(target, RECORD, FakeClock())
    assert len(httpserver.log) == 1


@pytest.fixture
def sendmail(tmp_path: Path) -> Path:
    """A program that takes mail as sendmail does."""
    path = tmp_path / "sendmail"
    path.write_text(f'#!/bin/sh\necho "$@" > {tmp_path}/argv\ncat > {tmp_path}/mail\n[ ! -e {tmp_path}/full ]\n')
    path.chmod(0o755)
    return path


def test_mail_is_sent_by_sendmail_unchanged(tmp_path: Path, sendmail: Path) -> None:
    target = Mail.model_validate({"mail": ["ops@example.org", "root"], "sender": "scaler@x", "sendmail": sendmail})
    notify.notify(target, RECORD, FakeClock())
    assert (tmp_path / "argv").read_text() == "-t -i\n"
    mail = message_from_string((tmp_path / "mail").read_text())
    assert (mail["To"], mail["From"]) == ("ops@example.org, root", "scaler@x")
    assert mail["Subject"].replace("\n", "") == "scaler: job down on prod: failed (exit code 9)"
    assert mail["Date"] == "Sun, 01 Mar 2026 02:00:00 +0000"
    body = mail.get_payload(decode=True)
    assert isinstance(body, bytes)
    assert "Knoten n1 hört nicht" in body.decode()


def test_reports_a_failing_or_missing_sendmail(tmp_path: Path, sendmail: Path) -> None:
    target = Mail.model_validate({"mail": ["ops@example.org"], "sendmail": sendmail})
    (tmp_path / "full").touch()
    with pytest.raises(ScalerError, match="exit status 1"):
        notify.notify(target, RECORD, FakeClock())
    sendmail.unlink()
    with pytest.raises(ScalerError, match=r"sendmail.* not found"):
        notify.notify(target, RECORD, FakeClock())


THROTTLED = [
    ("feishu", 400, {"code": 9499, "msg": "too many request"}, "HTTP status 400, code 9499: too many request"),
    ("feishu", 200, {"code": 11232, "msg": "frequency limited"}, "code 11232: frequency limited"),
    ("dingtalk", 200, {"errcode": 130101, "errmsg": "send too fast"}, "errcode 130101: send too fast"),
    ("wecom", 200, {"errcode": 45009, "errmsg": "api freq out of limit"}, "errcode 45009: api freq out of limit"),
]


@pytest.mark.parametrize("case", THROTTLED)
def test_a_throttled_message_is_sent_again(
    tmp_path: Path, httpserver: HTTPServer, case: tuple[str, int, object, str]
) -> None:
    kind, status, body, _ = case
    httpserver.expect_ordered_request("/hook").respond_with_json(body, status=status)
    httpserver.expect_ordered_request("/hook").respond_with_data(OK[kind])
    notify.notify(webhook(tmp_path, kind, httpserver.url_for("/hook")), RECORD, FakeClock())
    assert len(httpserver.log) == 2


@pytest.mark.parametrize("case", THROTTLED)
def test_throttling_is_waited_out_for_a_minute_then_reported_with_its_code(
    tmp_path: Path, httpserver: HTTPServer, case: tuple[str, int, object, str]
) -> None:
    kind, status, body, reason = case
    clock = FakeClock()
    httpserver.expect_request("/hook").respond_with_json(body, status=status)
    with pytest.raises(ScalerError, match=f"is throttled: {reason}") as error:
        notify.notify(webhook(tmp_path, kind, httpserver.url_for("/hook")), RECORD, clock)
    assert "secret" not in error.value.hint
    assert 60 < clock.monotonic() < 70


@pytest.mark.parametrize(
    ("kind", "body", "reason"),
    [("feishu", '{"code":19021,"msg":"sign match fail"}', "code 19021"), ("slack", "no_text", "400, no_text")],
)
def test_a_rejection_has_the_code_of_its_body(
    tmp_path: Path, httpserver: HTTPServer, kind: str, body: str, reason: str
) -> None:
    httpserver.expect_request("/hook").respond_with_data(body, status=400)
    with pytest.raises(ScalerError, match=reason):
        notify.notify(webhook(tmp_path, kind, httpserver.url_for("/hook")), RECORD, FakeClock())
    assert len(httpserver.log) == 1


@pytest.mark.parametrize(
    ("kind", "message", "sent"),
    [
        ("slack", "free<10% & <!channel> <a|b>", "free&lt;10% &amp; &lt;!channel&gt; &lt;a|b&gt;"),
        ("feishu", "1<2 <at user_id='all'></at> [a](b)", "1<2 <\u200bat user_id='all'><\u200b/at> [a]\u200b(b)"),
        ("wecom", "<@ops> @all <a href='b'>", "<\u200b@ops> @\u200ball <\u200ba href='b'>"),
        ("dingtalk", "<b> & @all", "<b> & @all"),
        ("generic", "<b> & @all", "<b> & @all"),
    ],
)
def test_text_mentions_nobody_and_links_nothing(
    tmp_path: Path, httpserver: HTTPServer, kind: str, message: str, sent: str
) -> None:
    httpserver.expect_request("/hook").respond_with_data(OK[kind])
    record = RECORD.model_copy(update={"message": message})
    notify.notify(webhook(tmp_path, kind, httpserver.url_for("/hook")), record, FakeClock())
    assert f"\\n{sent}\\n" in httpserver.log[0][0].data.decode()
