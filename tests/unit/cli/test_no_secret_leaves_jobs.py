"""With marked secrets in a job's commands and targets, nothing that a job prints, stores or sends has one."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local.scaler_process import CommandResult, Commands, Envelope, ErrorDetail
from scaler.jobs import history
from scaler.model.findings import Finding
from scaler.model.redaction.known import SECRETS
from tests.fakes.reboots import FakeReboots
from tests.fakes.scheduled import OwnCluster
from tests.unit.cli.marked_secrets import MARKED

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_httpserver import HTTPServer

RUN = (
    "TOKEN=zqx_Named update --password=zqx_Option && curl -u ops:zqx_Login -H 'X-Own: zqx_Header' "
    "https://ops:zqx_Url@localhost/hooks/zqx_Path && echo zqx_Piped | sshpass -p zqx_short login"
)
WEBHOOKS = ("generic", "slack", "dingtalk", "wecom", "feishu")
# A host or a program quotes them in its error, without their names.
QUOTED = " ".join([*MARKED.findall(RUN), "zqx_Alert"])
VIEWS = ("job list", "job show night", "job history", "job check --offline", "job run night --plan", "job notify")


@pytest.fixture
def own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, httpserver: HTTPServer) -> OwnCluster:
    cluster = OwnCluster(tmp_path, monkeypatch, httpserver)
    FakeReboots(cluster.hosts).stuck.add("w1")
    sendmail = tmp_path / "sendmail"
    sendmail.write_text(f"#!/bin/sh\ncat >> {tmp_path}/mail\n")
    sendmail.chmod(0o700)
    httpserver.expect_request("/refusing").respond_with_json({"errcode": 1, "errmsg": "unknown key zqx_Webhook"})
    refusing = tmp_path / "refusing"
    refusing.write_text(httpserver.url_for("/refusing?key=zqx_Webhook"))
    refusing.chmod(0o600)
    notify = [
        *({"webhook": kind, "url": {"file": str(tmp_path / "url")}} for kind in WEBHOOKS),
        {"webhook": "wecom", "url": {"file": str(refusing)}},
        {"mail": ["ops"], "sendmail": str(sendmail)},
    ]
    action = {"do": "reboot", "hosts": ["w1"], "run": RUN, "boot_timeout": 10}
    guards = {"no_alert": ["true", "--user", "ops:zqx_Alert"]}
    cluster.write_jobs(night={"schedule": "daily", "action": action, "guards": guards, "notify": notify})
    return cluster


def printed(own: OwnCluster, line: str) -> str:
    """Return the output of a command in each format, as a process that knows no secret yet."""
    texts = []
    for output in ("text", "json", "jsonl"):
        SECRETS.forget()
        texts.append(own.text(*line.split(), "--output", output, exit_code=None))
    return "\n".join(texts)


def leaks(own: OwnCluster, *lines: str) -> dict[str, set[str]]:
    """Return the secrets in the output of the commands, and in the stored files, metrics and notifications."""
    texts = {line: printed(own, line) for line in lines}
    files = [*(own.directory / "state/prod").rglob("*"), own.directory / "mail"]
    texts |= {path.name: path.read_text() for path in files if path.is_file()}
    texts |= {"metrics": own.metrics(), "webhooks": json.dumps(own.notifications())}
    assert len(own.notifications()) > len(WEBHOOKS)
    assert "job night on prod: failed" in texts["mail"]
    return {place: set(MARKED.findall(text)) for place, text in texts.items() if MARKED.search(text)}


def test_a_failed_reboot_job(own: OwnCluster) -> None:
    assert leaks(own, "job run night", *VIEWS) == {}
    record = history.last("prod", "night")
    assert record
    assert "update" in record.action


def test_a_command_that_quotes_the_secrets(own: OwnCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    finding = Finding.action("quoted", QUOTED, fix=QUOTED, subject="zqx_Login")
    envelope = Envelope(exit_code=9, error=ErrorDetail(message=QUOTED, hint=QUOTED), findings=(finding,))
    monkeypatch.setattr(Commands, "run", lambda *_, **__: CommandResult(9, envelope))
    assert leaks(own, "job run night", *VIEWS) == {}


@pytest.mark.parametrize("mistake", [{"guards": {"no_alert": RUN}}, {"action": RUN}])
def test_a_mistake_in_the_job(own: OwnCluster, mistake: dict[str, object]) -> None:
    content = json.loads(own.file.read_text())
    content["jobs"]["night"] |= mistake
    own.file.write_text(json.dumps(content))
    assert leaks(own, "job run night", *VIEWS) == {}


def test_the_history_hides_the_secrets_in_a_record_of_an_earlier_release(own: OwnCluster) -> None:
    record = history.new_record("prod", "night", f"reboot w1 --run={RUN}", own.clock.now(), scheduled=True)
    place = history.directory("prod", "night")
    place.mkdir(parents=True)
    (place / f"{record.id}.json").write_text(record.model_dump_json())
    output = printed(own, "job history") + printed(own, "job show night")
    assert record.id in output
    assert MARKED.findall(output) == []
