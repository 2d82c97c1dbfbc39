"""The script that reads a host's settings, with real processes and files."""

from __future__ import annotations

import random
import subprocess
from typing import TYPE_CHECKING

import pytest
import trustme

from scaler.host.read import parity
from scaler.preflight.parity import setups
from scaler.preflight.parity.compare import Comparison, compared_files
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from pathlib import Path


def test_reads_a_process_and_follows_its_files_without_sending_their_content(tmp_path: Path) -> None:
    name = tmp_path.name
    (tmp_path / "policies").mkdir()
    files = {
        "admission.yaml": f'{{"path": "hook.yaml", "staticManifestsDir": "{tmp_path}/policies"}}',
        "hook.yaml": f"kubeConfigFile: {tmp_path}/kubeconfig\npath: admission.yaml\n# path: unused",
        "kubeconfig": "clusters: []\ntoken: /hunter2\nclient-key: hunter2\n",
        "policies/one.yaml": "kind: Policy",
        "unused": "",
    }
    for file, text in files.items():
        (tmp_path / file).write_text(text)
    argv = [name, "-c", "echo; read line", "sh", "--config", f"{tmp_path}/admission.yaml", "--name=https://a"]
    pipe, ssh, variables = subprocess.PIPE, ThisMachine(), {"GOGC": "50", "OPTS": "--v=2", "URL": "https://a"}
    with subprocess.Popen(argv, executable="/bin/sh", stdin=pipe, stdout=pipe, env=variables) as process:
        assert process.stdout
        process.stdout.readline()
        setup = setups.read(ssh, host("m1", 1), [name])
    assert setup.settings(name) == {"GOGC": "50", "--config": f"{tmp_path}/admission.yaml", "--name": "https://a"}
    assert set(setup.found.files) == {f"{tmp_path}/{file}" for file in files if file != "unused"}
    assert len(compared_files(setup, name, "--config")) == 3
    assert "hunter2" not in ssh.output


def member(number: int, *argv: str, config: str = "", **environment: str) -> setups.Setup:
    process = setups.Invocation(argv=("etcd", *argv), environment=environment, config=config)
    return setups.Setup(host(f"m{number}", number), setups.ControlPlaneSettings(processes={"etcd": process}))


def test_flags_variables_and_fields_of_etcd_are_the_same_settings() -> None:
    config = "max-txn-ops: 9\nlisten-client-urls: https://10.0.0.3:2379\npeer-transport-security: {auto-tls: true}"
    members = [
        member(1, "-max-txn-ops", "9", "--listen-client-urls=https://10.0.0.1:2379", "--peer-auto-tls"),
        member(2, ETCD_MAX_TXN_OPS="9", ETCD_LISTEN_CLIENT_URLS="https://10.0.0.2:2379", ETCD_PEER_AUTO_TLS="true"),
        member(3, "--max-txn-ops=1", config=config, ETCD_MAX_WALS="1"),
    ]
    comparison = Comparison(members)
    assert [each for other in members for each in comparison.differences(members[0], other)] == []
    assert len(list(comparison.differences(members[0], member(4)))) == 3


def test_a_setting_that_is_not_about_the_host_itself_must_not_have_each_hosts_address() -> None:
    one, other = (member(n, f"--service-account-issuer=https://10.0.0.{n}:6443") for n in (1, 2))
    assert [each.setting for each in Comparison([one, other]).differences(one, other)] == ["--service-account-issuer"]


@pytest.mark.parametrize("seed", range(20))
def test_a_digest_ignores_comments_and_line_ends_and_nothing_else(seed: int) -> None:
    rng = random.Random(seed)  # noqa: S311 - a seeded test
    pieces = ["path", ": ", "=", "/a", "..", "é", '"', "{", "-", " ", "Dir", "client-key", "-----BEGIN X-----", "\\"]
    lines = ["k" + "".join(rng.choices(pieces, k=rng.randint(0, 8))) for _ in range(rng.randint(1, 8))]

    def digests(text: str) -> object:
        return parity.describe("/etc/f", text.encode(), ["10.0.0.1"], lambda _: [])["digests"]

    saved = "\ufeff" + "".join(line + rng.choice(["\n", " \r\n", "\n\n", "\n  # note\n"]) for line in lines)
    assert digests(saved) == digests("\n".join(lines))
    lines[rng.randrange(len(lines))] += "x"
    assert digests(saved) != digests("\n".join(lines))


def master_that_signs_with(number: int, certificate: bytes, flag: str) -> setups.Setup:
    """Return a master whose controller manager has the API server's certificate in ``flag``."""
    processes = {
        "kube-apiserver": setups.Invocation(argv=("a", "--tls-cert-file=/api.pem", "--tls-private-key-file=/api.key")),
        "kube-controller-manager": setups.Invocation(
            argv=("c", f"{flag}=/api.pem", "--cluster-signing-key-file=/api.key")
        ),
    }
    files = {
        "/api.pem": setups.FileDigests(digests=(str(number),) * 2, certificates=certificate.decode()),
        "/api.key": setups.FileDigests(digests=(str(number),) * 2),
    }
    return setups.Setup(host(f"m{number}", number), setups.ControlPlaneSettings(processes=processes, files=files))


@pytest.mark.parametrize(
    ("is_ca", "flag", "differing"),
    [
        (False, "--cluster-signing-cert-file", []),
        (False, "--root-ca-file", ["--root-ca-file"]),
        (True, "--cluster-signing-cert-file", ["--cluster-signing-cert-file", "--cluster-signing-key-file"]),
    ],
)
def test_a_signer_may_differ_only_if_it_is_the_hosts_own_certificate_and_no_ca(
    flag: str, differing: list[str], *, is_ca: bool
) -> None:
    ca = trustme.CA()
    certificate = ca.cert_pem if is_ca else ca.issue_cert("api.example").cert_chain_pems[0]
    one, other = (master_that_signs_with(number, certificate.bytes(), flag) for number in (1, 2))
    assert [each.setting for each in Comparison([one, other]).differences(one, other)] == differing
