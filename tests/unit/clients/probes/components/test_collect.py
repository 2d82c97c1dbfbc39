from __future__ import annotations

import os
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from scaler.clients.probes.components import collect
from scaler.clients.ssh import SshResult
from scaler.errors import ScalerError
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host

M1 = host("m1", 1)


def rooted(root: Path, *pids: int) -> ThisMachine:
    """Return this machine with its units below ``root``, and only the processes ``pids``."""
    places = ("/etc/systemd/system", "/usr/lib/systemd/system", "/run/systemd/system")
    return ThisMachine(pids, {f'"{place}",': f'"{root}{place}",' for place in places})


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """A kubelet's unit of a package, with drop-ins of the administrator's, and its binary of version 1.30.4."""
    binary = written(tmp_path / "usr/bin/kubelet", "#!/bin/sh\necho Kubernetes v1.30.4\n")
    binary.chmod(0o755)
    written(tmp_path / "config.yaml", "kind: KubeletConfiguration\n")
    written(tmp_path / "usr/lib/systemd/system/kubelet.service", f"[Service]\nExecStart={binary}\n")
    written(
        tmp_path / "etc/systemd/system/kubelet.service.d/20-b.conf", f"[Service]\nEnvironmentFile=-{tmp_path}/env\n"
    )
    written(tmp_path / "etc/systemd/system/kubelet.service.d/10-a.conf", f"# --config={tmp_path}/config.yaml\n")
    written(tmp_path / "usr/lib/systemd/system/kubelet.service.d/10-a.conf", "# hidden by the administrator's\n")
    written(tmp_path / "env", "ARGS=--v=2\n")
    return tmp_path


def written(path: Path, text: str) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


def kubelet(root: Path, pid: int = 0) -> collect.Unit:
    (unit,) = [unit for unit in collect.inspect(rooted(root, pid), M1).units if unit.component == "kubelet"]
    return unit


def test_a_unit_is_its_fragment_and_its_drop_ins_as_systemd_reads_them(root: Path) -> None:
    unit = kubelet(root)
    assert [file.path.removeprefix(str(root)) for file in unit.files] == [
        "/usr/lib/systemd/system/kubelet.service",
        "/etc/systemd/system/kubelet.service.d/10-a.conf",
        "/etc/systemd/system/kubelet.service.d/20-b.conf",
    ]
    assert unit.environment == {f"{root}/env": "ARGS=--v=2\n"}
    assert unit.configs == {f"{root}/config.yaml": "kind: KubeletConfiguration\n"}
    assert (unit.version, unit.running, unit.argv) == ("1.30.4", "", ())


def test_a_drop_in_that_is_masked_is_none(root: Path) -> None:
    masked = root / "etc/systemd/system/kubelet.service.d/10-a.conf"
    masked.unlink()
    masked.symlink_to("/dev/null")
    assert len(kubelet(root).files) == 2


def test_the_administrators_unit_comes_before_the_packages(root: Path) -> None:
    own = written(root / "etc/systemd/system/kubelet.service", "[Service]\nExecStart=/no/kubelet\n")
    assert kubelet(root).files[0].path == str(own)
    assert not kubelet(root).version


def test_drop_ins_of_a_prefix_count_too(root: Path) -> None:
    written(root / "etc/systemd/system/kube-proxy.service", "[Service]\n")
    written(root / "etc/systemd/system/kube-.service.d/50-x.conf", "[Service]\n")
    (proxy,) = [unit for unit in collect.inspect(rooted(root), M1).units if unit.component == "kube-proxy"]
    assert [Path(file.path).name for file in proxy.files] == ["kube-proxy.service", "50-x.conf"]


def test_a_process_without_a_unit_is_reported_with_its_arguments(tmp_path: Path) -> None:
    process = subprocess.Popen(
        ["kube-scheduler", "-c", "read line", f"--config={tmp_path}/no.yaml"],
        executable="/bin/sh",
        stdin=subprocess.PIPE,
    )
    try:
        seen = collect.inspect(rooted(tmp_path, process.pid), M1)
        (unit,) = [unit for unit in seen.units if unit.component == "kube-scheduler"]
    finally:
        process.communicate(b"\n")
    assert (unit.files, unit.argv[-1], unit.configs) == ((), f"--config={tmp_path}/no.yaml", {})
    assert seen.machine.kernel == os.uname().release
    assert seen.machine.serving is None


def certificate(until: datetime) -> bytes:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "system:node:m1")])
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
    builder = builder.not_valid_before(until - timedelta(days=365)).not_valid_after(until)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def test_a_kubelets_serving_certificate_is_read_where_its_unit_puts_it(tmp_path: Path) -> None:
    pki, now = tmp_path / "pki", datetime.now(UTC)
    text = f"[Service]\nExecStart=/usr/bin/kubelet \\\n  --cert-dir={pki} \\\n  --v=2\n"
    written(tmp_path / "etc/systemd/system/kubelet.service", text)

    def seen() -> tuple[bool | None, str]:
        machine = collect.inspect(rooted(tmp_path), M1).machine
        return machine.serving, machine.serving_ended

    assert seen() == (False, "")
    pki.mkdir()
    (pki / "kubelet-server-current.pem").write_bytes(certificate(now + timedelta(days=1)))
    assert seen() == (True, "")
    (pki / "kubelet-server-current.pem").write_bytes(certificate(now - timedelta(days=1)))
    assert seen() == (True, f"{now - timedelta(days=1):%Y-%m-%d}")


def test_a_running_binary_that_is_not_the_one_on_the_disk_is_reported(root: Path) -> None:
    process = subprocess.Popen(["kubelet", "-c", "read line"], executable="/bin/sh", stdin=subprocess.PIPE)
    try:
        unit = kubelet(root, process.pid)
    finally:
        process.communicate(b"\n")
    # /bin/sh prints no version of Kubernetes: what matters is that another program was run.
    assert (unit.version, unit.running) == ("1.30.4", "")


class FixedOutput:
    """A host whose Python returns a fixed result."""

    def __init__(self, result: SshResult) -> None:
        self._result = result

    def run(self, _host: Host, _argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        del stdin, timeout
        return self._result


@pytest.mark.parametrize(
    ("result", "message"),
    [
        (SshResult(127, "", "python3: not found\n"), "m1: its units could not be read: python3: not found"),
        (SshResult(0, "{}", ""), "m1: its units could not be read: unexpected output"),
    ],
)
def test_a_failed_script_is_reported_with_its_cause(result: SshResult, message: str) -> None:
    with pytest.raises(ScalerError, match=message):
        collect.inspect(FixedOutput(result), M1)
