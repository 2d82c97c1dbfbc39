from __future__ import annotations

import base64
import os
import random
import subprocess
import textwrap
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest

from scaler.clients.probes import certificates as facts
from scaler.host.common import Process
from scaler.host.read import certificates as script
from scaler.host.read.components import PLACES
from scaler.pki import bundles
from scaler.pki.certificates import CLIENT, SERVER, CertificateSubject, issue, new_ca
from tests.fakes.context import host, settings
from tests.fakes.ssh import ThisMachine
from tests.pythons import HOST_PYTHON

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

NOW = datetime.now(UTC)
CA = new_ca("kubernetes", NOW)
SERVER_SCRIPT = """
import socket, ssl, sys
def context(path):
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    made.load_cert_chain(path)
    return made
default, loopback = context("ssl/serving.pem"), context("loopback")
default.set_servername_callback(lambda tls, name, _: setattr(tls, "context", loopback) if name else None)
listener = socket.socket()
listener.bind(("127.0.0.1", 0))
listener.listen(5)
print(flush=True)
while True:
    try:
        default.wrap_socket(listener.accept()[0], server_side=True).close()
    except OSError:
        pass
"""


def pair(name: str) -> bytes:
    return b"".join(issue(CA, CertificateSubject(name), [SERVER, CLIENT], NOW))


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ThisMachine]:
    """A running API server with a relative path, and an enabled etcd that is down, with variables in its unit."""
    monkeypatch.setattr(facts, "_ADMIN_FILES", ())
    for name in ("ssl", "units", "bin"):
        (tmp_path / name).mkdir()
    for path in ("ssl/serving.pem", "ssl/peer.pem", "ssl/former.pem", "loopback"):
        (tmp_path / path).write_bytes(pair(path))
    (tmp_path / "etcd.env").write_text(f'SSL="{tmp_path}/ssl"\n')
    unit = f"EnvironmentFile=-{tmp_path}/etcd.env\n# --cert-file=${{SSL}}/former.pem\n"
    (tmp_path / "units/etcd.service").write_text(unit + "ExecStart=/opt/etcd --peer-cert-file ${SSL}/peer.pem\n")
    (tmp_path / "units/kubelet.service").write_text(f"ExecStart=/opt/kubelet --x={tmp_path}/ssl/former.pem\n")
    (tmp_path / "bin/systemctl").write_text('#!/bin/sh\n[ "$3" != etcd.service ] || echo UnitFileState=enabled\n')
    (tmp_path / "bin/systemctl").chmod(0o755)
    argv = ["kube-apiserver", "-c", SERVER_SCRIPT, "--tls-cert-file=ssl/serving.pem"]
    with subprocess.Popen(argv, executable=HOST_PYTHON, stdout=subprocess.PIPE, cwd=tmp_path) as process:
        assert process.stdout
        process.stdout.readline()
        path = f"import os; os.environ['PATH'] = '{tmp_path}/bin:' + os.environ['PATH']"
        others = {f'"{place}"': f'"{tmp_path}/units"' for place in PLACES}
        yield ThisMachine([process.pid], {**others, "/var/lib/scaler": str(tmp_path)}, path)
        process.kill()


def read(machine: ThisMachine, tmp_path: Path) -> dict[tuple[str, str], facts.FoundCertificate]:
    found = facts.inspect(machine, host("m1", 1), settings(tmp_path)).certificates
    return {(each.entry.source, each.entry.subject): each for each in found if each.entry.used_by}


def test_certificates_of_running_and_of_stopped_services_are_found_without_keys(
    machine: ThisMachine, tmp_path: Path
) -> None:
    found = {
        key: (each.entry.kind, each.entry.used_by, each.entry.stale) for key, each in read(machine, tmp_path).items()
    }
    assert found == {
        ("file", "CN=ssl/peer.pem"): ("leaf", ("etcd",), ()),
        ("file", "CN=ssl/serving.pem"): ("leaf", ("kube-apiserver",), ()),
        ("served", "CN=ssl/serving.pem"): ("leaf", ("kube-apiserver",), ()),
        ("served", "CN=loopback"): ("loopback", ("kube-apiserver",), ()),
    }
    assert "PRIVATE KEY" not in machine.output


def test_a_service_runs_also_if_its_process_has_another_name(machine: ThisMachine, tmp_path: Path) -> None:
    (tmp_path / "units/pod-routes.service").write_text("ExecStart=/usr/bin/python3 /opt/pod-routes\n")
    with (tmp_path / "bin/systemctl").open("a") as program:
        program.write(f'[ "$3" != pod-routes.service ] || printf "ActiveState=active\\nMainPID={os.getpid()}\\n"\n')
    services = facts.inspect(machine, host("m1", 1), settings(tmp_path)).services
    started = {name: bool(each.started) for name, each in services.items()}
    assert started == {"etcd": False, "kube-apiserver": True, "pod-routes": True}


def test_a_process_that_ends_while_it_is_read_is_a_unit_that_is_down(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ended = Process("0")
    monkeypatch.setattr(script, "processes", lambda _: [])
    monkeypatch.setattr(script, "components", lambda _: {"etcd": ended})
    monkeypatch.setattr(script, "unit_files", lambda name: [{"text": str(tmp_path)}] * (name == "etcd.service"))
    monkeypatch.setattr(script, "unit_that_starts", lambda _: "")
    monkeypatch.setattr(script, "unit_state", lambda _: (True, None))
    assert [each[:3] for each in script.services()] == [("etcd", "etcd.service", None)]


def test_a_process_that_serves_another_certificate_than_its_file_is_stale(machine: ThisMachine, tmp_path: Path) -> None:
    before = read(machine, tmp_path)["file", "CN=ssl/serving.pem"].entry.serial
    (tmp_path / "ssl/serving.pem").write_bytes(pair("ssl/serving.pem"))
    os.utime(tmp_path / "ssl/serving.pem", (0, 0))
    found = read(machine, tmp_path)
    served = found["served", "CN=ssl/serving.pem"].entry
    assert (served.serial, served.stale) == (before, ("kube-apiserver",))
    assert found["file", "CN=ssl/serving.pem"].entry.serial != before


def test_certificates_are_found_in_every_form_and_other_text_stays() -> None:
    dice, pem = random.Random(34), CA.certificate.decode()  # noqa: S311 - seeded test data
    data = base64.b64encode(CA.certificate).decode()
    forms = [
        pem,
        pem.replace("\n", "\r\n"),
        "ca: |\n" + textwrap.indent(pem, "    "),
        f"    client-certificate-data: {data}\n    client-key-data: a2V5\n",
        f'{{"certificate-authority-data":"{data}","server":"x"}}\n',
        "certificate-authority-data: |\n  " + "\n  ".join(textwrap.wrap(data, 76)) + "\nserver: x\n",
    ]
    noise = ["# \xe4\xff\n", "client-certificate-data: A\n-\n", "-----BEGIN CERTIFICATE-----\n!\n", "a: /b\n"]
    wanted = facts.fingerprint(bundles.certificates(pem)[0])
    for _ in range(200):
        parts = dice.choices([*forms, *noise], k=5)
        text = "".join(parts)
        assert [script.fingerprint(each) for each in script.certificates_in(text)] == [wanted] * sum(
            part in forms for part in parts
        )
        assert script.rewrite(text, lambda block: block) == text


def test_the_cni_plugins_certificate_is_found_unless_its_daemonset_writes_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    own, generated = tmp_path / "calico.pem", tmp_path / "net.d/calico-tls/etcd-cert"
    generated.parent.mkdir(parents=True)
    for path in (own, generated):
        path.write_bytes(pair("calico"))
    (tmp_path / "net.d/10.conflist").write_text(f'["{own}", "{generated}"]')
    monkeypatch.setattr(script, "NETWORK", str(tmp_path / "net.d"))
    monkeypatch.setattr(script, "SERVICES", ())
    assert list(script.read([], [])["files"]) == [str(own)]
