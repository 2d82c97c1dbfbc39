from __future__ import annotations

import base64
import subprocess
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest

from scaler.clients.probes import running
from scaler.clients.ssh import SshResult
from scaler.errors import ScalerError
from scaler.pki.certificates import CLIENT, CertificateSubject, issue, new_ca
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine
from tests.pythons import HOST_PYTHON

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.model.inventory import Host

NOW = datetime.now(UTC)
M1 = host("m1", 1)


@pytest.fixture
def scheduler(tmp_path: Path) -> Iterator[Path]:
    """A process called kube-scheduler whose configuration names a kubeconfig, whose certificate is inline."""
    ca = new_ca("kubernetes", NOW)
    pair = issue(ca, CertificateSubject("system:kube-scheduler"), [CLIENT], NOW)
    (tmp_path / "ca.crt").write_bytes(ca.certificate)
    (tmp_path / "own.pem").write_bytes(pair.certificate + pair.key)
    data = base64.b64encode(pair.certificate).decode()
    kubeconfig = f"users: [{{user: {{client-certificate-data: {data}}}}}]\n"
    (tmp_path / "scheduler.kubeconfig").write_text(kubeconfig)
    (tmp_path / "config.yaml").write_text(f"clientConnection:\n  kubeconfig: {tmp_path}/scheduler.kubeconfig\n")
    words = [f"--config={tmp_path}/config.yaml", f"--tls-cert-file={tmp_path}/own.pem", f"--ca={tmp_path}/ca.crt"]
    script = "import sys; print(flush=True); sys.stdin.read()"
    process = subprocess.Popen(
        ["kube-scheduler", "-c", script, *words],
        executable=HOST_PYTHON,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    assert process.stdout
    process.stdout.readline()
    yield tmp_path
    process.communicate()


def test_certificates_are_found_where_components_name_them_and_no_key_leaves_the_host(scheduler: Path) -> None:
    seen = running.inspect(ThisMachine(), M1, etcd=False)
    mine = {path: pems for path, pems in seen.certificates.items() if path.startswith(str(scheduler))}
    assert set(mine) == {f"{scheduler}/{name}" for name in ("ca.crt", "own.pem", "scheduler.kubeconfig")}
    assert mine[f"{scheduler}/own.pem"] == mine[f"{scheduler}/scheduler.kubeconfig"]
    assert "PRIVATE KEY" not in seen.model_dump_json()
    assert seen.components["kube-scheduler"][0].endswith("kube-scheduler")


@pytest.mark.parametrize(
    "word", [["--etcd-servers=https://a:2379,https://b:2379"], ["--etcd-servers", "https://a:2379,https://b:2379"]]
)
def test_reads_etcd_servers_from_the_running_process(word: list[str]) -> None:
    seen = running.Running(components={"kube-apiserver": ("kube-apiserver", *word)}, certificates={})
    assert seen.etcd_servers == ("https://a:2379", "https://b:2379")


def test_without_an_api_server_there_is_no_list() -> None:
    assert running.Running(components={}, certificates={}).etcd_servers is None


class Broken:
    """A host whose Python says something else."""

    def __init__(self, result: SshResult) -> None:
        self._result = result

    def run(self, _host: Host, _argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        del stdin, timeout
        return self._result


@pytest.mark.parametrize(
    ("result", "why"),
    [
        (SshResult(1, "", "Traceback\nSyntaxError: old"), "SyntaxError: old"),
        (SshResult(0, "{}", ""), "unexpected output"),
    ],
)
def test_a_failed_script_or_invalid_output_is_an_error(result: SshResult, why: str) -> None:
    with pytest.raises(ScalerError, match=why):
        running.inspect(Broken(result), M1, etcd=False)
