from __future__ import annotations

from typing import Any, cast

import pytest

from scaler.clients.probes.components import read
from scaler.clients.probes.components.model import Component, Text
from scaler.errors import PartialError, PreflightError, UnreachableError
from scaler.lint import service
from scaler.lint.service import LintReport
from scaler.model.inventory import Connection, Host
from scaler.preflight.parity import setups
from tests.messages import naming


def component(name: str, version: str, *flags: str) -> Component:
    text = f"[Service]\nExecStart=/usr/bin/{name} {' '.join(flags)}\n"
    return read.of_unit(name, [Text(path="/u", text=text)], environment={}, configs={}, version=version)


def judged(component: Component, target: str = "", kubernetes: str = "1.30.0") -> list[tuple[str, bool]]:
    found = service.judge("m1", component, target=target, kubernetes=kubernetes)
    return [(finding.at, finding.error) for finding in found if finding.cause == "flags"]


def test_etcd_is_checked_for_its_own_next_minor() -> None:
    assert judged(component("etcd", "3.5.9", "--experimental-initial-corrupt-check")) == [("3.6", False)]
    assert judged(component("etcd", "3.6.9", "--experimental-initial-corrupt-check"), kubernetes="1.34.0") == [
        ("3.6.9", False),
        ("3.7", True),
    ]


def test_with_a_target_etcd_is_checked_for_that_releases_default_version() -> None:
    etcd = component("etcd", "3.5.9", "--experimental-initial-corrupt-check")
    assert judged(etcd, target="1.37.0") == [("3.7", True)]
    assert judged(etcd, target="1.31.0") == []


def test_a_finding_for_both_versions_is_reported_once() -> None:
    assert judged(component("kubelet", "1.30.0", "--logtostderr")) == [("1.30.0", True)]


def test_after_the_last_minor_that_is_known_nothing_is_guessed() -> None:
    assert judged(component("kubelet", "1.37.0", "--pod-infra-container-image=p"), kubernetes="1.37.0") == [
        ("1.37.0", True)
    ]
    assert judged(component("kubelet", "1.37.0")) == []


def test_a_target_that_is_not_newer_adds_nothing() -> None:
    assert judged(component("kubelet", "1.24.0", "--pod-infra-container-image=p"), target="1.23.0") == [
        ("1.24.0", False)
    ]


def report_of(component: Component, target: str = "", away: dict[str, str] | None = None) -> LintReport:
    found = service.judge("m1", component, target=target, kubernetes="1.30.0")
    return LintReport(target, {"m1": (component,)}, tuple(found), away or {})


@pytest.mark.parametrize(
    ("report", "kind"),
    [
        (report_of(component("kubelet", "1.30.0")), None),
        (report_of(component("kubelet", "1.30.0", "--logtostderr")), PreflightError),
        (report_of(component("kubelet", "1.30.0", "--pod-infra-container-image=p")), None),
        (report_of(component("kubelet", "1.34.0", "--pod-infra-container-image=p")), None),
        (report_of(component("kubelet", "1.34.0", "--pod-infra-container-image=p"), target="1.35.0"), PreflightError),
        (report_of(component("kubelet", "1.30.0"), away={"m2": "gone"}), PartialError),
        (report_of(component("kubelet", "1.30.0", "--logtostderr"), away={"m2": "gone"}), PreflightError),
        (LintReport("", {}, (), {"m2": "gone"}), UnreachableError),
    ],
)
def test_the_exit_code_follows_from_the_findings(report: LintReport, kind: type[Exception] | None) -> None:
    error = service.error(report)
    assert (error is None) if kind is None else isinstance(error, kind)


def component_with(name: str, version: str, running: str = "") -> Component:
    return component(name, version).model_copy(update={"running": running})


@pytest.mark.parametrize(
    ("versions", "expected"),
    [
        ({"m1": [("kube-apiserver", "1.30.0", "")], "n1": [("kubelet", "1.31.0", "")]}, ["newer than API server"]),
        ({"m1": [("kube-apiserver", "1.30.0", "")], "m2": [("kube-apiserver", "1.32.0", "")]}, ["API servers run"]),
        ({"m1": [("kube-apiserver", "1.31.0", "1.30.0")], "n1": [("kubelet", "1.31.0", "")]}, ["newer", "a restart"]),
        ({"n1": [("kubelet", "1.30.0", ""), ("kube-proxy", "1.26.0", "")]}, ["minors apart"]),
        ({"m1": [("kube-apiserver", "1.30.0", "1.30.0")], "n1": [("kubelet", "1.30.0", "1.30.0")]}, []),
    ],
)
def test_version_skew_between_components_is_checked(
    versions: dict[str, list[tuple[str, str, str]]], expected: list[str]
) -> None:
    every = {host: tuple(component_with(*each) for each in parts) for host, parts in versions.items()}
    messages = sorted(finding.message for finding in service._check_skew(every))
    assert len(messages) == len(expected)
    assert all(any(words in message for message in messages) for words in expected)


def runs_with(issuer: str, key: str) -> setups.ControlPlaneSettings:
    flags = (f"--service-account-issuer={issuer}", "--service-account-key-file=/k", f"--advertise-address={key}")
    return setups.ControlPlaneSettings(
        processes={"kube-apiserver": setups.Invocation(argv=("kube-apiserver", *flags))},
        files={"/k": setups.FileDigests(digests=(key, key))},
    )


def test_masters_with_another_issuer_or_key_and_unreachable_ones_are_reported(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    by_host: dict[str, setups.ControlPlaneSettings | UnreachableError] = {
        "m1": runs_with("i", "a"),
        "m2": runs_with("i", "a").model_copy(update={"processes": {}}),
        "m3": runs_with("other", "b"),
        "m4": UnreachableError("m4 is away"),
    }

    def inspect(_: object, host: Host, __: object) -> setups.Setup:
        found = by_host[host.name]
        if isinstance(found, UnreachableError):
            raise found
        return setups.Setup(host, found)

    monkeypatch.setattr(setups, "read", inspect)
    hosts = [Host(name=name, connection=Connection(address=f"10.0.0.{name[1]}")) for name in by_host]
    away = dict[str, str]()
    judged = {name: (component("kube-apiserver", "1.30.0"),) for name in by_host}
    found = list(service._compare_masters(cast("Any", None), hosts, judged, away))
    assert [(f.subject, f.cause, f.error, f.message) for f in found] == [
        ("m3", "alike", True, naming("kube-apiserver --service-account-issuer", "m1", "i", "m3", "other")),
        ("m3", "alike", True, naming("kube-apiserver --service-account-key-file", "/k", "m1", "/k", "m3")),
    ]
    assert away == {"m4": "m4 is away"}
    # One master alone is not queried a second time.
    assert list(service._compare_masters(cast("Any", None), hosts[3:], judged, {})) == []
