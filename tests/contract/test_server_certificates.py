"""kubectl accepts and refuses the same certificates as scaler does in tests/unit/clients/test_trust.py."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.local.process import run
from tests.servers.certificates import CONTROLLER_CASES, LENIENT_CASES, Case, Presenter

if TYPE_CHECKING:
    from pathlib import Path

    from tests.servers.kubernetes import ApiServer

pytestmark = pytest.mark.cloud
CASES = CONTROLLER_CASES | LENIENT_CASES


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_kubectl_has_the_verdict_of_the_table(api_server: ApiServer, tmp_path: Path, case: Case) -> None:
    with Presenter(tmp_path, case.served) as server:
        argv = [str(api_server.kubectl), f"--kubeconfig={server.kubeconfig(case)}", "get", "--raw", "/version"]
        done = run(argv, timeout=60, check=False)
    refused = bool(case.fault)
    # The server itself ends the handshake if its certificate has a signature that kubectl does not offer.
    reasons = ("x509: ", "unable to load root certificates", "tls: handshake failure")
    blames_certificate = any(reason in done.err for reason in reasons)
    assert (done.status != 0, blames_certificate, not server.requests) == (refused, refused, refused), done.err
